"""`deploy/build` with its cache, on a small package that has one dependency."""

import os
import re
import shutil
import subprocess

import pytest

from lab.kube.programs import ROOT

pytestmark = pytest.mark.slow

MANIFEST = '// swift-tools-version: 6.3\nimport PackageDescription\nlet package = Package(name: "{}", {})\n'
DEPENDENCY = {
    "Package.swift": MANIFEST.format(
        "Outside", 'products: [.library(name: "Outside", targets: ["Outside"])], '
        'targets: [.target(name: "COutside"), .target(name: "Outside", dependencies: ["COutside"])]'),
    "Sources/COutside/include/outside.h": "int outside(void);",
    "Sources/COutside/outside.c": "int outside(void) { return 1; }",
    "Sources/Outside/Outside.swift": "import COutside\npublic func number() -> Int32 { outside() }"}
THEIRS, OURS = {"Outside", "COutside"}, {"Ours", "COurs", "tool"}


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text + "\n")
        # As from an archive: equal sizes and times, from which SwiftPM cannot tell two versions apart.
        os.utime(root / name, (1e9, 1e9))


class Machine:
    def __init__(self, root):
        self.root, self.cache = root, root / "user cache/starling/build"
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("STARLING_")}
        self.environment["XDG_CACHE_HOME"] = str(root / "user cache")
        self.publish("1.0.0", DEPENDENCY)

    def publish(self, version, files):
        write(self.root / "Outside", files)
        for words in (["init"], ["add", "."], ["commit", "-m", version], ["tag", version]):
            subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *words],
                           cwd=self.root / "Outside", check=True, capture_output=True)

    def clone(self, name, word):
        root = self.root / name
        shutil.rmtree(root, ignore_errors=True)
        write(root, {
            "Package.swift": MANIFEST.format(
                "small", f'dependencies: [.package(url: "file://{self.root}/Outside", from: "1.0.0")], targets: ['
                '.target(name: "COurs"), .target(name: "Ours", dependencies: ["Outside", "COurs"]), '
                '.executableTarget(name: "tool", dependencies: ["Ours"])]'),
            "Sources/COurs/include/ours.h": "char letter(void);",
            "Sources/COurs/ours.c": f"char letter(void) {{ return '{word[0]}'; }}",
            "Sources/Ours/Ours.swift": "import COurs\nimport Outside\npublic func text() -> String { "
                                       f'"\\(UnicodeScalar(UInt8(letter()))){word[1:]} \\(number())" }}',
            "Sources/tool/main.swift": "import Ours\nprint(text())", "deploy/prepare": "#!/bin/sh"})
        (root / "deploy/prepare").chmod(0o755)
        for script in ("build", "build-cache.sh"):
            shutil.copy(ROOT / "deploy" / script, root / "deploy")
        return root

    def build(self, clone, *products, status=0, **variables):
        """Returns the modules that were compiled."""
        done = subprocess.run([clone / "deploy/build", "--debug", *products], env=self.environment | variables,
                              capture_output=True, text=True)
        assert done.returncode == status, done.stderr
        self.said = done.stderr
        if status == 0:
            assert os.path.samefile(done.stdout.strip(), clone / ".build-quick/debug")
        return set(re.findall(r"\] Compiling (\w+) ", (clone / ".build/deploy-build.log").read_text()))

    def cached(self, pattern):
        found, = self.cache.glob(f"*/{pattern}")
        return found


def output(clone):
    return subprocess.check_output([clone / ".build-quick/debug/tool"], text=True).strip()


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def test_a_second_clone_compiles_only_its_own_code_and_keeps_its_binaries(machine):
    first, second = machine.clone("first", "one"), machine.clone("second clone", "two")
    assert machine.build(first) == THEIRS | OURS
    assert machine.build(first) == set()
    assert machine.build(second) == OURS
    assert (output(first), output(second)) == ("one 1", "two 1")
    assert machine.build(machine.clone("second clone", "six")) == OURS
    shutil.rmtree(machine.cache)
    assert (output(first), output(second)) == ("one 1", "six 1")


def test_each_resolved_version_has_its_own_entry(machine):
    first = machine.clone("first", "one")
    machine.build(first)
    machine.publish("1.1.0", {"Sources/COutside/outside.c": "int outside(void) { return 22; }"})
    second = machine.clone("second", "two")
    assert machine.build(second) == THEIRS | OURS
    assert machine.build(first) == set()
    assert (output(first), output(second)) == ("one 1", "two 22")


def test_a_damaged_cache_is_built_again(machine):
    clone = machine.clone("first", "one")
    machine.build(clone)
    source = "scratch/checkouts/Outside/Sources/COutside/outside.c"
    # An interrupted build leaves no checksum.
    for is_interrupted, file, text in (
            (False, "scratch/*/debug/Outside.build/Outside.swift.o", "garbage"),
            (True, source, "int outside(void) { return 7; }"), (True, "scratch/build.db", "garbage" * 1000),
            (True, "scratch/*/debug/ModuleCache/*/COutside-*.pcm", "garbage")):
        if is_interrupted:
            machine.cached("checksum").unlink()
        machine.cached(file).write_text(text)
        (clone / "Sources/tool/main.swift").write_text(f'import Ours\nprint(text(), "{file}")\n')
        machine.build(clone)
        assert is_interrupted or "is damaged" in machine.said
        assert output(clone) == f"one 1 {file}"


def test_damage_that_one_build_does_not_meet_is_repaired_by_the_next(machine):
    clone = machine.clone("first", "one")
    machine.build(clone)
    machine.cached("checksum").unlink()
    # With its size and time, so that SwiftPM does not compile it again.
    module = machine.cached("scratch/*/debug/Modules/Outside.swiftmodule")
    before = module.stat()
    module.write_bytes(bytes(before.st_size))
    os.utime(module, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert machine.build(clone) == set()
    assert machine.build(machine.clone("second", "two")) == THEIRS | OURS and "may be damaged" in machine.said
    assert output(machine.root / "second") == "two 1"


def test_a_mistake_in_our_code_or_an_interruption_keeps_the_dependencies(machine):
    clone = machine.clone("first", "one")
    machine.build(clone)
    main = clone / "Sources/tool/main.swift"
    main.write_text("mistake()\n")
    for _ in ("with a checksum", "without"):
        assert not machine.build(clone, status=1) & THEIRS and "cannot find 'mistake'" in machine.said
        for checksum in machine.cache.glob("*/checksum"):
            checksum.unlink()
    assert not machine.build(clone, "typo", status=1) and "no product named 'typo'" in machine.said
    main.write_text('print("corrected")\n')
    assert machine.build(clone) == {"tool"}
    assert output(clone) == "corrected" and machine.cached("checksum")


def test_one_variable_turns_the_cache_off(machine):
    clone = machine.clone("first", "one")
    assert machine.build(clone, STARLING_BUILD_CACHE="off") == THEIRS | OURS
    assert output(clone) == "one 1" and not machine.cache.exists()
    machine.build(clone, status=2, STARLING_BUILD_CACHE="no")
    assert "'off' or to an absolute path" in machine.said and "building" not in machine.said
