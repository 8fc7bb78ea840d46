"""The images of the programs under test: what scanners read in them, and the licenses that they carry."""

import hashlib
import io
import json
import pathlib
import platform
import re
import subprocess
import tarfile

import pytest

from artifacts import distribution, image_layout, ipsec_mb, linked, notices, swift_packages
from lab import built_images, clusters, namespaces, needs

NAMES = ["starling", "starling-node"]
NOTICES = f"usr/share/doc/starling/{notices.NAME}"
Files = dict[str, bytes]


@pytest.fixture(scope="module", autouse=True)
def tools() -> None:
    needs.programs("clang", "swiftc", "nm", "zstd")
    needs.success("read licenses", "dpkg-query", "--status", "icu-devtools", "libyaml-0-2")


def files_of(archive: bytes) -> Files:
    """Contents by name; a link is empty."""
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return {
            member.name: file.read() if member.isfile() and (file := tar.extractfile(member)) else b""
            for member in tar if not member.isdir()}


def digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def unpack(path: pathlib.Path) -> Files:
    """Follows the digests as a container runtime does."""
    layout = files_of(path.read_bytes())
    blobs = {digest(content): content for name, content in layout.items() if name.startswith("blobs/")}
    manifest = json.loads(blobs[json.loads(layout["index.json"])["manifests"][0]["digest"]])
    layers = [subprocess.check_output(["zstd", "-d"], input=blobs[layer["digest"]]) for layer in manifest["layers"]]
    assert json.loads(blobs[manifest["config"]["digest"]])["rootfs"]["diff_ids"] == list(map(digest, layers))
    return {name: content for layer in layers for name, content in files_of(layer).items()}


@pytest.fixture(scope="module")
def images(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Files]:
    namespaces.require()
    needs.programs("mmdebstrap")
    needs.other_users()
    folder = tmp_path_factory.mktemp("download")
    needs.success("download packages", "env", f"--chdir={folder}", "apt-get", "-qq", "download", "netbase")
    return {name: unpack(built_images.archives() / f"{name}.tar") for name in NAMES}


def status(files: Files) -> dict[str, str]:
    """Versions by package."""
    texts = [content.decode() for name, content in files.items() if name.startswith("var/lib/dpkg/status.d/")]
    assert all("\nStatus: install ok installed\n" in text for text in texts)
    return {re.findall(r"(?m)^Package: (.+)", text)[0]: re.findall(r"(?m)^Version: (.+)", text)[0] for text in texts}


@pytest.mark.parametrize("name", NAMES)
def test_scanners_find_the_system(images: dict[str, Files], name: str) -> None:
    assert "etc/os-release" in images[name]
    codename = platform.freedesktop_os_release()["VERSION_CODENAME"]
    assert f"VERSION_CODENAME={codename}" in images[name]["usr/lib/os-release"].decode().split()
    assert images[name]["etc/debian_version"].strip()


def test_scanners_find_the_package_of_each_library_that_the_peer_loads(images: dict[str, Files]) -> None:
    listed = subprocess.check_output(["ldd", clusters.binaries() / "starling"], text=True)
    packages = {distribution.owner(pathlib.Path(path)).name for path in re.findall(r"=> (/\S+)", listed)}
    assert "libc6" in packages
    assert status(images["starling"]).keys() >= {*packages, "ca-certificates", *ipsec_mb.packages()}


def test_scanners_find_the_tools_of_nodes_and_not_what_was_taken_out(images: dict[str, Files]) -> None:
    packages = status(images["starling-node"]).keys()
    assert packages >= {"busybox-static", "dash", "iproute2", "libc6", "libmnl0", "nftables", "tar"}
    assert not packages & {"libkrb5-3", "mawk"}


