"""Restores, operators, Helm and kubectl get their Services although another cluster exports the same names, and an
export changes no other name. The control `solo` is a name that no other cluster exports."""

import json
import re
import subprocess
import time

import pytest

from lab import installed, twins
from lab.clusters import eventually
from lab.kube.manifests import manifest

WAIT = 90
STAND_IN = "starling.dev/stand-in"


def service(name, labels=None, **spec):
    return manifest("v1", "Service", {"name": name, "labels": labels or {}},
                    spec={"selector": {"app": "server"}, "ports": [{"port": 80, "targetPort": 8080}], **spec})


def export(name):
    return manifest("multicluster.x-k8s.io/v1beta1", "ServiceExport", {"name": name})


class Site(twins.Site):
    def offer(self, *names):
        """Exports services with one endpoint and no Pod. `hostname.name` is a headless one."""
        objects = []
        for hostname, _, name in (one.rpartition(".") for one in names):
            objects += [service(name, selector={}, clusterIP="None" if hostname else ""), export(name), manifest(
                "discovery.k8s.io/v1", "EndpointSlice", {"name": name, "labels": {"kubernetes.io/service-name": name}},
                addressType="IPv4", ports=[{"name": "", "port": 8080}],
                endpoints=[{"addresses": ["192.0.2.7"], "hostname": hostname or "any"}])]
        self.apply(*objects)

    def create(self, *objects):
        self.kubectl("create", "--validate=false", objects=objects)

    def wait_for_stand_ins(self, *names):
        def check():
            found = {one["metadata"]["name"] for one in self.items("services", "-l", STAND_IN)}
            if found != set(names):
                raise ValueError(f"there are {found}")
            return True
        eventually(check, WAIT, f"the stand-ins {names}", 0.3)

    def note(self, name, reason):
        selector = f"--field-selector=involvedObject.name={name},reason={reason}"
        return eventually(lambda: self.items("events", selector), WAIT, f"{reason} for {name}", 0.3)[0]["message"]

    def wait_for_address(self, name):
        eventually(lambda: any(one["metadata"]["name"] == name and one["spec"].get("ips")
                               for one in self.items("serviceimports")), WAIT, f"the address of {name}", 0.3)

    def run(self, program):
        """The output of a program in the Pod `client`; empty if it fails."""
        return subprocess.run([*self.python("client"), "-c", f"import os, socket; {program}"], input="",
                              stdout=subprocess.PIPE, text=True).stdout.strip()


@pytest.fixture
def sites(with_starling, namespace):
    return [Site(context, namespace) for context in with_starling]


def test_a_restored_namespace_has_its_services(with_starling, namespace, request):
    """A restore creates the namespace, later the Services, and their exports last."""
    here, there = (Site(context, f"{namespace}-restored") for context in with_starling)
    space = manifest("v1", "Namespace", {"name": here.namespace, "labels": {"starling.dev/slice": "default"}})
    for site in (here, there):
        request.addfinalizer(lambda site=site: site.kubectl("delete", "--wait=false", objects=[space]))
    there.create(space)
    there.offer("web")
    time.sleep(1)  # Kubernetes records whole seconds.
    here.create(space)
    here.wait_for_address("web")
    here.create(*(service(name, type="NodePort") for name in ("solo", "web")), export("solo"), export("web"))
    assert "the namespace is new" in here.note("web", "NameKeptFree")


def test_a_stand_in_yields_to_an_export_a_deletion_and_the_command_of_its_event(sites):
    here, there = sites
    names = ["exported", "deleted", "labelled"]
    there.offer(*names, "other")
    here.wait_for_stand_ins(*names, "other")
    here.create(export("exported"))
    here.kubectl(*re.search(r"kubectl (label .*=false)", here.note("labelled", "StandIn"))[1].split())
    here.kubectl("delete", "service/deleted")
    here.wait_for_stand_ins("other")
    here.create(*map(service, ["solo", *names]))
    here.kubectl("replace", "--force", "--validate=false",
                 objects=[service(name, clusterIP="None") for name in ["solo", *names, "other"]])
    assert here.items("services", "-l", STAND_IN) == []


@pytest.mark.slow
def test_a_stand_in_yields_to_the_pods_of_a_restore(sites):
    here, there = sites
    there.offer("web")
    here.wait_for_stand_ins("web")
    pod = twins.client("restored")
    pod["metadata"]["labels"] = {"velero.io/restore-name": "nightly"}
    here.start_clients(pod)
    assert "being restored" in here.note("web", "NameKeptFree")
    here.wait_for_stand_ins()
    here.create(service("solo"), service("web"))


