"""The gateway tunnel beside others, interleaved on one machine: throughput, processor time, small
datagrams, round trips. Machines are noisy, so ratios within a round count, and their medians."""

import argparse
import os
import pathlib
import shutil
import statistics
import sys
import tempfile
import time

from lab import clusters, namespaces, tunnel_lab

from . import builds, capture, report, rotation, shaping, weather

OURS = "starling"
# The same through TLS over TCP, as where a firewall drops UDP.
STREAM = "starling-tcp"
RAW = "raw"
# What each anchor's script needs.
PROGRAMS = {
    "wireguard-go": ["wireguard-go", "wg"], "nebula": ["nebula", "nebula-cert"],
    "openvpn": ["openvpn", "openssl"], "openvpn-tcp": ["openvpn", "openssl"]}
# Figures where ours over theirs counts, and those where it should be small.
FIGURES = {
    "tcp1_gbps": ("tcp1", "gbps"), "tcp4_gbps": ("tcp4", "gbps"),
    "tcp1_daemon_cpu_s_per_gbit": ("tcp1", "daemon_cpu_s_per_gbit"),
    "tcp4_daemon_cpu_s_per_gbit": ("tcp4", "daemon_cpu_s_per_gbit"),
    "tcp8_gbps": ("tcp8", "gbps"), "udp64_received_pps": ("udp64", "received_pps"),
    "rtt_2ms_p50_us": ("rtt_2ms", "p50_us"), "rtt_back_to_back_p50_us": ("rtt_0ms", "p50_us")}
# What --parts chooses from. `off` repeats the TCP parts without offloads, and `fallback` blocks UDP.
PARTS = ("rtt", "tcp1", "tcp4", "udp64", "fallback", "off", "capped", "jumbo")
# The links: with MTU 9,000, with offloads on and off, and with a cap on each UDP flow.
MODES = ("jumbo", "on", "off", "capped")


def anchors(folder, wanted, say):
    """Scripts of the other tunnels, and what is missing for the others."""
    found, missing = {}, {}
    if folder is None:
        return found, {"anchors": "no --anchors DIR"}
    for name, programs in PROGRAMS.items():
        if wanted and name not in wanted:
            continue
        script = pathlib.Path(folder) / f"up_{name}.sh"
        lacking = [p for p in programs if not shutil.which(p)]
        if lacking:
            missing[name] = f"not installed: {', '.join(lacking)}"
        elif not script.exists():
            missing[name] = f"no {script.name} in {folder}"
        else:
            found[name] = script
    for name, why in missing.items():
        say(f"{name}: left out: {why}")
    return found, missing


def every_feature():
    """A plan's parts that the plainest one leaves out."""
    services = [
        {"slice": "bench", "cluster": cluster, "namespace": "bench", "name": f"of-{cluster}",
         "addresses": [tunnel_lab.INNER[cluster]]} for cluster in "ab"]
    qos = {"ceilingKbps": 10_000_000, "guaranteedKbps": 1_000_000, "priority": 1, "dscp": 18}
    return {"slices": {"bench": {"qos": qos}}, "extra": {"services": services}}


def turns(mode, systems, parts):
    """The systems that are measured on a link."""
    if mode == "jumbo":
        # The scripts of the others set a fixed MTU.
        return [name for name in systems if "jumbo" in parts and name in (RAW, OURS)]
    if mode == "capped":
        return [name for name in systems if "capped" in parts and name != RAW and not name.endswith("-tcp")]
    if mode == "off" and "off" not in parts:
        return []
    plain = {"tcp1", "tcp4"} | ({"rtt", "udp64"} if mode == "on" else set())
    return [name for name in systems if parts & ({"fallback"} if name == STREAM else plain)]


