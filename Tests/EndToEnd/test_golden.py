"""Objects, plan files, packet rules and answers of both platforms are those that Tests/Golden has recorded."""

import fnmatch
import os
import re
import subprocess
import time
import typing
import warnings

import pytest
import yaml

from lab import golden, golden_files, namespaces
from lab.clusters import Lab, eventually
from lab.golden import DEADLINE
from lab.golden_kubernetes import KubernetesScenario
from lab.golden_standalone import StandaloneScenario
from lab.kubernetes_api import kubeconfigs
from lab.kubernetes_lab import KubernetesLab


class Difference(typing.NamedTuple):
    """An intended difference from the recordings. The test fails if it changes none of them."""

    entries: str
    """A glob for `platform/stage/entry`, such as `kubernetes/*/a: NodeNetwork *`."""
    old: str
    """A regular expression for the recorded text. An entry that is absent has the empty text."""
    new: str | typing.Callable[[re.Match], str]
    reason: str


NAMED = "an endpoint with a hostname sends from its own address"
FROM_MAP = r"map from-blue {\n  type ipv4_addr : ipv4_addr\n  elements = { %s }\n}\n\g<0>"
ENDPOINT = r"(- address: .*\n)((?: +(?:pod|ports|- \{port).*\n)+ +service: \w+/(\w+)\n)( +target: 10\.244\.%s\n)"
REVERSE = "the cluster's DNS forwards the reverse zones of its slices"
COPIES = "the standby name server has to know which cluster's copy answers at the Service's port"
TABLES = "a NodeNetwork says whether it goes with NodeTables, and with which"
EVICTION = "a gateway must not keep its node from scaling down"
ISOLATED = "isolation admits the ordinary name of an import, for CNIs that match before translation"
CLUSTER_IP, DERIVED_IPS = "    - ipBlock: {cidr: <ClusterIP of %s>/32}\n", r"(?:.*<ClusterIP of starling-.*\n)+"
UNTRANSLATED = "starling.dev/untranslated-clusters"
HOSTNAME = r"\1      hostname: \3-%d\n\2      source: true\n\4"
NEVER_ANSWERED = """\
- {detail: 'port 80 has never answered a probe from the slice, so it gets no spillover', fix: \
starling doctor, outcome: warning,
  title: the endpoints of \\1 answer probes}
"""
FLOW_TABLE = (golden_files.FOLDER / "flow-table.txt").read_text()
TIMEOUT_TABLE = (golden_files.FOLDER / "timeout-table.txt").read_text()
BY_SLICE_ADDRESS = "a rule for one service opens no other at the same real address"
UNPRIVILEGED = "only a gateway's init container is privileged"
TAINT = "gateways have to start on a node with the startup taint"


def with_toleration(match):
    deployment = yaml.safe_load(match[0])
    deployment["spec"]["template"]["spec"]["tolerations"] = [
        {"key": "startup-taint.cluster-autoscaler.kubernetes.io/starling", "operator": "Exists"}]
    return golden.text(deployment, {})


def with_retry_rules(match):
    text, address, ports = match[0], match[1], "tcp sport . tcp dport"
    flow, options = f"ip saddr . ip daddr . {ports}", "  size 4096\n  flags dynamic,timeout\n  timeout 200ms\n}\n"
    for old, new in [
        ("hook forward .*\n", r"\g<0>  tcp flags rst / rst,ack ct direction original ct status ! assured ct reply ip "
         f"daddr {address} update @retrying-blue {{ {flow} }} "
         f"update @retry-port-blue {{ {ports} : ct reply proto-dst }}\n"),
        ("hook postrouting .*\n", rf"\g<0>  {flow} @retrying-blue snat ip to {address}:{ports} map @retry-port-blue\n"),
        ("set open-blue",
         rf"map retry-port-blue {{\n  type inet_service . inet_service : inet_service\n{options}\g<0>"),
        ("set src-blue",
         rf"set retrying-blue {{\n  type ipv4_addr . ipv4_addr . inet_service . inet_service\n{options}\g<0>")]:
        text = re.sub(old, new, text)
    return text


def with_key_exchange(match):
    return golden.text([tunnel | {"keyExchange": "X25519+ML-KEM-768"} for tunnel in yaml.safe_load(match[0])], {})


def with_init_container(match):
    deployment = yaml.safe_load(match[0])
    pod = deployment["spec"]["template"]["spec"]
    gateway, node, _ = pod["containers"]
    pod["initContainers"] = [{"name": "setup", "image": node["image"], "securityContext": node["securityContext"],
                              "command": ["starling-node", "--prepare-gateway"]}]
    capabilities = {"add": ["NET_ADMIN", "NET_RAW"], "drop": ["ALL"]}
    node["securityContext"] = gateway["securityContext"] | {"capabilities": capabilities}
    return golden.text(deployment, {})


