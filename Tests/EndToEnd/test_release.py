"""What `deploy/release` makes of programs that are there."""

import base64
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import tarfile
import tempfile
import unittest
import unittest.mock

import pytest

from artifacts import (
    bill,
    debian,
    distribution,
    image_index,
    ipsec_mb,
    linked,
    notices,
    release,
    signing,
    sources,
    version,
)
from artifacts.commands import ROOT, Failure
from artifacts.component import Component
from lab import needs

EPOCH = 1_700_000_000
# Calls each library that it is linked with.
PROGRAM = """
int LZ4_versionNumber(void), sodium_library_version_major(void), OPENSSL_version_major(void);
int main(void) { return !(LZ4_versionNumber() + sodium_library_version_major() + OPENSSL_version_major()); }
"""


@pytest.fixture(scope="module")
def small_programs(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    """Linked as the real ones are, and packed much sooner."""
    needs.programs("clang", "swiftc", "nm", "openssl", "pkg-config")
    folder = tmp_path_factory.mktemp("programs")
    openssl = subprocess.check_output(["pkg-config", "--static", "--libs", "libcrypto"], text=True).split()
    libraries = ["-llz4", "-lsodium", *openssl]
    for name, source, flags in [
        ("starling", PROGRAM, libraries), ("starling-static", PROGRAM, ["-static", *libraries]),
        ("starling-node", "int main(void) {}", ["-static"]),
    ]:
        subprocess.run(["clang", "-xc", "-", "-o", folder / name, *flags], input=source, text=True, check=True)
    shutil.copy(folder / "starling-node", folder / "starling-cni")
    return folder


def image(path, architecture):
    """An archive as `deploy/images` makes it."""
    with tempfile.TemporaryDirectory() as temporary:
        root = pathlib.Path(temporary)
        (root / "blobs/sha256").mkdir(parents=True)

        def blob(content):
            text = json.dumps(content).encode()
            digest = hashlib.sha256(text).hexdigest()
            (root / "blobs/sha256" / digest).write_bytes(text)
            return {"digest": f"sha256:{digest}", "size": len(text)}
        manifest = blob({"config": blob({"architecture": architecture, "os": "linux"}), "layers": []})
        (root / "index.json").write_text(json.dumps({
            "manifests": [manifest | {"annotations": {"org.opencontainers.image.ref.name": "1"}}]}))
        (root / "manifest.json").write_text("[]")
        with tarfile.open(path, "w") as tar:
            tar.add(root, ".")
    return manifest["digest"]


def content(tar: tarfile.TarFile, name: str) -> bytes:
    file = tar.extractfile(name)
    assert file
    return file.read()


class Release(unittest.TestCase):
    @pytest.fixture(autouse=True)
    def use_programs(self, small_programs: pathlib.Path) -> None:
        self.programs = small_programs

    def setUp(self):
        temporary = tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        self.folder = pathlib.Path(temporary.name)

    def make(self, name, mask):
        """Everything but the images."""
        out = self.folder / name
        out.mkdir()
        old = os.umask(mask)
        try:
            with unittest.mock.patch.dict(os.environ, STARLING_BIN=str(self.programs)):
                release.programs(out, "amd64", "1.2.3", EPOCH)
                debian.build(out, "amd64", "1.2.3", "A <a@example.org>", EPOCH)
                release.chart(out, "1.2.3", "registry.example.org", EPOCH)
                release.resource_definitions(out, "1.2.3")
                signing.sign(out, signing.TEST_KEY, "1.2.3")
        finally:
            os.umask(old)
        return out

    def test_two_runs_give_the_same_bytes(self):
        first, second = self.make("first", 0o022), self.make("second", 0o077)
        self.assertEqual((first / "SHA256SUMS").read_text(), (second / "SHA256SUMS").read_text())
        self.assertEqual((first / "SHA256SUMS.sig").read_bytes(), (second / "SHA256SUMS.sig").read_bytes())
        subprocess.run(["sha256sum", "--check", "--quiet", "SHA256SUMS"], cwd=first, check=True)
        verify = ["openssl", "pkeyutl", "-verify", "-pubin", "-inkey", "release.pub", "-rawin", "-in", "SHA256SUMS",
                  "-sigfile", "SHA256SUMS.sig"]
        subprocess.run(verify, cwd=first, check=True, capture_output=True)
        with open(first / "SHA256SUMS", "a") as sums:
            sums.write("\n")
        self.assertNotEqual(subprocess.run(verify, cwd=first, capture_output=True).returncode, 0)

    def test_the_archive_and_the_package_carry_the_licenses_of_what_is_linked(self) -> None:
        out = self.make("out", 0o022)
        with tarfile.open(out / "starling-1.2.3-linux-amd64.tar.gz") as tar:
            text = content(tar, f"starling-1.2.3-linux-amd64/{notices.NAME}").decode()
        for package in ("libc6-dev", "liblz4-dev", "libsodium-dev", "libssl-dev"):
            self.assertIn(distribution.copyright_of(package).strip(), text)
        self.assertIn(notices.GLIBC, text)
        self.assertIn((notices.COMMON / "LGPL-2.1").read_text().strip(), text)
        files = subprocess.check_output(["dpkg-deb", "--fsys-tarfile", out / "starling_1.2.3_amd64.deb"])
        with tarfile.open(fileobj=io.BytesIO(files)) as tar:
            self.assertEqual(content(tar, "./usr/share/doc/starling/copyright"), (ROOT / "LICENSE").read_bytes())
            self.assertIn(b"### TunnelDown", content(tar, "./usr/share/doc/starling/docs/reference/doctor.md"))
            text = content(tar, f"./usr/share/doc/starling/{notices.NAME}").decode()
        self.assertIn("Runtime Library Exception", text)
        self.assertNotIn(notices.GLIBC, text, "the package's program loads the C library")

    def test_an_index_leads_to_the_image_of_each_architecture(self):
        archives = {name: self.folder / f"{name}.tar" for name in ("arm64", "amd64")}
        digests = {name: image(path, name) for name, path in archives.items()}
        image_index.join(list(archives.values()), self.folder / "joined.tar", EPOCH)
        with tarfile.open(self.folder / "joined.tar") as tar:
            entry, = json.load(tar.extractfile("index.json"))["manifests"]
            index = tar.extractfile("blobs/" + entry["digest"].replace(":", "/")).read()
            self.assertEqual("sha256:" + hashlib.sha256(index).hexdigest(), entry["digest"])
            found = {item["platform"]["architecture"]: item["digest"] for item in json.loads(index)["manifests"]}
            self.assertEqual(found, digests)
            for digest in digests.values():
                tar.getmember("blobs/" + digest.replace(":", "/"))


def sources_in(program: pathlib.Path) -> set[str]:
    return {source.partition("=")[0] for component in linked.components([program]) for source in component.sources}


def test_static_libraries_are_found_in_each_program(small_programs: pathlib.Path) -> None:
    libraries = {"glibc", "lz4", "libsodium", "openssl"}
    assert sources_in(small_programs / "starling-static") >= libraries
    assert sources_in(small_programs / "starling-node") & libraries == {"glibc"}
    assert sources_in(small_programs / "starling") == set()


def test_a_stripped_program_is_refused(small_programs: pathlib.Path, tmp_path: pathlib.Path) -> None:
    subprocess.run(["strip", "-o", tmp_path / "starling", small_programs / "starling"], check=True)
    with pytest.raises(Failure, match="has no symbols"):
        linked.components([tmp_path / "starling"])


def test_the_bill_names_packages_as_scanners_look_them_up() -> None:
    busybox = distribution.component(
        "Package: busybox-static\nSource: busybox (1:1.35.0-4)\nVersion: 1:1.35.0-4+b1\nArchitecture: arm64\n"
        "Built-Using: glibc (= 2.36-9)\n", {"ID": "debian", "VERSION_ID": "12"})
    assert busybox.sources == ("busybox=1:1.35.0-4", "glibc=2.36-9")
    document = json.loads(bill.of_materials("1.2.3", "abc", "2026-01-01T00:00:00Z", "https://a.test", [], [busybox]))
    _, package, glibc, system = document["packages"]
    assert glibc["externalRefs"][0]["referenceLocator"] == "pkg:deb/debian/glibc@2.36-9?arch=source&distro=debian-12"
    assert package["externalRefs"][0]["referenceLocator"] == (
        "pkg:deb/debian/busybox-static@1%3A1.35.0-4%2Bb1?arch=arm64&distro=debian-12&upstream=busybox%401%3A1.35.0-4")
    assert package["sourceInfo"] == "built package from: busybox 1:1.35.0-4"
    assert (system["SPDXID"], system["name"], system["versionInfo"]) == (
        "SPDXRef-OperatingSystem-debian-12", "debian", "12")


@pytest.mark.parametrize(("number", "package", "first", "after"), [
    ("0x10300", "libipsec-mb1", "1.3", "1.3.1"), ("0x20001", "libipsec-mb2", "2.0.1", "2.0.2")])
def test_the_header_says_which_libipsec_mb_is_wanted(
    tmp_path: pathlib.Path, number: str, package: str, first: str, after: str,
) -> None:
    header = tmp_path / "intel-ipsec-mb.h"
    assert (ipsec_mb.packages(header), ipsec_mb.recommends(header)) == ([], "")
    header.write_text(f"#define IMB_VERSION_NUM {number}\n")
    assert ipsec_mb.packages(header) == [package]
    assert ipsec_mb.recommends(header) == f"Recommends: {package} (>= {first}), {package} (<< {after})\n"


def test_the_sources_of_packages_are_those_of_the_version_in_the_release(tmp_path: pathlib.Path) -> None:
    index = ""
    for number in ("1", "2"):
        text = f"Source: glibc\nVersion: {number}\n".encode()
        (tmp_path / f"glibc_{number}.dsc").write_bytes(text)
        index += (f"Package: glibc\nBinary: libc6\nVersion: {number}\nDirectory: .\nChecksums-Sha256:\n"
                  f" {hashlib.sha256(text).hexdigest()} {len(text)} glibc_{number}.dsc\n\n")
    (tmp_path / "Sources").write_text(index)
    mirror, target = [f"deb-src [trusted=yes] copy:{tmp_path} ./"], tmp_path / "sources.tar"
    sources.of_packages(target, [Component("libc6", "1", sources=("glibc=1",))], mirror, EPOCH)
    with tarfile.open(target) as tar:
        assert tar.getnames() == ["sources", "sources/glibc_1.dsc"]
        assert content(tar, "sources/glibc_1.dsc") == (tmp_path / "glibc_1.dsc").read_bytes()
    with pytest.raises(Failure, match="upgrade this machine"):
        sources.of_packages(target, [Component("libc6", "0", sources=("glibc=0",))], mirror, EPOCH)


class Clone:
    """A tagged repository with a maintainer's settings and key, and the parts of two architectures."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.root, self.out, self.key = folder / "clone", folder / "out", folder / "key"
        self.tag = f"v{version.current()}"
        for path in [version.SOURCE, *version.COPIES, ROOT / "deploy/release", *ROOT.glob("deploy/artifacts/*.py")]:
            (self.root / path.relative_to(ROOT)).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, self.root / path.relative_to(ROOT))
        self.key.write_bytes(new_key())
        self.public_key = signing.public_key(self.key.read_bytes())
        (self.root / "deploy/release.ini").write_text(
            "[release]\nmaintainer = A <a@a.test>\nregistry = r.test\ndownload = https://a.test\nkey =\n"
            f"public_key = {self.public_key}\n")
        self.git("init")
        self.commit()
        self.parts = [folder / "amd64", folder / "arm64"]
        for part in self.parts:
            part.mkdir()
            for name in release.IMAGES:
                image(part / f"{name}.tar", part.name)
            (part / f"{part.name}.spdx.json").write_text(json.dumps({"comment": f"commit {self.head}"}))
            (part / f"{part.name}-sources.tar").write_text(part.name)
            (part / "Package.resolved").write_text("{}")

    def git(self, *words: str) -> str:
        command = ["git", "-c", "user.name=A", "-c", "user.email=a@a.test", *words]
        return subprocess.run(command, cwd=self.root, capture_output=True, text=True, check=True).stdout.strip()

    def commit(self, is_tagged: bool = True) -> None:
        self.git("add", ".")
        self.git("commit", "--allow-empty", "--no-gpg-sign", "-m", "change")
        self.head = self.git("rev-parse", "HEAD")
        if is_tagged:
            self.git("tag", "--force", "--no-sign", self.tag)

    def replace(self, name: str, old: str, new: str) -> None:
        (self.root / name).write_text((self.root / name).read_text().replace(old, new))
        self.commit()

    def join(self, *words: str, has_key: bool = True) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self.root / "deploy/release", "--join", *self.parts, "--out", self.out, *words], capture_output=True,
            text=True, env=os.environ | {"STARLING_RELEASE_KEY": str(self.key) if has_key else ""})

    def refusal(self, tag: str | None = None, has_key: bool = True) -> str:
        done = self.join("--tag", self.tag if tag is None else tag, has_key=has_key)
        assert done.returncode == 1 and "Traceback" not in done.stderr, done.stderr
        assert not (self.out / signing.SUMS).exists()
        return done.stderr

    def verify(self) -> subprocess.CompletedProcess[str]:
        """As docs/internals/releasing.md tells users."""
        return subprocess.run(
            ["sh", "-c", 'minisign -Vm SHA256SUMS -P "$0" && sha256sum -c SHA256SUMS', self.public_key],
            cwd=self.out, capture_output=True, text=True)


def new_key(algorithm: str = "ed25519") -> bytes:
    return subprocess.check_output(["openssl", "genpkey", "-algorithm", algorithm])


@pytest.fixture
def clone(tmp_path: pathlib.Path) -> Clone:
    needs.programs("git", "minisign", "openssl")
    return Clone(tmp_path)


def test_a_tags_release_is_verified_with_the_published_key(clone: Clone) -> None:
    done = clone.join("--tag", clone.tag)
    assert (done.returncode, done.stderr) == (0, "")
    verified = clone.verify()
    assert verified.returncode == 0, verified.stderr
    for line in (f"Trusted comment: starling {version.current()}", "Package.resolved: OK", "images.txt: OK"):
        assert line in verified.stdout.splitlines()
    with tarfile.open(clone.out / "starling-node.tar") as tar:
        digest = json.loads(content(tar, "index.json"))["manifests"][0]["digest"]
    assert f"r.test/starling-node@{digest}" in (clone.out / "images.txt").read_text().split()
    with open(clone.out / signing.SUMS, "a") as sums:
        sums.write("\n")
    assert clone.verify().returncode != 0


def test_a_release_without_tag_and_key_warns_and_does_not_pass_for_a_real_one(clone: Clone) -> None:
    done = clone.join(has_key=False)
    assert done.returncode == 0 and "signed with the key for tests" in done.stderr
    assert clone.verify().returncode != 0


def test_a_tag_is_signed_with_the_published_key_alone(clone: Clone) -> None:
    assert "a tag needs the signing key" in clone.refusal(has_key=False)
    test_key = b"-----BEGIN PRIVATE KEY-----\n%s\n-----END PRIVATE KEY-----\n" % base64.b64encode(signing.TEST_KEY)
    for key, reason in [
        (test_key, "the key for tests"), (b"", "not an Ed25519 key"), (new_key("ed448"), "not an Ed25519 key"),
        (new_key(), f"users trust {clone.public_key}"),
    ]:
        clone.key.write_bytes(key)
        assert reason in clone.refusal()
    clone.replace("deploy/release.ini", clone.public_key, "")
    assert re.search(r"commit `public_key = RW\S{54}`", clone.refusal())
    clone.key.unlink()
    assert "cannot be read" in clone.refusal()


def test_a_tag_has_to_be_this_version_and_this_commit(clone: Clone) -> None:
    for tag in ("v99.0.0", version.current(), ""):
        assert f"has the version {version.current()}" in clone.refusal(tag)
    clone.commit(is_tagged=False)
    assert f"but {clone.head} is checked out" in clone.refusal()
    clone.commit()
    assert f"is not one architecture of the commit {clone.head}" in clone.refusal()
    clone.replace("deploy/release.ini", "r.test", "registry.example.org")
    assert "still has examples: set registry" in clone.refusal()
    clone.replace("deploy/chart/Chart.yaml", version.current(), "99.0.0")
    assert "another version stands in Chart.yaml" in clone.refusal()


def test_parts_need_the_same_swift_packages_and_their_sources(clone: Clone) -> None:
    (clone.parts[1] / "Package.resolved").write_text("{ }")
    assert "Package.resolved differs" in clone.refusal()
    shutil.rmtree(clone.out)
    (clone.parts[1] / "arm64-sources.tar").unlink()
    assert "lacks the sources" in clone.refusal()
