"""The bill of materials of a release (SPDX 2.3): Swift packages, C libraries, packages in the images."""

import hashlib
import json
import re

from . import distribution
from .component import Component


def package(name, version, location="NOASSERTION", purl=""):
    entry = {
        "SPDXID": "SPDXRef-" + re.sub(r"[^A-Za-z0-9.-]", "-", f"{name}-{version}"), "name": name,
        "versionInfo": version, "downloadLocation": location, "filesAnalyzed": False}
    if purl:
        entry["externalRefs"] = [{
            "referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl}]
    return entry


def described(component: Component) -> dict[str, object]:
    entry: dict[str, object] = package(
        component.name, component.version, component.location or "NOASSERTION", component.purl)
    if component.comment:
        entry["comment"] = component.comment
        # Two packages can carry the same version of a library.
        entry["SPDXID"] = f"{entry['SPDXID']}-{hashlib.sha256(component.comment.encode()).hexdigest()[:8]}"
    if component.sources:
        # Trivy takes the source package from these words (pkg/sbom/spdx/unmarshal.go).
        entry["sourceInfo"] = "built package from: " + component.sources[0].replace("=", " ")
    return entry


def systems(components: list[Component]) -> list[dict[str, object]]:
    """Trivy looks up a distribution's packages only if it finds the system, by this ID (pkg/sbom/spdx/unmarshal.go)."""
    found = {pair for component in components for pair in re.findall(r"distro=(\w+)-([^&]+)", component.purl)}
    return [
        package(name, version) | {
            "SPDXID": f"SPDXRef-OperatingSystem-{name}-{version}", "primaryPackagePurpose": "OPERATING-SYSTEM"}
        for name, version in sorted(found)]


def of_materials(release, revision, created, download, linked, bundled):
    """- Parameters: the components that are `linked` into the programs, and those that are `bundled` in the images."""
    starling = package("starling", release, download)
    bundled = [*bundled, *(inner for outer in bundled for inner in distribution.carried(outer))]
    parts = {"CONTAINS": list(map(described, sorted(bundled))), "STATIC_LINK": list(map(described, sorted(linked)))}
    parts["CONTAINS"] += systems([*linked, *bundled])
    packages = {entry["SPDXID"]: entry for entry in [starling] + parts["STATIC_LINK"] + parts["CONTAINS"]}
    relationships = [{"spdxElementId": "SPDXRef-DOCUMENT", "relationshipType": "DESCRIBES",
                      "relatedSpdxElement": starling["SPDXID"]}]
    relationships += [
        {"spdxElementId": starling["SPDXID"], "relationshipType": kind, "relatedSpdxElement": entry["SPDXID"]}
        for kind, entries in parts.items() for entry in entries]
    content = json.dumps([packages, relationships], sort_keys=True)
    return json.dumps({
        "spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": "SPDXRef-DOCUMENT",
        "name": f"starling-{release}",
        "documentNamespace": f"{download}/{release}/{hashlib.sha256(content.encode()).hexdigest()}",
        "creationInfo": {"created": created, "creators": ["Tool: deploy/release"]},
        "comment": f"commit {revision}", "packages": list(packages.values()), "relationships": relationships,
    }, indent=1) + "\n"
