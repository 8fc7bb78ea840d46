"""The bill of materials of a release (SPDX 2.3): Swift packages, C libraries, packages in the images."""

import hashlib
import json
import re

from . import images

# The programs of nodes carry the C library.
LINKED = ["libc6-dev"]


def package(name, version, location="NOASSERTION", purl=""):
    entry = {
        "SPDXID": "SPDXRef-" + re.sub(r"[^A-Za-z0-9.-]", "-", f"{name}-{version}"), "name": name,
        "versionInfo": version, "downloadLocation": location, "filesAnalyzed": False}
    if purl:
        entry["externalRefs"] = [{
            "referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl}]
    return entry


def of_materials(release, revision, created, download, image_packages):
    """- Parameter image_packages: versions by package, by image."""
    starling = package("starling", release, download)
    pins = json.loads((images.ROOT / "Package.resolved").read_text())["pins"]
    parts = {"CONTAINS": [], "STATIC_LINK": []}
    for pin in pins:
        place, state = pin["location"].removesuffix(".git"), pin["state"]
        number = state.get("version", state["revision"])
        parts["STATIC_LINK"].append(package(
            pin["identity"], number, f"git+{place}@{state['revision']}",
            f"pkg:swift/{place.removeprefix('https://')}@{number}"))
    toolchain = images.run(["swiftc", "--version"], "swiftc")
    parts["STATIC_LINK"].append(package("swift", re.search(r"Swift version (\S+)", toolchain)[1]))
    installed = images.run(
        ["dpkg-query", "--show", "--showformat=${source:Package} ${source:Version}\\n", *LINKED], "C libraries")
    debian = {tuple(line.split()) for line in installed.splitlines()}
    parts["STATIC_LINK"] += [package(name, number, purl=f"pkg:deb/debian/{name}@{number}") for name, number in sorted(debian)]
    bundled = {item for packages in image_packages.values() for item in packages.items()}
    parts["CONTAINS"] += [package(name, number, purl=f"pkg:deb/debian/{name}@{number}") for name, number in sorted(bundled)]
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
