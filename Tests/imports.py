"""Compares what each target imports with what Package.swift names for it: python3 Tests/imports.py

The compiler finds every module that was built before, so an import that the manifest does not name works on one machine
and fails on the next. `swift build --explicit-target-dependency-import-check error` does not refuse it (Swift 6.3)."""

import json
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
# Of the toolchain and the system.
SYSTEM = {
    "Darwin", "Dispatch", "Foundation", "FoundationEssentials", "Glibc", "Musl", "PackageDescription",
    "Synchronization", "Testing"}
# Modules that their package builds for a product, but does not offer by their own name.
PRODUCT_OF = {"CYaml": "Yams"}
IMPORT = re.compile(
    r"^(?:@\w+(?:\([^)]*\))?\s+|public\s+|package\s+|internal\s+|private\s+|fileprivate\s+)*"
    r"import\s+(?:(?:struct|class|enum|protocol|func|var|let|typealias)\s+)?(\w+)", re.MULTILINE)


def named(target):
    """Modules that the manifest names for a target."""
    out = {target["name"]}
    for dependency in target["dependencies"]:
        for kind in ("byName", "target", "product"):
            if kind in dependency:
                out.add(dependency[kind][0])
    return out


def main():
    manifest = json.loads(subprocess.run(
        ["swift", "package", "--package-path", str(ROOT), "dump-package"], check=True, capture_output=True).stdout)
    wrong = []
    for target in manifest["targets"]:
        if target["type"] == "system":
            continue
        kind = "Tests" if target["type"] == "test" else "Sources"
        folder = ROOT / (target.get("path") or f"{kind}/{target['name']}")
        parts = [folder / source for source in target.get("sources") or ["."]]
        excluded = [folder / name for name in target["exclude"]]
        imported = {}
        for path in sorted(path for part in parts for path in part.rglob("*.swift")):
            if not any(path.is_relative_to(other) for other in excluded):
                for module in IMPORT.findall(path.read_text()):
                    imported.setdefault(PRODUCT_OF.get(module, module), path.relative_to(ROOT))
        allowed = named(target)
        for module in sorted(imported.keys() - allowed - SYSTEM):
            wrong.append(f"{imported[module]}: {target['name']} does not name {module} in Package.swift")
        if target["type"] != "test":
            for module in sorted(allowed - imported.keys() - {target["name"]}):
                wrong.append(f"Package.swift: {target['name']} names {module} and does not import it")
    print("\n".join(wrong), end="\n" if wrong else "")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()
