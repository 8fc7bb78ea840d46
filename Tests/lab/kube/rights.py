"""Compares the rules of RBAC with the requests in a cluster's audit log."""

from collections.abc import Iterable

from .traits import JSON


def _resource(event: JSON) -> tuple[str, str]:
    target = event["objectRef"]
    return target.get("apiGroup", ""), "/".join(target[key] for key in ("resource", "subresource") if key in target)


def forbidden(audit: Iterable[JSON]) -> set[str]:
    """What RBAC refused (kubernetes.io/docs/reference/labels-annotations-taints/audit-annotations)."""
    return {f"{event['user']['username']}: {event['verb']} {event['requestURI'].partition('?')[0]}"
            for event in audit if event.get("annotations", {}).get("authorization.k8s.io/decision") == "forbid"}


def unused(manifests: Iterable[JSON], audit: Iterable[JSON]) -> list[str]:
    """The rules by which no request was allowed, as ROLE: RESOURCES."""
    allowed = {
        (event["annotations"]["authorization.k8s.io/reason"], event["verb"], *_resource(event))
        for event in audit
        if "objectRef" in event and event.get("annotations", {}).get("authorization.k8s.io/decision") == "allow"}
    found = []
    for role in manifests:
        name, namespace = role["metadata"]["name"], role["metadata"].get("namespace")
        # As ruleResolver describes a binding in pkg/registry/rbac/validation/rule.go.
        marks = [f' of {role["kind"]} "{name}" ', f'/{namespace}" of ' if namespace else ""]
        for rule in role.get("rules", []):
            if not any(all(mark in reason for mark in marks) and verb in rule["verbs"] and group in rule["apiGroups"]
                       and resource in rule["resources"] for reason, verb, group, resource in allowed):
                found.append(f"{name}: {', '.join(rule['resources'])}")
    return found
