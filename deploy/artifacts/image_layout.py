"""Writes one image as an OCI layout (OCI image-spec: image-layout.md, manifest.md and config.md)."""

import hashlib
import json
import pathlib
import subprocess
from collections.abc import Mapping, Sequence

TYPE = "application/vnd.oci.image."
# Layers are a quarter smaller with zstd than with gzip. containerd reads it since 1.5.
SMALL = ["-17", "--long=25"]
FAST = ["-1"]


def store(layout: pathlib.Path, kind: str, content: bytes) -> dict[str, object]:
    """Adds a blob, and gives its descriptor."""
    digest = hashlib.sha256(content).hexdigest()
    (layout / "blobs/sha256" / digest).write_bytes(content)
    return {"mediaType": TYPE + kind, "digest": f"sha256:{digest}", "size": len(content)}


def encoded(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()


def write(
    layout: pathlib.Path, layers: Sequence[tuple[pathlib.Path, str]], architecture: str,
    settings: Mapping[str, object], created: str, fast: bool,
) -> None:
    """`layers`: each as a tar file, with its line of the history. `fast` changes only how they are compressed."""
    (layout / "blobs/sha256").mkdir(parents=True)
    blobs, contents = [], []
    for archive, _ in layers:
        content = archive.read_bytes()
        contents.append(f"sha256:{hashlib.sha256(content).hexdigest()}")
        packed = subprocess.run(["zstd", *(FAST if fast else SMALL)], input=content, stdout=subprocess.PIPE, check=True)
        blobs.append(store(layout, "layer.v1.tar+zstd", packed.stdout))
    config = store(layout, "config.v1+json", encoded({
        "created": created, "architecture": architecture, "os": "linux", "config": settings,
        "rootfs": {"type": "layers", "diff_ids": contents},
        "history": [{"created": created, "created_by": what} for _, what in layers]}))
    manifest = store(layout, "manifest.v1+json", encoded({
        "schemaVersion": 2, "mediaType": TYPE + "manifest.v1+json", "config": config, "layers": blobs}))
    (layout / "index.json").write_bytes(encoded({"schemaVersion": 2, "manifests": [manifest]}))
    (layout / "oci-layout").write_bytes(encoded({"imageLayoutVersion": "1.0.0"}))
