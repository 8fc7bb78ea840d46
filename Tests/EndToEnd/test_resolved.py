"""The guide for systemd-resolved works with the real daemon and its NSS module, and `explain` leads to it."""

import pytest

from lab import guides, namespaces, needs, resolved
from test_guides import HOSTS

pytestmark = pytest.mark.full

NAME = "web.shop.svc.slice.local"

# Comes before the peers start: they run `getent`, which loads the module.
LIBRARIES = r"""
export LD_LIBRARY_PATH=$(printf '%s:' /run/resolved/{,usr/}lib/*-linux-gnu{,/systemd})/usr/lib
"""

# Gives us-1 of two-hosts.md the set-up that Debian's packages make. It has its own /etc, and /run is the script's.
RESOLVED = r"""
systemctl() {
  [ "$*" = "restart systemd-resolved" ] || return 1
  if [ -e resolved.pid ]; then
    kill $(< resolved.pid)
    while [ -e /proc/$(< resolved.pid) ]; do sleep 0.1; done
  fi
  rm -f /run/systemd/resolve/io.systemd.Resolve
  $(find /run/resolved -type f -path '*/systemd/systemd-resolved') >> resolved.log 2>&1 &
  echo $! > resolved.pid
  until [ -S /run/systemd/resolve/io.systemd.Resolve ]; do kill -0 $!; sleep 0.1; done
}
export -f systemctl
mkdir -p /run/systemd
ssh us-1 "rm -rf /etc/systemd/resolved.conf*; mkdir -p /etc/systemd
  getent passwd systemd-resolve || echo systemd-resolve:x:61234:61234::/:/bin/false >> /etc/passwd
  echo 'hosts: files resolve [!UNAVAIL=return] dns' > /etc/nsswitch.conf
  systemctl restart systemd-resolved"

# Runs a command at us-1 until it has this exit status and prints this text.
ends() { prints "$2" "ssh us-1 '$3' > /tmp/out 2>&1; [ \$? = $1 ] && cat /tmp/out || { cat /tmp/out; false; }"; }
"""

BEFORE = f"""
ends 6 "Could not resolve host" "curl -sS http://{NAME}:8080/"
ends 1 'breaks at "the programs of this host get the same answer"' "starling explain {NAME}"
grep "Domains=~slice.local ~clusterset.local" /tmp/out
prints ResolverNotForwarding "ssh us-1 starling doctor || true"
ssh us-1 "echo nameserver 127.0.0.53 > /etc/resolv.conf"
ends 1 "This host uses systemd-resolved" "starling explain {NAME}"
"""

AFTER = f"""
ends 0 "the service answered this host" "starling explain {NAME}"
# The module does not need the stub.
ssh us-1 "echo nameserver 127.0.0.9 > /etc/resolv.conf"
ends 0 "the service answered this host" "starling explain {NAME}"
ends 0 "no findings" "starling doctor"

ssh us-1 "rm /etc/systemd/resolved.conf.d/starling.conf; systemctl restart systemd-resolved"
ends 6 "Could not resolve host" "curl -sS http://{NAME}:8080/"
# The real `resolvectl` needs D-Bus.
servers() {{ printf '#!/bin/sh\\nprintf "%s"\\n' "$1" > /tmp/bin/resolvectl; chmod +x /tmp/bin/resolvectl; }}
servers 'Global: 192.0.2.53\\nLink 2 (eth0): 192.0.2.54\\n'
ends 1 "nothing was changed" "starling setup --resolver"
servers 'Global:\\nLink 2 (eth0): 192.0.2.54\\n'
ends 0 "systemd-resolved forwards slice.local" "starling setup --resolver"
ssh us-1 curl -fsS http://{NAME}:8080/

ssh us-1 "echo nameserver 127.0.0.1 > /etc/resolv.conf; echo 203.0.113.10 {NAME} >> /etc/hosts"
ends 7 "/etc/hosts" "starling explain {NAME}"
"""


def test_the_guide_for_systemd_resolved():
    namespaces.require()
    # The daemon changes to a user of its own.
    needs.other_users()
    guides.run_isolated(
        LIBRARIES + HOSTS + guides.script("docs/start/two-hosts.md") + RESOLVED + BEFORE
        + guides.script("docs/reference/dns.md", "systemd-resolved") + AFTER,
        folders={"resolved": resolved.unpacked()})