INTENDED: list[Difference] = [
    Difference("kubernetes/*/*: ServiceImport shop/cache", "starling.dev/applied:",
               "starling.dev/aliases: store, starling.dev/applied:",
               "a name server without the state reads aliases from the ServiceImport"),
    Difference("kubernetes/*/*: ServiceImport *", r"(?s)(\nstatus:\n.*)", r"\1  endpointSliceObjects: Present\n",
               "the MCS API requires the field"),
    Difference("standalone/*", r"( +)keepLast: false\n", r"\g<0>\1ordinaryNames: false\n", "a new field of slices"),
    Difference("kubernetes/*/*: Service shop/*", r"(?s)(starling.dev/applied:.*externalName:)",
               r"kubectl.kubernetes.io/last-applied-configuration: <manifest>, \1",
               "kubectl replaces an alias only if it finds its fields there"),
    Difference("kubernetes/*/*: Slice *", r"\n  overlay:", r"\n  observedGeneration: 1\g<0>", "GitOps tools read it"),
    Difference("standalone/*/nft table inet starling", r"(?s)(  oifname \S+ ip saddr @src-blue .*?daddr (\S+) )",
               r'  oifname "sl-blue" snat ip to ip saddr map @from-blue\n'
               r"  ct status dnat ct original ip daddr \2 snat ip to ip saddr map @from-blue\n\1", NAMED),
    Difference("standalone/*/plan file", r"  name: db\n  namespace: shop\n  slice: blue\n",
               r"\g<0>  substitute: false\n", "a member of a database cannot take the requests for another"),
    Difference("*/*/*", r"(?m)^( +)(localBlocks: .*\n +mtu: 1420\n)", r"\1largestMTU: 8920\n\1\2",
               "tunnels look for paths that carry large frames"),
    Difference("standalone/1-*/nft table inet starling", "map port-tcp-blue {", FROM_MAP % (
        "10.100.0.10 : 10.11.4.129, 10.100.0.11 : 10.11.9.38, 10.100.0.12 : 10.11.7.91"), NAMED),
    Difference("standalone/[23]-*/nft table inet starling", "map port-tcp-blue {",
               FROM_MAP % "10.100.0.10 : 10.11.4.129", NAMED),
    Difference("kubernetes/*/*: NodeNetwork *", ENDPOINT % r"(?:1\.\d+|2\.40)", HOSTNAME % 0, NAMED),
    Difference("kubernetes/*/*: NodeNetwork *", ENDPOINT % r"2\.[12]0", HOSTNAME % 1, NAMED),
    Difference("kubernetes/*/*: NodeNetwork *", r"(?m)^    overlay: \w+\n", r"\g<0>    revision: <digest>\n", TABLES),
    Difference("kubernetes/*/*: NodeNetwork *", r"(?m)^  underlay: ", r"  table: Copied\n\g<0>", TABLES),
    Difference("kubernetes/*/*: ConfigMap kube-system/coredns", "clusterset.local:53 {",
               "clusterset.local:53 11.10.in-addr.arpa:53 12.10.in-addr.arpa:53 {", REVERSE),
    Difference("kubernetes/3-*/b: ConfigMap kube-system/coredns", r" 11\.10\.in-addr\.arpa:53", "", REVERSE),
    Difference("kubernetes/*/b: EndpointSlice shop/db-b-*", r"(multicluster\S+service-name: db,)\n   ",
               r"kubernetes.io/service-name: DB,\n    \1", "CoreDNS needs the label for reverse lookups"),
    Difference("kubernetes/*/a: ServiceImport shop/web", "<digest>}", f"<digest>, {UNTRANSLATED}: a}}", COPIES),
    Difference("kubernetes/*/b: ServiceImport */[aw]??", "<digest>}", f"<digest>, {UNTRANSLATED}: b}}", COPIES),
    Difference("kubernetes/*/b: ServiceImport shop/cache", "<digest>}", f"<digest>,\n    {UNTRANSLATED}: b}}", COPIES),
    Difference("standalone/*", r"rotation: \{", r"\g<0>grace: 168h, ", "a new field of slices"),
    Difference("standalone/*", r"(?m)^( +)traffic:\n", r"\g<0>\1  followReplicas: false\n\1  frontDoor: false\n",
               "new fields of slices"),
    Difference("kubernetes/*/*: Deployment */starling-gateway-*", "  template:\n    metadata:\n",
               r"\g<0>      annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: 'run,tun'}\n",
               EVICTION),
    *(Difference("kubernetes/*/*: Deployment */starling-gateway-*", old, new, EVICTION) for old, new in [
        ("e422c963c533b73f", "9691fead28117a27"), ("4342c384d96037b8", "d76a7accc713406f"),
        ("87f2168f20392d71", "ca5223767fdbd3eb")]),
    Difference("kubernetes/*/*: NetworkPolicy shop/*", DERIVED_IPS, r"\g<0>" + CLUSTER_IP % "web", ISOLATED),
    Difference("kubernetes/1-*/b: NetworkPolicy shop/*", DERIVED_IPS, CLUSTER_IP % "cache" + r"\g<0>", ISOLATED),
    *(Difference("standalone/*/nft table inet starling-access",
                 rf"(?s)(chain {way}/blue/ip {{\n[^\n]*vmap )({{[^\n]*}})(.*?)(set callers/blue/ip/_all )",
                 rf"\1@{way}/blue/ip/to\3map {way}/blue/ip/to {{\n  type ipv4_addr : verdict\n  elements = \2\n}}\n\4",
                 "a changed endpoint edits one element of a map") for way in ("inbound", "outbound")),
    *(Difference("standalone/*/nft table inet starling-access", old, new, "chains are numbered by their permits")
      for old, new in [
          (r"(chain outbound/blue/ip/0 {\n)([^}]*)(}\nchain outbound/blue/ip/1 {\n)([^}]*)", r"\1\4\3\2"),
          ("jump outbound/blue/ip/0", "FIRST"), ("(jump outbound/blue/ip/)1", r"\g<1>0"),
          ("FIRST", "jump outbound/blue/ip/1")]),
    Difference("standalone/*/nft table inet starling-access", r"(ip daddr != (\S+)) (ip daddr != \{?)",
               r"\1 ct original ip daddr != \2 \3", "a host's calls to its own exports need no rule"),
    Difference("standalone/*/GET /v1/explain?name=*", r"outcome: ok, title: (\w) has ready endpoints}\n",
               r"\g<0>" + NEVER_ANSWERED, "ports are probed, and no server listens at these"),
    Difference("standalone/*/nft table inet starling-flows", r"\A", FLOW_TABLE, "connections are counted"),
    *(Difference("standalone/*/GET /v1/explain?name=*", rf"\n  {before}: ", rf"\n  {field}\g<0>",
                 "a new field of the target")
      for field, before in [("hostNamespace: ''", "isUDP"), ("sourceRanges: []", "sources")]),
    Difference("standalone/*/GET /v1/tunnels", r"(?s)\A.*cipher.*", with_key_exchange, "a new field of tunnels"),
    Difference("standalone/*/GET /v1/status", r"tunnels: \{(configured: \d), (established: \d)\}",
               r"tunnels:\n  classical: []\n  \1\n  \2", "the status names the tunnels without ML-KEM"),
    *(Difference("standalone/*/nft table inet starling", old, new, BY_SLICE_ADDRESS) for old, new in [
        (r"dnat (ip daddr [^\n]*@(?:open|portless)-)", r"dnat ct original \1"),
        *((rf"10\.100\.0\.{real}( \. tcp)", rf"10.11.{address}\1")
          for real, address in [(10, "4.129"), (11, "7.91"), (12, "9.38")])]),
    Difference("kubernetes/*/*: Deployment */starling-gateway-*", r"(?s)\A.+", with_init_container, UNPRIVILEGED),
    *(Difference("kubernetes/*/*: Deployment */starling-gateway-*", old, new, UNPRIVILEGED) for old, new in [
        ("9691fead28117a27", "3828fe5c748d83e0"), ("d76a7accc713406f", "753ac9c258b21538"),
        ("ca5223767fdbd3eb", "c21386c270963222")]),
    Difference("kubernetes/*/*: Deployment */starling-gateway-*", r"(?s)\A.+", with_toleration, TAINT),
    *(Difference("kubernetes/*/*: Deployment */starling-gateway-*", old, new, TAINT) for old, new in [
        ("3828fe5c748d83e0", "7d3a7a7a4e258d01"), ("753ac9c258b21538", "85e08f35739b514d"),
        ("c21386c270963222", "b6261b65f9cd486e")]),
    Difference("standalone/*/nft table inet starling-timeouts", r"\A", TIMEOUT_TABLE, "half-closed connections last"),
    Difference("standalone/*/nft table inet starling", r"(?s)\A.*@src-blue snat ip to (\S+).*", with_retry_rules,
               "a repeated SYN keeps its source port"),
    *(Difference(f"kubernetes/*/{cluster}: NodeNetwork *", r"underlay: 10\.244\.(\d)\.200}",
                 rf"node: 192.0.2.{tens}\1, \g<0>", "VXLAN can go to a gateway's node")
      for cluster, tens in [("a", 1), ("b", 2)]),
]

