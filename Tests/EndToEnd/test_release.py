"""What `deploy/release` makes of programs that are there."""

import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import tempfile
import unittest
import unittest.mock

from artifacts import debian, image_index, release

EPOCH = 1_700_000_000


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


class Release(unittest.TestCase):
    def setUp(self):
        temporary = tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        self.folder = pathlib.Path(temporary.name)
        self.programs = self.folder / "programs"
        self.programs.mkdir()
        for name in ("starling", "starling-static", "starling-node", "starling-cni"):
            shutil.copy("/bin/true", self.programs / name)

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
                release.sign(out, "")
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


if __name__ == "__main__":
    unittest.main()
