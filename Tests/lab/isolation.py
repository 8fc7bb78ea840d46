"""NetworkPolicies on real clusters: namespaces that deny by default, and the calls that show what passes."""

import json
import subprocess

from .clusters import eventually
from .installed import HOME, kubectl
from .kube.client import Client
from .kube.manifests import manifest
from .kube.traits import JSON

SILENCE = "timed out"
CALL = """import socket, sys
try:
    with socket.create_connection((sys.argv[1].encode(), int(sys.argv[2])), int(sys.argv[3])) as connection:
        connection.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
        print(connection.makefile().read().split()[-1])
except OSError as error:
    print(error)"""
DNS_READINESS_PORT = 8181


def policy(name: str, **spec: object) -> JSON:
    return manifest("networking.k8s.io/v1", "NetworkPolicy", {"name": name}, spec={"podSelector": {}, **spec})


def deny_by_default(client: Client) -> None:
    """A cluster's controller that closes Starling's namespaces as they appear. The policy goes with its namespace."""
    api, names = "apis/networking.k8s.io/v1", f"kubernetes.io/metadata.name+in+({HOME},starling-check)"
    closed = {one["metadata"]["namespace"]
              for one in client.items(f"{api}/networkpolicies?fieldSelector=metadata.name=default-deny")}
    for space in client.items(f"api/v1/namespaces?labelSelector={names}&fieldSelector=status.phase=Active"):
        if (name := space["metadata"]["name"]) not in closed:
            deny = policy("default-deny", policyTypes=["Ingress", "Egress"])
            deny["metadata"]["ownerReferences"] = [
                {"apiVersion": "v1", "kind": "Namespace", "name": name, "uid": space["metadata"]["uid"]}]
            client.call("POST", f"{api}/namespaces/{name}/networkpolicies", deny)


def call(context: str, namespace: str, pod: str, host: str, port: int = 80, seconds: int = 10) -> str:
    """The last word of the answer to one request from a Pod, or the error."""
    command = ["kubectl", "--context", context, "-n", namespace, "exec", pod, "--",
               "python3", "-c", CALL, host, str(port), str(seconds)]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def wait_until_enclosed(context: str, namespace: str, pod: str) -> None:
    """Waits until a Pod no longer reaches the readiness port of the lab's DNS."""
    pods = json.loads(kubectl(context, "get", "pods", "-A", "-o", "json"))["items"]
    address = next(one["status"]["podIP"] for one in pods
                   if "dns" in one["metadata"]["name"] and one["metadata"]["namespace"] != HOME)
    eventually(lambda: call(context, namespace, pod, address, DNS_READINESS_PORT, 1) == SILENCE,
               60, f"a policy encloses {namespace}/{pod} in {context}", 0.2)
