"""A Deployment moves away and back under clients from outside. For the tests, the demo and `deploy/bench failover`.

The steps are those of docs/examples/move-a-service.md. Only the first cluster needs load balancers."""

import contextlib
import http.client
import os
import shutil
import time
from collections.abc import Callable, Iterator, Sequence

from . import installed, shared_install, twins, wire
from .clusters import eventually
from .kube import programs
from .kube.cluster import Cluster
from .kube.manifests import manifest
from .ordinary_changes import Application, apply_slice, read_slice
from .request_stream import WAIT_SECONDS
from .twin_calls import SERVICE, Call

ANNOTATION = "starling.dev/front-door"
TRAEFIK = "traefik=3.7.1"
WAYS = ("announced", "plain", "spread")


class Customer(wire.Worker):
    """Sends HTTP requests from this machine, each on a new connection."""

    def __init__(self, name: str, address: str) -> None:
        self.name, self._address = name, address
        self.calls: list[Call] = []
        super().__init__([])

    def step(self) -> None:
        began, answer, error = time.time(), "", ""
        try:
            with contextlib.closing(http.client.HTTPConnection(self._address, 80, timeout=5)) as connection:
                connection.request("GET", "/")
                response = connection.getresponse()
                response.read()
            if response.status == 200:
                answer = response.getheader("Server", "")
            else:
                error = f"status {response.status}"
        except (OSError, http.client.HTTPException) as failure:
            error = type(failure).__name__
        self.calls.append(Call(self.name, "new", SERVICE, began, time.time() - began, answer, error, 0, 0))
        self.ended.wait(0.05)

    def wait_for(self, *outcomes: str, count: int = 30) -> None:
        """Waits until just these clusters or errors are the outcomes of `count` requests in a row."""
        first = len(self.calls)
        eventually(lambda: len(self.calls) >= first + count
                   and {one.error or one.place for one in self.calls[-count:]} == set(outcomes),
                   WAIT_SECONDS, f"{self.name} gets {outcomes}", 0.1)


def address_of(site: twins.Site, name: str) -> str:
    path = "jsonpath={.status.loadBalancer.ingress[0].ip}"
    return str(eventually(lambda: site.kubectl("get", "service", name, "-o", path),
                          WAIT_SECONDS, "a load balancer", 0.5))


def start(application: Application) -> None:
    application.apply()
    application.export()
    application.wait_until_rolled_out()


def wait_until_borrowed(site: twins.Site) -> None:
    eventually(lambda: site.items("endpointslices", "-l", "kubernetes.io/service-name=web,starling.dev/import=web"),
               WAIT_SECONDS, f"{site.context} knows the other cluster's Pods", 0.5)


