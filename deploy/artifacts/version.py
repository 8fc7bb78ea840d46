"""The version stands in StarlingVersion.swift. `python3 -m artifacts.version` (from deploy/) writes it into the manifests."""

import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
SOURCE = ROOT / "Sources" / "support" / "Host" / "Telemetry" / "StarlingVersion.swift"
COPIES = {
    **dict.fromkeys((ROOT / "docs").rglob("*.md"), r"([/ ](?:starling|starling-node|\$i):|\bstarling_)\d+\.\d+\.\d+"),
    ROOT / "deploy" / "kubernetes" / "kustomization.yaml": r"(newTag: )[^}\s]+",
    ROOT / "deploy" / "chart" / "manifests" / "kustomization.yaml": r"(newTag: )[^}\s]+",
    ROOT / "deploy" / "chart" / "Chart.yaml": r"(?m)(^(?:version|appVersion): )\S+",
}


def current():
    return re.search(r'current = "([^"]+)"', SOURCE.read_text())[1]


def outdated():
    """Texts of the manifests that name another version, as they should be."""
    release = current()
    texts = {path: re.sub(place, rf"\g<1>{release}", path.read_text()) for path, place in COPIES.items()}
    return {path: text for path, text in texts.items() if text != path.read_text()}


if __name__ == "__main__":
    for path, text in outdated().items():
        path.write_text(text)