def measure(name, script, mode, options, tool):
    """One system, once, on a fresh link."""
    offloads = mode != "off"
    with tunnel_lab.TunnelLab(offloads, 9000 if mode == "jumbo" else 1500) as lab:
        target = tunnel_lab.INNER["b"]
        if name == RAW:
            target = tunnel_lab.OUTER["b"]
        elif name == OURS:
            lab.start_gateways(**(every_feature() if options.features else {}))
        elif name == STREAM:
            return measure_stream(lab, mode, options)
        else:
            lab.start_anchor(script)
        lab.wait_up(target)
        if name == OURS:
            # The tunnel searches for the size of its path.
            time.sleep(1.5)
        row = {"system": name, "mode": mode, "load": os.getloadavg()[0]}
        if mode == "capped":
            return row | measure_capped(lab, options)
        if mode == "jumbo":
            return row | {"tcp1": lab.tcp(target, 1, options.seconds)}
        if offloads and "rtt" in options.parts:
            row["rtt_2ms"] = lab.rtt(target, 0.002, options.pings)
            row["rtt_0ms"] = lab.rtt(target, 0, options.pings * 3)
        for streams in (1, 4):
            if f"tcp{streams}" in options.parts:
                row[f"tcp{streams}"] = lab.tcp(target, streams, options.seconds)
        if tool and offloads and "udp64" in options.parts:
            row["udp64"] = lab.small_datagrams(target, tool, options.seconds)
        return row


def measure_capped(lab, options):
    """One stream shows that the cap holds. The first seconds use up the burst, and do not count."""
    lab.cap_flows(options.cap)
    row = {}
    for streams in (1, 8):
        end = tunnel_lab.iperf(
            lab.hosts["a"], lab.hosts["b"], tunnel_lab.INNER["b"], 2 * options.seconds, streams, omit=2)
        row[f"tcp{streams}"] = {"gbps": end["sum_received"]["bits_per_second"] / 1e9}
    return row


def measure_stream(lab, mode, options):
    """UDP is blocked under a tunnel that is up, and let through again."""
    target = tunnel_lab.INNER["b"]
    lab.start_gateways(streams=True)
    lab.wait_up(target)
    row = {"system": STREAM, "mode": mode, "load": os.getloadavg()[0]}
    lab.block_udp(True)
    began = time.monotonic()
    lab.wait_up(target)
    row["to_tcp_seconds"] = time.monotonic() - began
    row["tcp1"] = lab.tcp(target, 1, options.seconds)
    row["tcp4"] = lab.tcp(target, 4, options.seconds)
    lab.block_udp(False)
    began = time.monotonic()
    clusters.eventually(
        lambda: not any(tunnel.get("stream") for tunnel in lab.status(("a", "0"))["tunnels"]), 60,
        "the tunnel is back in UDP", interval=0.2)
    row["to_udp_seconds"] = time.monotonic() - began
    return row


def median(values):
    values = [v for v in values if v is not None]
    return statistics.median(values) if values else None


def rounded(value):
    return None if value is None else float(f"{value:.4g}")


def figures(row):
    found = {name: row[part][field] for name, (part, field) in FIGURES.items() if field in row.get(part, {})}
    return found | {name: row[name] for name in ("to_tcp_seconds", "to_udp_seconds") if name in row}


def add_added(table, rounds):
    """Round trips above the bare link's in the same round."""
    for per_system in rounds:
        bare = per_system.get(RAW, {})
        for name, row in per_system.items():
            for short in ("rtt_2ms", "rtt_back_to_back"):
                figure = f"{short}_p50_us"
                if name != RAW and figure in row and figure in bare:
                    row[f"{short}_added_us"] = row[figure] - bare[figure]
                    table.setdefault(name, set()).add(f"{short}_added_us")


