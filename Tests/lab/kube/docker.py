"""Docker as the runtime of a cluster, as far as an installer sees it.

Neither Debian nor conda-forge has cri-dockerd, so Docker does not run. containerd stands in for both, at the socket of
cri-dockerd. A script stands in for `docker load`, and a webhook gives the Nodes Docker's name for their runtime.
On a real node, plain `ctr` imports images that the kubelet does not see. Here it finds no socket."""

import dataclasses

from .client import Client
from .traits import JSON, Traits, Webhook

# pkg/minikube/cruntime/docker.go in kubernetes/minikube has the socket, and pipes archives to `docker load`.
SOCKET = "/run/cri-dockerd.sock"
PROGRAM = f"""[ "$*" = load ] || {{ echo "the lab's docker can only load an archive from its input" >&2; exit 1; }}
exec ctr --address {SOCKET} --namespace k8s.io images import -"""
VERSION = "docker://28.5.1"


def _name_runtime(request: JSON, _: Client) -> None:
    request["object"]["status"]["nodeInfo"]["containerRuntimeVersion"] = VERSION


def as_runtime(traits: Traits) -> Traits:
    hook = Webhook("runtime.lab.test", "nodes/status", _name_runtime, operations=["UPDATE"])
    return dataclasses.replace(traits, runtime_socket=SOCKET, scripts={**traits.scripts, "docker": PROGRAM},
                               webhooks=[*traits.webhooks, hook])
