"""One cluster: its nodes, and the order in which it starts."""

import functools
import json
import pathlib
from collections.abc import Callable

from ..clusters import eventually
from ..kubernetes_api import API, Kubeconfig
from . import addons, cloud, components, dual_stack, images, kube_dns, network, programs, webhooks
from .client import Client
from .credentials import Credentials
from .enforcer import Enforcer
from .node import Node
from .shell import LabError, run
from .traits import JSON, Traits

START_SECONDS = 240
TYPES = [programs.ROOT / "deploy" / "mcs-api", programs.ROOT / "deploy" / "kubernetes" / "crds"]


class Cluster:
    def __init__(self, traits: Traits, number: int, folder: pathlib.Path, wires: network.Network) -> None:
        """Writes the disks of its nodes."""
        self.traits, self.name, self.folder = traits, traits.name, folder
        self._number, self._wires = number, wires
        self._cloud: cloud.Cloud | None = None
        self._enforcer: Enforcer | None = None
        self._webhooks: webhooks.Server | None = None
        (folder / "shared-volumes").mkdir(parents=True)
        wires.add_cluster(number)
        if traits.is_dual_stack:
            wires.add_ipv6(number)
        if traits.is_private:
            wires.make_private(number)
        self._machines = [
            Node(f"{self.name}-{node}", (number, node), folder, wires) for node in range(1, max(1, traits.nodes) + 1)]
        self.control_plane = self._machines[0]
        self.nodes = self._machines[:traits.nodes]
        """Those that run Pods."""

        credentials = Credentials(self.name, self.control_plane.address, components.API_SERVICE, folder / "pki")
        self._credentials = credentials
        self.kubeconfig = folder / "kubeconfig"
        self.kubeconfig.write_text(json.dumps(credentials.of_admin()))
        for node in self._machines:
            components.add_common(node, traits, credentials)
        components.add_control_plane(self.control_plane, traits, credentials)
        for node in self.nodes:
            node.mount(folder / "shared-volumes", cloud.SHARED_VOLUMES, writable=True)
            components.add_pod_network(node, traits, [other for other in self.nodes if other is not node])
            if traits.is_dual_stack:
                dual_stack.connect(node, [other for other in self.nodes if other is not node])
            components.add_system(node, traits)
            components.add_runtime(node, traits)
            components.add_agents(node, traits, credentials)
            if not traits.dns.corefile:
                kube_dns.add_files(node)

    @functools.cached_property
    def access(self) -> Kubeconfig:
        """The admin's way to the API server, for requests without kubectl."""
        return Kubeconfig(self.kubeconfig)

    def power_on(self) -> None:
        for node in self._machines:
            node.power_on()

    def start(self) -> None:
        """Sets up a new cluster whose power is on, from the admin's machine. Returns when its DNS answers."""
        for node in self.nodes:
            self._load_images(node)
        kubeconfig = self.access
        api = API(kubeconfig)
        self._wait("the API server is ready", lambda: api.call("GET", "readyz")[0] == 200)
        self._add_objects()
        if self.nodes:
            storage = [addons.storage_class(self.traits.storage, self.nodes)] if self.traits.storage else []
            self.apply(*(addons.node(self.traits, node) for node in self.nodes), *storage,
                       *addons.dns(self.traits.dns, self.control_plane))
        else:
            # No installer runs here, and peers outside of a cluster expect their types.
            self.kubectl("apply", "--server-side", "--validate=false", *(f"--filename={path}" for path in TYPES))
        if self.traits.webhooks:
            self._webhooks = webhooks.Server(self.traits.webhooks, self._credentials, kubeconfig)
            self.apply(*self._webhooks.configurations())
        for node in self._machines:
            for component in components.CONTROLLERS + components.AGENTS:
                node.start(component)
        self._wait("the controllers run",
                   lambda: api.call("GET", "api/v1/namespaces/default/serviceaccounts/default")[0] == 200)
        if self.nodes:
            self._wait("all nodes are ready", lambda: not any(
                taint["key"] != addons.CONTROL_PLANE
                for node in api.call("GET", "api/v1/nodes")[1]["items"] for taint in node["spec"].get("taints", [])))
            self._wait("the DNS answers", lambda: components.API_SERVICE in self.control_plane.run(
                "busybox", "nslookup", "-type=A", "-timeout=1", "kubernetes.default.svc.cluster.local",
                components.DNS_SERVICE))
            self._cloud = cloud.Cloud(self.traits, self.nodes, Client(kubeconfig), str(self.folder / "shared-volumes"))
            self._enforcer = Enforcer(self.nodes, kubeconfig)

    def _add_objects(self) -> None:
        if types := [one for one in self.traits.objects if one["kind"] == "CustomResourceDefinition"]:
            self.apply(*types)
            self._wait("its types are served",
                       lambda: bool(self.kubectl("get", ",".join(one["metadata"]["name"] for one in types), "-oyaml")))
        if self.traits.objects:
            self.apply(*self.traits.objects)

    def _load_images(self, node: Node) -> None:
        self._wait(f"containerd runs on {node.name}", lambda: node.run("test", "-S", node.runtime_socket) == "")
        for archive in images.archives().glob("*.tar"):
            node.ctr("images", "import", f"/opt/lab/images/{archive.name}")
        if not self.traits.dns.corefile:
            kube_dns.add_images(node)

    def _wait(self, what: str, check: Callable[[], bool]) -> None:
        try:
            eventually(lambda: self._failure() or check(), START_SECONDS, f"{self.name}: {what}", 0.2)
        except TimeoutError as error:
            logs = [f"-- {name} on {node.name}\n{node.log(name, 4)}"
                    for node in self._machines for name in node.components]
            raise LabError("\n".join([str(error), *logs])) from None
        if failure := self._failure():
            raise LabError(failure)

    def _failure(self) -> str | None:
        """Why more waiting is useless."""
        for node in self._machines:
            if not node.is_on:
                return f"{node.name} was powered off while it started"
            for name in node.components:
                if node.log("boot", 100).count(f"{name} ended") >= 3:
                    return f"{name} does not run on {node.name}:\n{node.log(name)}"
        return None

    def close(self) -> None:
        if self._cloud:
            self._cloud.close()
        if self._enforcer:
            self._enforcer.close()
        for node in self._machines:
            node.power_off()
        if self._webhooks:
            self._webhooks.close()

    def kubectl(self, *words: object, text: str = "") -> str:
        return run("kubectl", "--kubeconfig", self.kubeconfig, *words, text=text)

    def apply(self, *objects: JSON) -> None:
        self.kubectl("apply", "--server-side", "--force-conflicts", "--validate=false", "-f", "-",
                     text="\n".join(map(json.dumps, objects)))

    def node(self, name: str) -> Node:
        return {node.name: node for node in self.nodes}[name]

    def cut(self) -> None:
        """Parts the cluster from all others. The admin still reaches it."""
        self._wires.set_cut(self._number, True)

    def heal(self) -> None:
        self._wires.set_cut(self._number, False)

    def audit(self) -> list[JSON]:
        """What Starling's ServiceAccounts have asked of the API server, as Events of audit.k8s.io/v1."""
        lines = self.control_plane.file(components.AUDIT_LOG).read_text().split("\n")
        # The last line is empty, or still being written.
        return [json.loads(line) for line in lines[:-1]]

    def report(self) -> str:
        """The state of the cluster, for the reader of a failure."""
        parts = [f"== cluster {self.name}"]
        if self._cloud and self._cloud.problem:
            parts.append(f"load balancers and volumes: {self._cloud.problem}")
        if self._enforcer and self._enforcer.problem:
            parts.append(f"NetworkPolicies: {self._enforcer.problem}")
        for question in ("get nodes,pods -A -o wide", "get events -A --field-selector=type=Warning",
                         "-n starling-system logs -l app.kubernetes.io/component=peer --prefix --ignore-errors "
                         "--tail=30"):
            try:
                parts.append(self.kubectl(*question.split(), "--request-timeout=5s"))
            except LabError as error:
                parts.append(str(error))
        return "\n".join(parts)