# The file of each stage, and the scenario's method that leads to it.
STAGES = {"1-settled": "start", "2-withdrawn": "withdraw", "3-member-removed": "remove_member"}
IS_RECORDING = bool(os.environ.get("STARLING_RECORD_GOLDEN"))
# A recording takes a state that has lasted this long, which is longer than withdrawn endpoints are served.
QUIET_SECONDS = 15
# Other releases of nft print the same rules in other words.
RECORDED_NFT = "v1.0.6"


def record(platform, scenario):
    earlier = {}
    for stage, step in STAGES.items():
        getattr(scenario, step)()
        entries = settled(scenario)
        golden_files.write(golden_files.FOLDER / platform / f"{stage}.txt", earlier, entries)
        earlier = entries


def settled(scenario):
    last, since = None, 0

    def is_quiet():
        nonlocal last, since
        if (entries := scenario.observe()) != last:
            last, since = entries, time.monotonic()
        return time.monotonic() - since > QUIET_SECONDS
    eventually(is_quiet, 2 * DEADLINE, "the state stops changing", 1)
    return last


def compare(platform, scenario, ignored=()):
    """`ignored` has the prefixes of entries that are not compared."""
    recorded, used = {}, set()
    for stage, step in STAGES.items():
        recorded = golden_files.read(golden_files.FOLDER / platform / f"{stage}.txt", recorded)
        getattr(scenario, step)()
        used |= wait_for(f"{platform}/{stage}", copies(recorded) | recorded, scenario, ignored)
    unused = [each for each in INTENDED if fnmatch.fnmatchcase(platform, each.entries.split("/")[0])
              and each not in used]
    assert ignored or not unused, "these differences change no recording"


