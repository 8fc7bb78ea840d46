"""Builds docs/reference/limits.md, with the values of the constants that users plan with."""

import ast
import math
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATH = ROOT / "docs/reference/limits.md"
INTRODUCTION = """\
# Limits

<!-- Written by Tests/lab/limits.py from the constants in the code. -->

These are the sizes and times to plan with. A manifest or a file above a limit is refused. A running cluster reports a
limit that it reaches in `starling doctor`.

Starling is [tested](performance.md) with 100 hosts as real processes, 10,000 peers in the simulator, and clusters of
1,000 simulated nodes. A slice has room for its [`maxClusters`](slices.md#fields-of-spec) members: 16 by default, and at
most 1,024. Choose it when you create the slice. Each member needs [an address](slices.md#when-addresses-run-low) for
each node and each exported endpoint. Open connections are limited by the kernel's connection tracking.
"""
# By section: a Swift file with its constant, and what that limits.
SECTIONS = {
    "Slices": {
        "SliceMember.namespaceLimit": "namespaces that a slice lists for one member",
        "SliceMember.furtherBlockLimit": "address blocks that `starling slice grow` adds to one member",
        "AddressAllocator.allocationLimit": "single addresses of one cluster in a slice",
        "SliceAccess.ruleLimit": "access rules of a slice",
        "ExportRules.ruleLimit": "export rules of a slice",
        "SlicePrimary.limit": "services with a primary in a slice",
        "Spread.entryLimit": "spreads of a slice",
        "Spread.replicaLimit": "replicas of a spread",
        "NodeDocument.sliceLimit": "slices on one node"},
    "Services": {
        "ExportRules.defaultServicesPerCluster":
            "exports of one cluster into a slice, unless you set `exports.servicesPerCluster`",
        "LocalServices.endpointLimit": "endpoints of one export",
        "ServiceExport.portLimit": "ports of one export",
        "ServiceExport.portSetLimit": "combinations of target ports in one export",
        "ServiceExport.aliasLimit": "aliases of one export",
        "Resolver.sampleLimit": "addresses in one DNS answer, except for a headless Service",
        "ReverseZones.limit": "reverse zones that a cluster's DNS forwards"},
    "Failover": {
        "ProbeResults.limit": "ports that one node or host probes. Above about 400, a failure takes longer to notice",
        "HTTPCheck.limit": "endpoints that a host checks by HTTP. Others get the TCP probe",
        "TablePlanner.fallbackLimit": "endpoints of a slice to which nodes can fail over without a peer",
        "TablePlanner.closedLimit":
            "ports of remote endpoints, of all Services without local Pods, at which nodes refuse outside clients",
        "NodeDoor.targetLimit": "ports of remote endpoints behind one front door",
        "TableRemotes.limit": "bytes of remote endpoints in a slice's access filters, about 50,000 with one port each"},
    "Tunnels": {
        "GatewayLoad.tunnelLimit":
            "tunnels of a gateway: one to each remote gateway in each slice, as for 250 clusters in 12 slices",
        "GatewayLoad.sliceLimit": "slices of a gateway",
        "GatewayRecord.replicaLimit": "gateways of one cluster in a slice",
        "TunnelLimits.streams": "tunnels of a gateway that use TCP at a time",
        "GatewayNames.limit": "DNS names of a gateway, for UDP and for TCP each"},
    "Hosts": {
        "LocalServices.serviceLimit": "services in a services file",
        "LocalServices.workloadLimit": "workloads in a services file",
        "LocalServices.rangeLimit": "CIDRs of all workloads",
        "EndpointName.limit": "DNS names among the endpoints of a service"},
    "Times": {
        "SlicePolicies.defaultTTL": "the TTL of DNS answers, unless you set `dns.ttl`",
        "SilenceTracker.demotionDelay": "the time without a peer after which a cluster's endpoints are used last",
        "SilenceTracker.probation": "the time after a peer's return until they are used as before",
        "CapacityTracker.hold": "the least time for which spillover stays after a partial recovery",
        "CapacityTracker.memory": "the spillover after a scale-down, in a slice without `traffic.followReplicas`",
        "Restores.milliseconds": "the time for which a Velero restore keeps stand-ins away",
        "AliasClaims.grace": "the time until another namespace can get an alias that was given up",
        "SliceRotation.defaultInterval": "the interval of new gateway keys, unless you set `rotation.interval`"},
}


def _value(name: str, is_time: bool) -> str:
    """A time without a unit is in milliseconds."""
    stem, constant = name.split(".")
    declaration = rf"static let {constant}\b[^=\n]*= (.*)"
    files = (ROOT / "Sources").rglob(f"{stem}.swift")
    found: list[str] = [text for file in files for text in re.findall(declaration, file.read_text())]
    if len(found) != 1:
        raise ValueError(f"{stem}.swift has {len(found)} constants named {constant}")
    if time := re.fullmatch(r"\w*\.(milliseconds|seconds)\((.*)\)", found[0]):
        return f"{_product(time[2]) / (1000 if time[1] == 'milliseconds' else 1):g} s"
    return f"{_product(found[0]) / 1000:g} s" if is_time else f"{_product(found[0]):,}"


def _product(text: str) -> int:
    return math.prod(int(ast.literal_eval(factor.strip())) for factor in text.split("*"))


def page() -> str:
    parts = [INTRODUCTION]
    for title, rows in SECTIONS.items():
        lines = [f"| {_value(name, title == 'Times')} | {text} |" for name, text in rows.items()]
        parts.append("\n".join([f"## {title}", "", "| Value | Of |", "| ---: | --- |", *lines, ""]))
    return "\n".join(parts)
