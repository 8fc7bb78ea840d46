"""One image for several architectures, of the archives that `deploy/images` made on each."""

import hashlib
import io
import json
import tarfile

INDEX = "application/vnd.oci.image.index.v1+json"


def join(archives, target, epoch):
    """Writes an OCI layout whose only entry is an index (OCI image-spec, image-index.md), and gives its digest."""
    files, manifests, names = {}, [], set()
    for archive in archives:
        with tarfile.open(archive) as tar:
            content = {
                member.name.removeprefix("./"): tar.extractfile(member).read()
                for member in tar.getmembers() if member.isfile()}
        # Of `docker save`, which has no images for several architectures.
        del content["manifest.json"]
        entry, = json.loads(content.pop("index.json"))["manifests"]
        manifest = json.loads(content["blobs/" + entry["digest"].replace(":", "/")])
        config = json.loads(content["blobs/" + manifest["config"]["digest"].replace(":", "/")])
        names.add(json.dumps(entry.pop("annotations"), sort_keys=True))
        entry["platform"] = {"architecture": config["architecture"], "os": config["os"]}
        manifests.append(entry)
        files |= content
    annotations, = names
    manifests.sort(key=lambda entry: entry["platform"]["architecture"])
    index = json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests}, sort_keys=True).encode()
    digest = hashlib.sha256(index).hexdigest()
    files[f"blobs/sha256/{digest}"] = index
    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": [{
        "mediaType": INDEX, "digest": f"sha256:{digest}", "size": len(index),
        "annotations": json.loads(annotations)}]}, sort_keys=True).encode()
    with tarfile.open(target, "w", format=tarfile.USTAR_FORMAT) as tar:
        for name, content in sorted(files.items()):
            member = tarfile.TarInfo(name)
            member.size, member.mtime = len(content), epoch
            tar.addfile(member, io.BytesIO(content))
    return f"sha256:{digest}"