def test_the_report_has_what_is_in_the_archives(images: dict[str, Files]) -> None:
    folder = built_images.archives()
    lines = [json.loads(line) for line in (folder / built_images.REPORT).read_text().splitlines()]
    for name, line in zip(NAMES, lines, strict=True):
        assert line["image"].startswith(f"{name}:") and pathlib.Path(line["file"]).samefile(folder / f"{name}.tar")
        assert {package["name"]: package["version"] for package in line["packages"]} == status(images[name])
        assert all("distro=" in package["purl"] for package in line["packages"])


@pytest.mark.parametrize("name", NAMES)
def test_each_package_has_its_license_and_the_texts_that_this_refers_to(images: dict[str, Files], name: str) -> None:
    files = images[name]
    assert "usr/share/doc/starling/copyright" in files
    for package in status(files):
        assert {f"usr/share/doc/{package}/copyright", f"usr/share/doc/{package}"} & files.keys(), package
    assert {f"usr/share/common-licenses/{text}" for text in ("GPL-2", "GPL-3", "LGPL-2.1")} <= files.keys()


def test_the_peers_image_has_the_license_and_the_notice_of_each_swift_package(images: dict[str, Files]) -> None:
    text = images["starling"][NOTICES].decode()
    paths = [path for pattern in ("*/LICENSE*", "*/NOTICE*") for path in swift_packages.CHECKOUTS.glob(pattern)]
    assert len(paths) > 30
    assert [path for path in paths if path.read_text().strip() not in text] == []
    # Of BoringSSL, zlib, llhttp, SHA-1, libyaml and ICU.
    for holder in ("OpenSSL Project", "Mark Adler", "Fedor Indutny", "WIDE Project", "Kirill Simonov", "Unicode, Inc"):
        assert holder in text


def test_the_image_of_nodes_has_what_the_license_of_glibc_asks_for(images: dict[str, Files]) -> None:
    text = images["starling-node"][NOTICES].decode()
    assert notices.GLIBC in text and "Source package: glibc=" in text
    assert (notices.COMMON / "LGPL-2.1").read_text().strip() in text


def test_the_c_libraries_inside_of_swift_packages_and_of_foundation_are_found() -> None:
    found = linked.components([clusters.binaries() / "starling"])
    copies = {component.comment.split()[2] for component in found if "#Sources/" in component.location}
    assert copies >= {"CCryptoBoringSSL", "CNIOBoringSSL", "CNIOLLHTTP", "CNIOSHA1", "CYaml"}
    # Only the compiler of Protobuf is built from this folder.
    assert "protobuf" not in copies
    versions = [(component.name, component.version) for component in found]
    assert [len(version) for name, version in versions if name == "boringssl"] == [40, 40]
    for name in ("icu", "llhttp", "swift"):
        assert re.match(r"\d+\.\d+", dict(versions)[name])


def test_fast_changes_only_the_compression(tmp_path: pathlib.Path) -> None:
    layer = tmp_path / "layer.tar"
    layer.write_bytes(b"".join(b"%d " % number ** 3 for number in range(9999)))
    manifests = []
    for fast in (False, True):
        layout = tmp_path / str(fast)
        image_layout.write(layout, [(layer, "one")], "amd64", {"User": "0"}, "2026-01-01T00:00:00Z", fast)
        blobs = {digest(path.read_bytes()): path.read_bytes() for path in layout.glob("blobs/sha256/*")}
        manifests.append(json.loads(blobs[json.loads((layout / "index.json").read_text())["manifests"][0]["digest"]]))
        packed = blobs[manifests[-1]["layers"][0]["digest"]]
        assert subprocess.check_output(["zstd", "-d"], input=packed) == layer.read_bytes()
    assert manifests[0]["config"] == manifests[1]["config"]
    assert manifests[0]["layers"] != manifests[1]["layers"]


def test_programs_of_nodes_have_the_c_library_and_no_swift_package() -> None:
    names = {component.name for component in linked.components([clusters.binaries() / "starling-cni"])}
    assert {name for name in names if not re.match(r"lib(gcc|stdc\+\+)-", name)} == {"libc6-dev", "swift"}
