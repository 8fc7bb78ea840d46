"""What admins change in an installation with kubectl, and has to outlast every later command."""

import json

from .installed import HOME, kubectl

WORKLOADS = ("daemonset/starling-node", "deployment/starling-names", "statefulset/starling")
POLICY = "validatingadmissionpolicy/starling-peer-dns"


def make(context: str, has_names: bool = True) -> None:
    """Returns when the Pods run with the edits. An install of commit 2541771 has no Deployment of name servers."""
    def run(*words: str) -> None:
        kubectl(context, "-n", HOME, *words)
    options = {"STARLING_RANGES_PODS": "10.244.0.0/20", "STARLING_LOG_LEVEL": "notice"}
    run("patch", "configmap/starling-peer", "-p", json.dumps({"data": options}))
    run("set", "resources", WORKLOADS[0], "-c", "agent", "--limits=memory=300Mi")
    if has_names:
        run("set", "resources", WORKLOADS[1], "--limits=memory=400Mi")
    pod = {"tolerations": [{"key": "system", "operator": "Exists"}], "terminationGracePeriodSeconds": 25}
    run("patch", WORKLOADS[2], "-p", json.dumps({"spec": {"template": {"spec": pod}}}))
    run("annotate", "--overwrite", "service/starling", "example.org/owner=network")
    for workload in WORKLOADS:
        if has_names or workload != WORKLOADS[1]:
            run("rollout", "status", workload, "--timeout=240s")


def edit_a_policy(context: str) -> None:
    rule = {"expression": "true", "message": "a rule of this site"}
    kubectl(context, "patch", POLICY, "--type=json", "-p",
            json.dumps([{"op": "add", "path": "/spec/validations/-", "value": rule}]))


def read(context: str, has_names: bool = True) -> dict[str, str]:
    """The present values of the fields that `make` and `edit_a_policy` change."""
    pod = ".spec.template.spec"
    paths = {
        "configmap/starling-peer": "{.data.STARLING_RANGES_PODS} {.data.STARLING_LOG_LEVEL}",
        WORKLOADS[0]: f"{{{pod}.containers[0].resources}}", WORKLOADS[1]: f"{{{pod}.containers[0].resources}}",
        WORKLOADS[2]: f"{{{pod}.tolerations}} {{{pod}.terminationGracePeriodSeconds}}",
        "service/starling": r"{.metadata.annotations.example\.org/owner}", POLICY: "{.spec.validations[-1].message}"}
    return {name: str(kubectl(context, "-n", HOME, "get", name, "-o", f"jsonpath={path}"))
            for name, path in paths.items() if has_names or name != WORKLOADS[1]}
