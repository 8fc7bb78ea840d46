"""`starling probe`, which `verify` and `benchmark` run in Pods, copes with a name whose address changes."""

import json
import shlex

import pytest

from lab import guides

# Answers with the addresses of its arguments in turn, and then stays with the last one.
NAME_SERVER = r"""
import socket, sys
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.9", 53))
print("listening", flush=True)
addresses = sys.argv[1:]
while True:
    query, client = server.recvfrom(512)
    question = query[12:query.index(0, 12) + 5]
    if not question.startswith(b"\x03web\x04shop\x03svc\x04corp\0"):
        server.sendto(query[:2] + bytes.fromhex("8403 0001 0000 0000 0000") + question, client)
        continue
    address = socket.inet_aton(addresses.pop(0) if len(addresses) > 1 else addresses[0])
    record = bytes.fromhex("c00c 0001 0001 00000000 0004") + address
    server.sendto(query[:2] + bytes.fromhex("8400 0001 0001 0000 0000") + question + record, client)
"""
# No route leads to the second address, as to a ClusterIP that kube-proxy does not serve yet.
ENDPOINT, UNSERVED = "127.0.0.1", "10.96.0.9"


def probe(arguments, *addresses):
    output = guides.run_isolated(f"""
        PATH=$PWD/.build/release:$PATH
        echo "search shop.svc.corp svc.corp" >> /etc/resolv.conf
        python3 -c {shlex.quote(NAME_SERVER)} {' '.join(addresses)} > /tmp/names &
        starling probe serve :7000 > /dev/null &
        prints listening "cat /tmp/names" > /dev/null
        prints passed "starling probe tcp 127.0.0.1:7000" > /dev/null
        starling probe {arguments} 2> /tmp/errors || {{ cat /tmp/errors; false; }}
    """)
    return [result["outcome"] for result in json.loads(output)]


@pytest.mark.parametrize(("kind", "count"), [("echo", 4), ("latency", 1)])
def test_a_probe_uses_the_address_that_accepted_its_connection(kind, count):
    assert probe(f"{kind} web.shop.svc.corp:7000", UNSERVED, ENDPOINT, UNSERVED) == ["passed"] * count


def test_a_short_name_is_completed_by_the_search_list():
    assert probe("tcp web.shop:7000", ENDPOINT) == ["passed"] * 2
