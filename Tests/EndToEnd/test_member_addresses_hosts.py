"""On hosts, an endpoint with a hostname sends from the address of its name, and UDP servers on the host answer."""

import contextlib
import subprocess

import pytest

from lab import callers, clusters, demo, needs
from lab.callers import expect_caller, expect_datagrams
from lab.fleet import FleetCase
from lab.kube import programs

pytestmark = pytest.mark.full

KINDS = ("A", "AAAA")
PORTS = [{"name": "peer", "port": 2380}, {"name": "gossip", "port": 53, "targetPort": 5300, "protocol": "UDP"}]


class HostMembers(FleetCase):
    def setUp(self):
        super().setUp()
        needs.header_rewriting()
        self.form()
        self.sockets = self.enterContext(contextlib.ExitStack())
        self.addresses = {}
        for number, cluster in enumerate((self.a, self.b)):
            guest, address, _ = cluster.workloads["shop"]
            cluster.node.ip(f"addr add 2001:db8::{number + 1}/64 dev eth0 nodad")
            cluster.node.ip("addr add fd64::1/64 dev shop2 nodad")
            guest.ip("addr add fd64::2/64 dev eth0 nodad")
            guest.ip("route add default via fd64::1")
            cluster.services["workloads"][0]["addresses"].append("fd64::2")
            cluster.write_services()
            self.addresses[guest] = address, "fd64::2"
            self.addresses[cluster.node] = cluster.address, f"2001:db8::{number + 1}"
        self.change(ipv6Cidr="fd11::/64")
        self.guest, self.remote = (cluster.workloads["shop"][0] for cluster in (self.a, self.b))

    def export(self, cluster, service, members, ports=PORTS):
        """Replaces a headless service. `members` has the machine of each hostname."""
        others = [each for each in cluster.services["services"] if each["name"] != service]
        cluster.services["services"] = [*others, {
            "namespace": "shop", "name": service, "export": {"slice": demo.SLICE, "headless": True},
            "endpoints": [{"address": address, "hostname": name}
                          for name, machine in members.items() for address in self.addresses[machine]],
            **({"ports": ports} if ports else {})}]
        cluster.write_services()

    def resolve(self, name, kind):
        """The address of `hostname.cluster.service`, which is the same in both clusters."""
        found = {clusters.eventually(
            lambda cluster=cluster: cluster.resolve("shop", f"{name}.shop.svc.slice.local", kind)[1], 30, name, 0.05)[0]
            for cluster in (self.a, self.b)}
        self.assertEqual(len(found), 1)
        return found.pop()

    def test_members_send_from_the_addresses_of_their_names(self):
        a, b = self.a, self.b
        self.export(a, "db", {"db-0": self.guest, "db-1": a.node})
        self.export(b, "db", {"db-0": self.remote})
        members = {"db-0.a.db": self.guest, "db-1.a.db": a.node, "db-0.b.db": self.remote}
        for kind in KINDS:
            addresses = {machine: self.resolve(name, kind) for name, machine in members.items()}
            for client, source in addresses.items():
                for server, address in addresses.items():
                    expect_caller(client, server, address, source, 2380)

        # The peer's own probes leave from that address too.
        clusters.eventually(lambda: a.cli("verify"), 60, "verify passes", 0.5)

        # One machine is a member of two services.
        self.export(a, "queue", {"queue-0": self.guest})
        self.export(b, "queue", {"queue-0": self.remote})
        for kind in KINDS:
            for service in ("queue", "db"):
                expect_caller(self.guest, self.remote, self.resolve(f"{service}-0.b.{service}", kind),
                              self.resolve(f"{service}-0.a.{service}", kind), 2380)

        # A member moves to another machine, which has been sending datagrams for a while.
        flows = []
        for kind in KINDS:
            target, old, new = (self.resolve(name, kind) for name in ("db-0.b.db", "db-1.a.db", "db-0.a.db"))
            client = callers.datagram_socket(self.sockets, a.node, target)
            server = callers.datagram_socket(self.sockets, self.remote, target, 5300)
            expect_datagrams(client, server, target, old, 53)
            flows.append((client, server, target, new))
        self.export(a, "db", {"db-0": a.node})
        for flow in flows:
            expect_datagrams(*flow, 53)

    def test_a_udp_server_at_all_addresses_of_the_host_answers(self):
        b = self.b
        b.export("shop", "plain", 5400, self.addresses[b.node], demo.SLICE, protocol="UDP")
        self.answers("plain", 5400, 5400)
        self.export(b, "listed", {"one": b.node})
        self.answers("listed", 53, 5300)
        self.export(b, "open", {"one": b.node}, ports=None)
        self.answers("open", 5500, 5500)

    def answers(self, service, port, target_port):
        """Clients in the other site, behind the host and on the host get answers from the address that they asked."""
        for kind in KINDS:
            address = self.resolve(service, kind)
            server = callers.datagram_socket(self.sockets, self.b.node, address, target_port)
            for machine in (self.guest, self.remote, self.b.node):
                client = callers.datagram_socket(self.sockets, machine, address)
                clusters.eventually(lambda c=client, s=server, a=address: callers.exchange(c, s, a, port), 30,
                                    f"an answer from {service} at {address} in {machine.name}", 0.05)

    @pytest.mark.slow
    def test_etcd_forms_with_its_check_of_peers(self):
        """etcd accepts a peer only from an address that a name in the peer's certificate has."""
        a, b, folder = self.a, self.b, self.lab.directory
        self.export(a, "etcd", {"etcd-0": self.guest, "etcd-1": a.node})
        self.export(b, "etcd", {"etcd-0": self.remote})
        a.services["workloads"].append({"namespace": "shop", "addresses": ["10.100.0.1"]})
        a.write_services()
        members = {"etcd-0.a": self.guest, "etcd-1.a": a.node, "etcd-0.b": self.remote}
        names = {member: f"{member}.etcd.shop.svc.slice.local" for member in members}
        for member in members:
            self.resolve(f"{member}.etcd", "A")

        def certificate(name, *more):
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                            "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem", *more],
                           cwd=folder, check=True, capture_output=True)
        certificate("ca")
        (folder / "resolv.conf").write_text("nameserver 10.100.0.1\n")
        for member, machine in members.items():
            certificate(member, "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE",
                        "-addext", f"subjectAltName=DNS:{names[member]}")
            self.lab.spawn(machine, [
                "sh", "-c", f'cd {folder} && mount --bind resolv.conf /etc/resolv.conf && exec "$@" 2>{member}.log',
                "sh", str(programs.debian() / "bin/etcd"), "--name", member,
                "--listen-peer-urls", "https://0.0.0.0:2380",
                "--initial-advertise-peer-urls", f"https://{names[member]}:2380",
                "--initial-cluster", ",".join(f"{each}=https://{name}:2380" for each, name in names.items()),
                "--peer-client-cert-auth", "--peer-trusted-ca-file", "ca.pem",
                "--peer-cert-file", f"{member}.pem", "--peer-key-file", f"{member}.key"])
        for member, machine in members.items():
            clusters.eventually(
                lambda m=machine: '"health":"true"' in m.call(clusters._fetch, "http://127.0.0.1:2379/health", 5)[1],
                90, f"{member} reads through a quorum", 0.2)