@contextlib.contextmanager
def traefik(cluster: Cluster, site: twins.Site) -> Iterator[str]:
    """Runs Traefik with its defaults, in a namespace outside of the slice. Yields the address of its load balancer."""
    node, home = cluster.control_plane, twins.Site(site.context, f"{site.namespace}-ingress")
    if not node.file("/opt/traefik").exists():
        node.file("/opt/traefik").mkdir(parents=True)
        shutil.copy(programs.conda("traefik", [TRAEFIK]) / "traefik", node.file("/opt/traefik"))
    rights = [{"apiGroups": ["", "discovery.k8s.io", "networking.k8s.io"], "resources": ["*"],
               "verbs": ["get", "list", "watch"]}]
    role = [manifest("rbac.authorization.k8s.io/v1", "ClusterRole", {"name": home.namespace}, rules=rights),
            manifest("rbac.authorization.k8s.io/v1", "ClusterRoleBinding", {"name": home.namespace},
                     roleRef={"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": home.namespace},
                     subjects=[{"kind": "ServiceAccount", "name": "default", "namespace": home.namespace}])]
    container = {
        "name": "main", "image": os.environ["STARLING_TEST_IMAGE"], "resources": installed.RESOURCES,
        "volumeMounts": [{"name": "program", "mountPath": "/program"}],
        "command": ["/program/traefik", "--entrypoints.web.address=:8000", "--global.checknewversion=false",
                    f"--providers.kubernetesingress.namespaces={site.namespace}"]}
    home.kubectl("create", "namespace", home.namespace)
    try:
        home.apply(*role, manifest("v1", "Service", {"name": "traefik"}, spec={
            "type": "LoadBalancer", "selector": {"app": "traefik"}, "ports": [{"port": 80, "targetPort": 8000}]}))
        home.start_clients(manifest("v1", "Pod", {"name": "traefik", "labels": {"app": "traefik"}}, spec={
            "nodeName": node.name, "terminationGracePeriodSeconds": 0, "containers": [container],
            "volumes": [{"name": "program", "hostPath": {"path": "/opt/traefik"}}]}))
        backend = {"service": {"name": "web", "port": {"number": 80}}}
        site.apply(manifest("networking.k8s.io/v1", "Ingress", {"name": "web"}, spec={
            "rules": [{"http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}]}))
        yield address_of(home, "traefik")
    finally:
        home.kubectl("delete", f"namespace/{home.namespace}", f"clusterrole/{home.namespace}",
                     f"clusterrolebinding/{home.namespace}", "--wait=false", "--ignore-not-found")


def _by_hand(old: Application, new: Application, wait_for: Callable[..., None], is_announced: bool) -> None:
    start(new)
    wait_until_borrowed(twins.Site(old.context, old.namespace))
    if is_announced:
        old.kubectl("annotate", "serviceexport/web", "starling.dev/affinity=remote")
        wait_for(old.context, new.context)
    old.kubectl("scale", "deployment/web", "--replicas=0")
    old.kubectl("wait", "--for=delete", "pods", "-l", "app=web", f"--timeout={WAIT_SECONDS}s")
    wait_for(new.context)
    old.kubectl("annotate", "serviceexport/web", "starling.dev/affinity-")
    old.kubectl("scale", "deployment/web", "--replicas=1")
    old.wait_until_rolled_out()
    new.kubectl("delete", "deployment/web", "--cascade=foreground")
    wait_for(old.context)


def _by_a_spread(old: Application, new: Application, wait_for: Callable[..., None]) -> None:
    new.replicas = 0
    start(new)
    with contextlib.ExitStack() as stack:
        for one in (old, new):
            one.kubectl("label", "deployment/web", "starling.dev/spread-max=1")
            one.kubectl("create", "clusterrolebinding", one.namespace, "--clusterrole=starling-spread",
                        f"--serviceaccount={installed.HOME}:starling")
            stack.callback(one.kubectl, "delete", "clusterrolebinding", one.namespace)
        before = read_slice()["spec"].get("spread", [])
        stack.callback(lambda: apply_slice(read_slice(), spread=before))
        for wanted, left in ((new, old), (old, new)):
            apply_slice(read_slice(), spread=[*before, {
                "deployment": f"{old.namespace}/web", "replicas": 1, "shrinkAfter": "10s",
                "order": [f"cluster/{wanted.context}", "rest"]}])
            left.kubectl("wait", "--for=delete", "pods", "-l", "app=web", f"--timeout={WAIT_SECONDS}s")
            wait_for(wanted.context)


def there_and_back(clusters: Sequence[Cluster], way: str, with_traefik: bool = True) -> dict[str, list[Call]]:
    """Returns the requests of each client.

    `way` is one of `WAYS`. With "plain", the old Pods stop without a word to Starling, and Traefik calls the
    ClusterIP. Otherwise it calls the endpoints."""
    contexts = [cluster.name for cluster in clusters]
    with shared_install.namespace(contexts) as namespace, contextlib.ExitStack() as stack:
        old, new = (Application(context, "web", namespace=namespace) for context in contexts)
        here = twins.Site(old.context, namespace)
        start(old)
        here.kubectl("patch", "service/web", "-p", '{"spec": {"type": "LoadBalancer"}}')
        here.kubectl("annotate", "service/web", f"{ANNOTATION}=true")
        addresses = {"balancer": address_of(here, "web")}
        if with_traefik:
            if way == "plain":
                here.kubectl("annotate", "service/web", "traefik.ingress.kubernetes.io/service.nativelb=true")
            addresses["traefik"] = stack.enter_context(traefik(clusters[0], here))
        customers = [stack.enter_context(Customer(*one)) for one in addresses.items()]

        def wait_for(*places: str) -> None:
            for customer in customers:
                customer.wait_for(*places)
        wait_for(old.context)
        began = time.time()
        if way == "spread":
            _by_a_spread(old, new, wait_for)
        else:
            _by_hand(old, new, wait_for, is_announced=way == "announced")
    return {customer.name: [one for one in customer.calls if one.began >= began] for customer in customers}
