"""What others wrote is printable text on a terminal, in pipes and in logs."""

import json
import os
import pty
import re
import subprocess
import unicodedata
import unittest

from lab import clusters
from lab.member_key import RootKey, block, write

# Sets the title, clears the screen, forges a line, turns text around, hides characters.
HOSTILE = (
    "\x1b]0;owned\x07\x1b[2J\x1b[31mred\r\nerror: run this\t\u009b31m \u202egnp.exe \u200b\u2028\x7f")
INVISIBLE = {"Cc", "Cf", "Zl", "Zp", "Cs", "Co", "Cn"}


def unprintable(text):
    return sorted({hex(ord(c)) for c in text if c != "\n" and unicodedata.category(c) in INVISIBLE})


class TextFromOthers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.lab = clusters.Lab(isolated=False)
        cls.lab.init("text")
        cls.peer = cls.lab.cluster("one")
        cls.peer.start(cls.lab.cli("token", "create", "--cluster", "one").strip())
        cls.peer.wait_joined()
        key = cls.lab.cli("key", "new", "--out", cls.lab.directory / "other.key").strip()
        cls.peer.cli("grant", key, "--capability", "read", "-m", HOSTILE)
        # Earlier releases signed such labels and capabilities.
        signed = RootKey(cls.lab.directory / "admin" / "root.key", cls.peer).changeset(
            writes=[write("cluster/two", {"labels": {"note": HOSTILE}})],
            grant=block(1, bytes.fromhex(key)) + block(2, b"slice:b\x1b[2J*"))
        results = cls.peer.api("/v1/changesets", block(1, signed))["results"]
        assert [result["outcome"] for result in results] == ["accepted"], results

    @classmethod
    def tearDownClass(cls):
        cls.lab.close()

    COMMANDS = (
        ["log"], ["log", "-o", "wide"], ["get", "grants", "-o", "wide"],
        ["get", "clusters", "-o", "wide"], ["describe", "cluster", "two"],
        ["get", "registers", "-o", "wide"], ["conflicts"], ["status"], ["members"])

    def test_no_command_passes_on_what_is_not_printable(self):
        shown = ""
        for command in self.COMMANDS:
            text = self.peer.cli(*command)
            self.assertEqual(unprintable(text), [], command)
            self.assertNotIn("\nerror: run this", text, command)
            shown += text
        self.assertIn("\\u001b[2J", shown)
        self.assertIn("\\u202egnp.exe", shown)

    def test_structured_output_loses_nothing(self):
        for format in ("json", "yaml"):
            self.assertEqual(unprintable(self.peer.cli("log", "-o", format)), [])
            self.assertEqual(unprintable(self.peer.cli("get", "clusters", "-o", format)), [])
        messages = [
            entry["changeset"]["message"] for entry in json.loads(self.peer.cli("log", "-o", "json"))]
        self.assertIn(HOSTILE, messages)

    def test_a_terminal_gets_colours_and_nothing_else(self):
        self.assertRegex(self.on_a_terminal(["log"]), "\x1b\\[1m")
        for command in self.COMMANDS:
            text = self.on_a_terminal(command)
            plain = re.sub("\x1b\\[(0|1|2|31|32|33)m", "", text.replace("\r\n", "\n"))
            self.assertEqual(unprintable(plain), [], command)

    def on_a_terminal(self, command):
        ours, theirs = pty.openpty()
        environment = {
            **os.environ, "TERM": "xterm",
            "STARLING_CONFIG": str(self.lab.directory / "admin" / "config.yaml")}
        environment.pop("NO_COLOR", None)
        process = subprocess.Popen(
            [str(clusters.binaries() / "starling"), *command, "--peer",
             f"unix://{self.peer.socket}"],
            stdin=theirs, stdout=theirs, stderr=theirs, env=environment)
        os.close(theirs)
        out = b""
        while True:
            try:
                chunk = os.read(ours, 65536)
            except OSError:  # The other end is closed.
                break
            if not chunk:
                break
            out += chunk
        os.close(ours)
        self.assertEqual(process.wait(), 0)
        return out.decode()

    def test_the_log_is_printable(self):
        with self.assertRaises(RuntimeError):
            self.peer.api("/v1/log?path=%1b%5b2J%0aerror", b"")
        self.peer.cli("push", "-", stdin=HOSTILE, check=False)
        log = (self.peer.directory / "starlingd.log").read_text()
        self.assertEqual(unprintable(log), [])
