"""The planted bugs still fit the source. `starling-sim mutants` runs them, outside of CI."""

import json
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

FOLDER = pathlib.Path(__file__).resolve().parents[2] / "Simulations" / "Mutants"


class Mutants(unittest.TestCase):
    def test_every_mutant_finds_its_text(self):
        with tempfile.TemporaryDirectory() as work:
            plant = f"import pathlib, run; run.plant(pathlib.Path({work!r}))"
            done = subprocess.run([sys.executable, "-Bc", plant], cwd=FOLDER, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    def test_the_copy_has_every_module_that_it_imports(self):
        with tempfile.TemporaryDirectory() as work:
            plant = f"import pathlib, run; run.plant(pathlib.Path({work!r}))"
            subprocess.run([sys.executable, "-Bc", plant], cwd=FOLDER, check=True)
            text = "".join(path.read_text() for path in pathlib.Path(work).glob("*/**/*.swift"))
            declared = re.findall(r'name: "(\w+)"', pathlib.Path(work, "Package.swift").read_text())
        imported = set(re.findall(r"\bimport (\w+)$", text, re.M))
        self.assertEqual(imported - {*declared}, {"Darwin", "Dispatch", "Glibc", "Synchronization"})

    def test_the_parts_have_every_mutant_once_and_each_the_control(self):
        show = "import run; print([len(run.MUTANTS), *(run.part(f'{index}/3') for index in (1, 2, 3))])"
        count, *parts = json.loads(subprocess.check_output([sys.executable, "-Bc", show], cwd=FOLDER))
        self.assertEqual(sorted(number for part in parts for number in part), [0, 0, 0, *range(1, count + 1)])

    def test_a_part_that_does_not_exist_is_refused(self):
        for part in ("0/3", "4/3", "3", "a/b"):
            done = subprocess.run([sys.executable, "-B", FOLDER / "run.py", "--part", part], capture_output=True, text=True)
            self.assertEqual(done.returncode, 2)
            self.assertIn("is not I/N", done.stderr)
