"""The surface in a source tree's folder deploy: custom resources and the values of the Helm chart."""

import pathlib
from collections.abc import Iterator
from typing import Any

import yaml


def schema_lines(prefix: str, schema: dict[str, Any], path: str = "") -> Iterator[str]:
    if path:
        yield f"{prefix} {path} {schema.get('type', 'any')}"
    yield from (f"{prefix} {path} = {value}" for value in schema.get("enum", []))
    for name, field in schema.get("properties", {}).items():
        yield from schema_lines(prefix, field, f"{path}.{name}")
    for keyword, step in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(schema.get(keyword), dict):
            yield from schema_lines(prefix, schema[keyword], path + step)


def resource_lines(spec: dict[str, Any]) -> Iterator[str]:
    names = spec["names"]
    for version in spec["versions"]:
        if version["served"]:
            prefix = f"resource {spec['group']}/{version['name']} {names['kind']}"
            yield f"{prefix} scope {spec['scope']}"
            for name in (names["plural"], names["singular"], *names.get("shortNames", [])):
                yield f"{prefix} name {name}"
            yield from schema_lines(prefix, version["schema"]["openAPIV3Schema"])


def value_lines(values: dict[str, Any], path: str = "") -> Iterator[str]:
    for name, value in values.items():
        yield f"chart {path}.{name}"
        if isinstance(value, dict):
            yield from value_lines(value, f"{path}.{name}")


def lines(deploy: pathlib.Path) -> set[str]:
    found: set[str] = set()
    for folder in ("kubernetes/crds", "mcs-api"):
        for path in (deploy / folder).glob("*.yaml"):
            for document in yaml.safe_load_all(path.read_text()):
                if document and document["kind"] == "CustomResourceDefinition":
                    found.update(resource_lines(document["spec"]))
    values = deploy / "chart" / "values.yaml"
    if values.exists():
        found.update(value_lines(yaml.safe_load(values.read_text())))
    return found
