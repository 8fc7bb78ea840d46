"""Where the output of commands goes: pipes, full disks, files that exist, editors."""

import fcntl
import os
import select
import shlex
import subprocess
import unittest

from lab import clusters, demo


class Output(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.lab = clusters.Lab(isolated=False)
        cls.addClassCleanup(cls.lab.close)
        cls.lab.init("output")
        cls.peer = cls.lab.cluster("one")
        cls.peer.start(cls.lab.cli("token", "create", "--cluster", "one").strip())
        cls.peer.wait_joined()
        cls.environment = {
            **os.environ, "STARLING_CONFIG": str(cls.lab.directory / "admin" / "config.yaml"),
            "STARLING_PASSPHRASE_FILE": str(cls.lab.passphrase)}

    def test_an_answer_that_is_cut_short_is_a_failure(self):
        command = [
            str(clusters.binaries() / "starling"), "get", "clusters", "-o", "yaml", "--peer",
            f"unix://{self.peer.socket}"]
        with open("/dev/full", "w") as full:
            done = subprocess.run(
                command, stdout=full, stderr=subprocess.PIPE, text=True, env=self.environment)
        self.assertEqual(done.returncode, 1)
        self.assertIn("No space left on device", done.stderr)

    def test_a_slow_reader_gets_all(self):
        command = [str(clusters.binaries() / "starling"), "completion", "zsh"]
        whole = subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout
        ours, theirs = os.pipe()
        fcntl.fcntl(theirs, fcntl.F_SETPIPE_SZ, 4096)
        os.set_blocking(theirs, False)
        process = subprocess.Popen(command, stdout=theirs)
        clusters.eventually(lambda: not select.select([], [theirs], [], 0)[1], 60, "the pipe is full")
        os.close(theirs)
        with open(ours, "rb") as reader:
            self.assertEqual(reader.read(), whole)
        self.assertEqual(process.wait(), 0)

    def test_no_token_is_made_for_a_file_that_exists(self):
        path = self.lab.directory / "taken"
        path.write_text("mine")
        before = self.peer.api("/v1/grants")
        done = self.peer.cli("token", "create", "--cluster", "two", "--out", path, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertEqual(self.peer.api("/v1/grants"), before)
        self.assertEqual(path.read_text(), "mine")

    def edit(self, script):
        """Edits the slice with a shell command on the file "$1": the result, and the texts that are left."""
        editor = self.lab.directory / "editor"
        editor.write_text(f"#!/bin/sh\n{script}\n")
        editor.chmod(0o700)
        texts = self.lab.directory / "texts"
        texts.mkdir(exist_ok=True)
        for path in texts.iterdir():
            path.unlink()
        done = subprocess.run(
            [str(clusters.binaries() / "starling"), "edit", "slice", "blue", "--yes", "--peer",
             f"unix://{self.peer.socket}"], capture_output=True, text=True,
            env={**self.environment, "VISUAL": "", "EDITOR": str(editor), "TMPDIR": str(texts)})
        return done, list(texts.iterdir())

    def test_an_edited_text_is_not_lost(self):
        blue = self.lab.directory / "blue.yaml"
        blue.write_text(demo.manifest(["one"]))
        self.peer.cli("apply", "-f", blue, "--yes")
        done, left = self.edit("true")
        self.assertEqual((done.returncode, left), (0, []), done.stderr)
        done, left = self.edit("sed -i s/shop/pay/ \"$1\"")
        self.assertEqual((done.returncode, left), (0, []), done.stderr)
        self.assertIn("pay", self.peer.cli("get", "slice", "blue", "-o", "yaml"))

        done, left = self.edit("echo 'wrong: [' >> \"$1\"")
        self.assertEqual((done.returncode, len(left)), (2, 1), done.stderr)
        self.assertIn(str(left[0]), done.stderr)
        self.assertIn("wrong: [", left[0].read_text())

        # Another admin is faster.
        starling = shlex.quote(str(clusters.binaries() / "starling"))
        done, left = self.edit(
            f"sed -i s/pay/bank/ \"$1\"\n{starling} apply -f {blue} --yes --peer unix://{self.peer.socket}")
        self.assertEqual((done.returncode, len(left)), (5, 1), done.stderr)
        self.assertIn("bank", left[0].read_text())


if __name__ == "__main__":
    unittest.main()
