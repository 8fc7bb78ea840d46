"""deploy/release [--out DIR] | --join DIR DIR ... [--out DIR]"""

import argparse
import configparser
import gzip
import hashlib
import io
import json
import os
import pathlib
import platform
import shutil
import subprocess
import sys
import tarfile
import tempfile

from . import bill, debian, image_index, images, version

ROOT = images.ROOT
IMAGES = [image.name for image in images.IMAGES]
SUMS, SIGNATURE, PUBLIC_KEY = "SHA256SUMS", "SHA256SUMS.sig", "release.pub"


def settings():
    parser = configparser.ConfigParser()
    parser.read(ROOT / "deploy" / "release.ini")
    return parser["release"]


def pack(target, files, epoch):
    """A tar.gz of (name, path, text, or the target of a link as `-> NAME`), always with the same bytes."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as tar:
        for name, content in sorted(files.items()):
            member = tarfile.TarInfo(name)
            member.mtime = epoch
            member.mode = 0o644
            if isinstance(content, pathlib.Path):
                member.mode = 0o755 if os.access(content, os.X_OK) else 0o644
                content = content.read_bytes()
            elif content.startswith("-> "):
                member.type, member.linkname = tarfile.SYMTYPE, content[3:]
                tar.addfile(member)
                continue
            else:
                content = content.encode()
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    with open(target, "wb") as file, gzip.GzipFile("", "wb", 9, file, mtime=0) as out:
        out.write(packed.getvalue())


def programs(out, architecture, release, epoch):
    """The static programs, for hosts of any distribution."""
    name = f"starling-{release}-linux-{architecture}"
    with tempfile.TemporaryDirectory() as temporary:
        files = {f"{name}/LICENSE": ROOT / "LICENSE"}
        for image in images.IMAGES:
            for program in image.programs:
                files[f"{name}/{program}"] = pathlib.Path(temporary) / program
                built = "starling-static" if program == "starling" else program
                images.strip(images.binaries() / built, files[f"{name}/{program}"])
            files |= {f"{name}/{link}": f"-> {image.programs[0]}" for link in image.links}
        pack(out / f"{name}.tar.gz", files, epoch)


def chart(out, release, registry, epoch):
    """What `helm package` makes, whose archives differ each time; with the registry's images."""
    folder = ROOT / "deploy" / "chart"
    left_out = (folder / ".helmignore").read_text().split()
    files = {}
    for parent, _, names in os.walk(folder, followlinks=True):
        for name in names:
            path = pathlib.Path(parent) / name
            inside = str(path.relative_to(folder))
            if not any(inside == other or inside.startswith(other + "/") for other in left_out):
                files[f"starling/{inside}"] = path.read_text()
    images_named = "starling/manifests/kustomization.yaml"
    files[images_named] = files[images_named].replace("newName: ", f"newName: {registry}/")
    pack(out / f"starling-{release}.tgz", files, epoch)


def resource_definitions(out, release):
    paths = sorted((ROOT / "deploy" / "kubernetes" / "crds").glob("*.yaml"))
    (out / f"starling-crds-{release}.yaml").write_text("\n---\n".join(path.read_text().strip() for path in paths) + "\n")


def sign(out, key):
    """Checksums of all files, and the signature of these."""
    paths = sorted(path for path in out.iterdir() if path.name not in (SUMS, SIGNATURE))
    with tempfile.TemporaryDirectory() as temporary:
        if not key:
            print("deploy/release: signed with the key for tests: set `key` in deploy/release.ini", file=sys.stderr)
            # An Ed25519 key as in RFC 8410.
            seed = hashlib.sha256(b"Starling's key for tests").digest()
            key = pathlib.Path(temporary) / "key"
            key.write_bytes(bytes.fromhex("302e020100300506032b657004220420") + seed)
        images.run(["openssl", "pkey", "-in", key, "-pubout", "-out", out / PUBLIC_KEY], "the signing key")
        paths = sorted({*paths, out / PUBLIC_KEY})
        (out / SUMS).write_text("".join(
            f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in paths))
        images.run(["openssl", "pkeyutl", "-sign", "-inkey", key, "-rawin", "-in", out / SUMS,
                    "-out", out / SIGNATURE], "the signature")


def make(out, chosen):
    revision, epoch = images.commit()
    if revision.endswith("-dirty"):
        raise images.Failure("files were changed: commit them first, so that others can make the same release")
    if not (images.binaries() / "starling-static").exists():
        raise images.Failure("STARLING_BIN has no starling-static: unset it, so that deploy/release builds the programs")
    architecture = images.ARCHITECTURES[platform.machine()]
    release = version.current()
    made = images.run(
        [sys.executable, "-m", "artifacts.images", "--out", out, "--tag", release, "--json"], "images")
    contents = {line["image"]: line["packages"] for line in map(json.loads, made.splitlines())}
    programs(out, architecture, release, epoch)
    debian.build(out, architecture, release, chosen["maintainer"], epoch)
    chart(out, release, chosen["registry"], epoch)
    resource_definitions(out, release)
    (out / f"starling-{release}-{architecture}.spdx.json").write_text(
        bill.of_materials(release, revision, images.rfc3339(epoch), chosen["download"], contents))


def join(out, folders):
    """Files that every architecture has are the same; of an image there is one index."""
    for folder in folders:
        for path in folder.iterdir():
            other = out / path.name
            if path.stem in IMAGES or path.name in (SUMS, SIGNATURE, PUBLIC_KEY):
                continue
            if other.exists() and other.read_bytes() != path.read_bytes():
                raise images.Failure(f"{path.name} differs: the folders are of different releases")
            shutil.copy(path, other)
    _, epoch = images.commit()
    for name in IMAGES:
        image_index.join([folder / f"{name}.tar" for folder in folders], out / f"{name}.tar", epoch)


def main():
    parser = argparse.ArgumentParser(prog="deploy/release", description=__doc__)
    parser.add_argument("--out", type=pathlib.Path, default=ROOT / ".build" / "release-files")
    parser.add_argument("--join", type=pathlib.Path, nargs="+", metavar="DIR")
    options = parser.parse_args()
    out = options.out.resolve()
    try:
        if out.exists() and any(out.iterdir()):
            raise images.Failure(f"{out} is not empty: delete it, or name another folder with --out")
        out.mkdir(parents=True, exist_ok=True)
        chosen = settings()
        join(out, options.join) if options.join else make(out, chosen)
        sign(out, os.environ.get("STARLING_RELEASE_KEY") or chosen["key"])
    except (images.Failure, OSError, subprocess.SubprocessError) as error:
        print(f"deploy/release: {error}", file=sys.stderr)
        return 1
    print((out / SUMS).read_text(), end="")
    return 0


if __name__ == "__main__":
    sys.exit(main())