def summarise(rows):
    result = {"medians": {}, "ratios": {}}
    for mode in MODES:
        numbers = sorted({row["round"] for row in rows if row["mode"] == mode})
        if not numbers:
            continue
        rounds = [
            {row["system"]: figures(row) for row in rows
             if row["round"] == number and row["mode"] == mode} for number in numbers]
        add_added({}, rounds)
        systems = sorted({name for per_system in rounds for name in per_system})
        medians, ratios = {}, {}
        for name in systems:
            names = sorted({f for per_system in rounds for f in per_system.get(name, {})})
            medians[name] = {
                f: rounded(median([r[name].get(f) for r in rounds if name in r])) for f in names}
            if name in (OURS, STREAM, RAW):
                continue
            # Like is compared with like.
            ours = STREAM if name.endswith("-tcp") else OURS
            ratios[name] = {
                f: rounded(median([
                    r[ours][f] / r[name][f] for r in rounds
                    if r.get(name, {}).get(f) and r.get(ours, {}).get(f)])) for f in names}
        result["medians"][mode] = medians
        if ratios:
            result["ratios"][mode] = ratios
    return result


def judge(rows, summary, cap):
    one = {(row["mode"], row["round"]): row["tcp1"]["gbps"] for row in rows if row["system"] == OURS and "tcp1" in row}
    jumbo = median([
        gbps / one["on", number] for (mode, number), gbps in one.items() if mode == "jumbo" and one.get(("on", number))])
    capped = summary["medians"].get("capped", {}).get(OURS, {}).get("tcp8_gbps")
    return [
        report.at_least(
            "one TCP stream, over wireguard-go",
            summary["ratios"].get("on", {}).get("wireguard-go", {}).get("tcp1_gbps"), 3),
        report.at_least(
            f"8 streams, over the cap of {cap} Mbit/s on each UDP flow", capped and rounded(capped * 1000 / cap), 3),
        report.at_least("one stream, link MTU 9,000 over 1,500", rounded(jumbo), 1.4)]


def chosen_parts(text):
    """The value of --parts, with the parts that the named ones need."""
    parts = set(text.split(","))
    if not parts <= set(PARTS):
        raise argparse.ArgumentTypeError(f"choose from {','.join(PARTS)}")
    return parts | ({"tcp1"} if parts & {"jumbo", "off"} else set())


def main(options):
    def say(text):
        print(text, file=sys.stderr, flush=True)

    problem = namespaces.supported()
    if problem:
        return {"failed": problem}
    lacking = [p for p in ("iperf3", "ethtool", "openssl") if not shutil.which(p)]
    if lacking:
        return {"failed": f"please install: {' '.join(lacking)}"}
    if options.against:
        return builds.main(options, say)
    if options.rotation:
        return rotation.main(options, say)
    if options.shaping:
        return shaping.main(options, say)
    if options.capture:
        return capture.main(options, say)
    if options.hostile or options.integrity:
        return weather.main(options, say)
    wanted = options.only.split(",") if options.only else None
    scripts, missing = anchors(options.anchors, wanted, say)
    systems = [RAW, OURS, STREAM, *scripts]
    if wanted:
        systems = [name for name in systems if name in wanted]
    rows = []
    with tempfile.TemporaryDirectory() as folder:
        tool = tunnel_lab.build(folder, "datagrams")
        if not tool:
            missing["udp64"] = "no C compiler for lab/datagrams.c"
        for number in range(options.rounds):
            for mode in MODES:
                # Another order each round: what heats up or drifts hits everyone.
                order = systems[number % len(systems):] + systems[:number % len(systems)]
                for name in turns(mode, order, options.parts):
                    try:
                        row = measure(name, scripts.get(name), mode, options, tool)
                    except (RuntimeError, OSError, ValueError, KeyError) as error:
                        say(f"round {number + 1}: {name}: {error}")
                        continue
                    row["round"] = number
                    rows.append(row)
                    shown = {k: rounded(v) for k, v in figures(row).items()}
                    say(f"round {number + 1} {mode} {name}: {shown}")
    summary = summarise(rows)
    return {
        "rounds": options.rounds, "seconds": options.seconds, "processors": os.cpu_count(),
        "load_median": rounded(median([row["load"] for row in rows])), "missing": missing,
        **summary, "goals": judge(rows, summary, options.cap)}