@pytest.mark.slow
def test_helm_installs_again_and_rolls_back_and_the_stand_in_returns(sites, tmp_path):
    here, there = sites
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: app, version: 1.0.0}")
    objects = [make(name) for name in ("solo", "web") for make in (service, export)]
    (tmp_path / "templates" / "all.yaml").write_text("\n---\n".join(json.dumps(one, indent=1) for one in objects))

    def helm(*words):
        subprocess.run(["helm", "--kube-context", here.context, "-n", here.namespace, *words], check=True)

    there.offer("web")
    here.wait_for_stand_ins("web")
    helm("install", "app", tmp_path, "--take-ownership")
    helm("uninstall", "app")
    here.note("web", "NameKeptFree")
    helm("install", "app", tmp_path)
    helm("uninstall", "app", "--keep-history")
    helm("rollback", "app", "1")
    address = ["get", "service/web", "-o", "jsonpath={.spec.clusterIP}"]
    before = here.kubectl(*address)
    helm("uninstall", "app")
    here.wait_for_stand_ins("web")
    assert here.kubectl(*address) == before


@pytest.mark.slow
def test_a_team_gets_all_of_its_quota_and_still_reaches_the_imports(sites):
    here, there = sites
    here.apply(manifest("v1", "ResourceQuota", {"name": "team"}, spec={"hard": {"services": "4"}}))
    there.apply(twins.server("there"), *(make(name) for name in ("api", "web") for make in (service, export)))
    here.start_clients(twins.client("client"))
    here.wait_for_stand_ins("api", "web")
    here.create(service("one"), service("two"))
    for name in ("three", "four"):
        # Kubernetes counts the Service that has given way a moment later.
        here.kubectl("wait", "quota/team", "--for=jsonpath={.status.used.services}=3", f"--timeout={WAIT}s")
        here.create(service(name))
    assert "quota" in here.note("web", "NoStandIn")
    connect = f"print(socket.create_connection((b'web.{here.namespace}.svc.clusterset.local.', 80), 3))"
    eventually(lambda: here.run(connect), WAIT, "the standard name", 0.5)
    here.kubectl("label", "namespace", here.namespace, "stand-in.starling.dev/web=true")
    eventually(lambda: "ObjectRefused" in installed.findings(here.context), WAIT, "the quota refuses the return", 1)
    assert here.run(connect)
    here.kubectl("delete", "services", "three", "four")
    here.wait_for_stand_ins("web")
    there.kubectl("delete", "serviceexports", "--all")
    left = ["get", "services,endpointslices", "-A", "-oname", f"-lstarling.dev/import-namespace={here.namespace}"]
    eventually(lambda: not installed.kubectl(here.context, *left), WAIT, "the addresses are gone", 0.5)


def test_a_member_answers_only_for_the_names_that_it_exports(sites):
    here, there = sites
    there.offer("kubernetes.default", "bank.test", "default.svc", "cluster.local", "etcd-0.etcd",
                "cluster", "kubernetes", "kubernetes-service")
    here.wait_for_stand_ins("default", "test", "svc", "local", "etcd", "cluster")
    assert "default/kubernetes" in here.note("default", "HidesName")
    here.start_clients(twins.client("client"))

    def lookup(name):
        return here.run(f"print(socket.gethostbyname(b'{name}'))")

    assert eventually(lambda: lookup("etcd-0.etcd"), WAIT, "a member of a database", 0.5)
    assert lookup("test") and not lookup(f"bank.test.{here.namespace}.svc.cluster.local.")
    api = Site(here.context, "default").kubectl("get", "service/kubernetes", "-o", "jsonpath={.spec.clusterIP}")
    assert [lookup(f"kubernetes.default{end}") for end in ("", ".svc", ".svc.cluster.local")] == [api] * 3
    assert here.run("print(os.path.expandvars('$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT'))") == f"{api}:443"


def test_a_service_with_a_common_label_is_exported_with_its_endpoints(sites):
    here, there = sites
    labels = {"plain": {}, "gateway": {"app.kubernetes.io/component": "gateway"},
              "managed": {"app.kubernetes.io/managed-by": "starling"}}
    there.apply(twins.server("there"), *map(service, labels, labels.values()), *map(export, labels))
    here.wait_for_stand_ins(*labels)
    here.kubectl("wait", "serviceimports", "--all", "--for=condition=Ready", f"--timeout={WAIT}s")
