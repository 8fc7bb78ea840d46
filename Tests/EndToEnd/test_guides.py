"""The commands of the pages in docs/start and docs/guides work as they are written (see lab/guides.py)."""

import re

import pytest

from lab import guides

# The guides that continue two-hosts.md, with their sections for hosts; none: the whole page.
ON_HOSTS = {
    "hosts": [], "keys": [], "migrate": [], "networks": [], "upgrade": [], "recovery": ["Back up", "Replace a cluster"]}
# test_guides_clusters.py runs these after two-clusters.md.
ON_CLUSTERS = [
    "export", "ingress", "monitoring", "troubleshooting", "failover", "access", "slices", "spread", "databases"]
# Those that begin with clusters without Starling.
ON_THEIR_OWN = ["install", "helm"]

# The hosts of two-hosts.md are namespaces. Functions replace ssh, scp, apt and systemd, so the package is not tested here.
HOSTS = r"""
export PATH=$PWD/.build/release:$PATH STARLING_PASSPHRASE="only for this test"
ssh() {
  [ "$1" != -t ] || shift
  HOME=/tmp/$1 ip netns exec $1 bash -ec "cd /tmp/$1; mount --bind etc /etc; mount --bind lib /var/lib; ${*:2}"
}
scp() { if [[ $2 = *:.config/* ]]; then cp -p /tmp/${2/:/\/} /tmp/${3/:/\/} "$4"; fi; }
ssh-keygen() { command ssh-keygen -N "" "$@"; }
apt() { if [ -e pid ]; then systemctl stop && systemctl start; fi; }
systemctl() {
  case $1 in
    start) starlingd --config /etc/starling/starlingd.yaml &>> peer.log < /dev/null & echo $! > pid ;;
    stop) kill $(< pid); while [ -e /proc/$(< pid) ]; do sleep 0.1; done ;;
    restart) systemctl stop && systemctl start ;;
    *) return 1 ;;
  esac
}
export -f apt systemctl
# For `starling up`, which runs a program of that name.
mkdir /tmp/bin && printf '#!/bin/bash\nsystemctl "$@"\n' > /tmp/bin/systemctl && chmod +x /tmp/bin/systemctl
PATH=/tmp/bin:$PATH

ip link add lan up type bridge
ip addr add 203.0.113.1/24 dev lan
for entry in eu-1=203.0.113.10 us-1=203.0.113.20; do
  host=${entry%=*}
  mkdir -p /tmp/$host/lib
  cp -a /etc /tmp/$host/etc
  ip netns add $host
  ip link add $host up master lan type veth peer name eth0 netns $host
  ssh $host "ip addr add ${entry#*=}/24 dev eth0; ip link set eth0 up; ip link set lo up"
done
ssh eu-1 "python3 -m http.server 8080 &> web.log &"
mkdir /media/usb
"""


def test_every_guide_is_run():
    pages = {page.stem for page in (guides.ROOT / "docs/guides").glob("*.md") if page.read_text().startswith("# ")}
    assert pages == {*ON_HOSTS, *ON_CLUSTERS, *ON_THEIR_OWN}


def test_the_upgrade_guide_gives_the_old_package_only_commands_that_it_has():
    before, _ = guides.script("docs/guides/upgrade.md", "Hosts").split("apt install")
    commands = {f"command {words}" for words in re.findall(r"\bstarling(?: [a-z]+(?=\s))+", before)}
    surfaces = list(guides.ROOT.glob("Tests/Releases/*/surface.txt"))
    assert commands and surfaces
    for surface in surfaces:
        assert not commands - set(surface.read_text().splitlines()), surface.parent.name


def test_the_tour_and_the_tutorial():
    guides.run_isolated(guides.script("docs/start/tutorial.md"))


@pytest.mark.parametrize("page", ["hosts", *(pytest.param(page, marks=pytest.mark.full) for page in [*ON_HOSTS][1:])])
def test_a_guide_for_hosts(page):
    steps = [guides.script(f"docs/guides/{page}.md", section) for section in ON_HOSTS[page] or [None]]
    guides.run_isolated(HOSTS + guides.script("docs/start/two-hosts.md") + "".join(steps))