def copies(recorded):
    """The copies that Istio and ingress-nginx read: one of each recorded EndpointSlice that kube-proxy uses."""
    made = {}
    for name, text in recorded.items():
        item = yaml.safe_load(text) if ": EndpointSlice " in name else {}
        labels = item.get("metadata", {}).get("labels", {})
        if {"kubernetes.io/service-name", "multicluster.kubernetes.io/service-name"} <= set(labels):
            service = labels["starling.dev/import"] = labels.pop("multicluster.kubernetes.io/service-name")
            del labels["multicluster.kubernetes.io/source-cluster"]
            made[name.replace(f"/{service}-", f"/{labels['kubernetes.io/service-name']}-")] = golden.text(item, {})
    return made


def wait_for(stage, recorded, scenario, ignored):
    """Waits until the scenario shows the recorded entries, and returns the differences that it needed for that."""
    diff, used = "", set()

    def matches():
        nonlocal diff, used
        observed = {name: text for name, text in scenario.observe().items() if not name.startswith(ignored)}
        expected = {name: recorded.get(name, "") for name in recorded | observed if not name.startswith(ignored)}
        used = set()
        for difference in INTENDED:
            for name, text in expected.items():
                if fnmatch.fnmatchcase(f"{stage}/{name}", difference.entries):
                    expected[name] = re.sub(difference.old, difference.new, text)
                    used |= {difference} if expected[name] != text else set()
        diff = golden_files.diff(expected, observed)
        return not diff
    try:
        eventually(matches, DEADLINE, f"the state of Tests/Golden/{stage}.txt", 0.3)
    except TimeoutError as error:
        raise pytest.fail.Exception(f"{error}\n{diff}", pytrace=False) from None
    return used


def test_standalone():
    if reason := namespaces.supported():
        pytest.skip(f"no tunnels without namespaces: {reason}")
    nft = subprocess.run(["nft", "--version"], capture_output=True, text=True, check=True).stdout.split()[1]
    with Lab() as lab:
        if IS_RECORDING:
            assert nft == RECORDED_NFT, "set RECORDED_NFT to this machine's release"
            record("standalone", StandaloneScenario(lab))
        elif nft == RECORDED_NFT:
            compare("standalone", StandaloneScenario(lab))
        else:
            warnings.warn(f"nftables rules are not compared: nft is {nft}, not {RECORDED_NFT}", stacklevel=1)
            compare("standalone", StandaloneScenario(lab), ignored=("nft ",))


@pytest.mark.usefixtures("api_servers")
@pytest.mark.clusters()
def test_kubernetes():
    if "STARLING_LAB" not in os.environ:
        pytest.skip("it needs new API servers, and STARLING_TEST_KUBECONFIGS names others")
    with KubernetesLab(kubeconfigs()[:2]) as lab:
        (record if IS_RECORDING else compare)("kubernetes", KubernetesScenario(lab))
