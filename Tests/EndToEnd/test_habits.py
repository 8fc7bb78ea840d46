"""The habits of kubectl's users."""

import subprocess

import pytest

from lab import clusters, demo, fleet, needs

pytestmark = pytest.mark.full

GREEN = demo.manifest("ab").replace("blue", "green").replace("10.11.", "10.12.").replace("shop", "pay")


class Habits(fleet.FleetCase):
    def test_lists_and_manifests(self):
        needs.programs("script")
        self.form()
        folder = self.lab.directory / "slices"
        folder.mkdir()
        for name, text in [("blue.yaml", demo.manifest("abc")), ("green.yml", GREEN), ("README.md", "no manifest")]:
            (folder / name).write_text(text)
        self.a.cli("apply", "-f", folder)
        self.a.cli("diff", "-f", "-", stdin=self.a.cli("get", "slices", "-o", "yaml"))
        for words, expected in [
                ("slices -o name", "slice/blue\nslice/green\n"), ("svc -n shop -o name", "service/shop/web\n"),
                ("svc -n pay -o name", ""), ("service/shop/web -A -o jsonpath={[0].ports[-1].port}", "8080"),
                ("slice/blue -o jsonpath={.spec.cidr}", "10.11.0.0/16"),
                ("members -o jsonpath={[?(@.isSelf!=true)].cluster}", "b c")]:
            self.assertEqual(self.a.cli("get", *words.split()), expected)
        self.assertEqual(self.a.cli("get", "clusters", "-o", 'jsonpath={range .items[*]}{.name}{"\\n"}{end}'), "a\nb\nc\n")
        self.assertEqual(self.a.cli("get", "clusters", "-o", "jsonpath={.a[", check=False).returncode, 2)
        narrow = self.shell(self.lab.wan, "script -qc 'stty cols 60; starling get services' /dev/null </dev/null").stdout
        self.assertIn("web", narrow)
        self.assertLessEqual(max(map(len, narrow.splitlines())), 60)

        path = self.lab.directory / "watched"
        with path.open("w") as out:
            self.lab.processes.append(
                subprocess.Popen("starling get slices -w -o name".split(), env=self.environment, stdout=out))
        clusters.eventually(path.read_text, 20, "the first list", 0.1)
        self.a.cli("delete", "slice/green", "--force", "--yes")
        clusters.eventually(lambda: path.read_text().split() == ["slice/blue", "slice/green", "slice/blue"], 20, "-w", 0.1)

        for line, expected in [("drain", "a b c"), ("describe slice", "blue"), ("explain", "web.shop.svc.clusterset.local")]:
            script = (
                f"source <(starling completion bash); COMP_WORDS=(starling {line} ''); COMP_CWORD={len(line.split()) + 1};"
                f"COMP_LINE='starling {line} '; COMP_POINT=${{#COMP_LINE}}; _starling starling '' {line.split()[-1]};"
                "echo ${COMPREPLY[*]}")
            done = subprocess.run(["bash", "-c", script], env=self.environment, capture_output=True, text=True)
            self.assertEqual(done.stdout.strip(), expected, done.stderr)

    def test_what_ends_traffic_needs_yes(self):
        self.form()
        for words in ("drain b", "slice leave blue b", "slice join blue b --namespace pay", "delete slice/blue --force"):
            done = self.a.cli(*words.split(), check=False)
            self.assertEqual((done.returncode, "--yes" in done.stderr), (2, True), words)
        self.a.cli(*"slice join blue b --namespace shop --namespace pay".split())
        self.assertTrue(self.fetch(timeout=10))

    @pytest.mark.slow
    def test_keys_have_names(self):
        self.form()

        def grant(file):
            path = self.lab.directory / file
            self.lab.cli("key", "new", "--out", path)
            key = self.lab.cli("key", "show", path, "-o", "jsonpath={.key}")
            self.a.cli("grant", key, "--name", "ana", "--capability", "slice:*")
            return path, key
        path, key = grant("ana.key")
        self.a.cli("apply", "-f", "-", "--key", path, stdin=GREEN)
        authors = {line.split()[2] for line in self.a.cli("log", "--limit", "100").splitlines()[1:]}
        self.assertLessEqual({"ana", "root", "cluster/b"}, authors)
        self.assertIn(key[:8], self.a.cli("describe", "grant", "ana"))
        grant("impostor.key")
        self.assertIn(f"ana ({key[:6]}", self.a.cli("log"))
        self.assertEqual(self.a.cli("revoke", "ana", "--keep", "all", "--yes", check=False).returncode, 2)
