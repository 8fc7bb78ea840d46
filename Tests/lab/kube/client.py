"""The API server as the lab's own controllers use it."""

from typing import Any

from ..kubernetes_api import API, Kubeconfig
from .shell import LabError


class Client:
    """Holds one connection, so each thread needs its own instance. A refused request raises LabError."""

    def __init__(self, kubeconfig: Kubeconfig) -> None:
        self._api = API(kubeconfig)

    def call(self, method: str, path: str, body: dict[str, Any] | None = None, kind: str = "application/json") -> Any:
        status, answer = self._api.call(method, path, body, kind)
        if status >= 300:
            raise LabError(f"{method} {path}: {status} {answer.get('message')}")
        return answer

    def items(self, path: str) -> list[dict[str, Any]]:
        # In Kubernetes 1.30 an empty list of admission policies lacks the member.
        return list(self.call("GET", path).get("items", []))

    def patch(self, path: str, change: dict[str, Any]) -> None:
        self.call("PATCH", path, change, "application/merge-patch+json")

    def restore(self, namespace: str, config_map: str, key: str, text: str) -> None:
        """Gives a key of a ConfigMap this text, unless it has it."""
        path = f"api/v1/namespaces/{namespace}/configmaps/{config_map}"
        if self.call("GET", path).get("data", {}).get(key) != text:
            self.patch(path, {"data": {key: text}})
