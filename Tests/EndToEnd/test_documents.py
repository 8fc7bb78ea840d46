"""Documents say what the programs say."""

import pathlib
import re
import unittest

import yaml

from artifacts import version
from lab import clusters, events, fields, findings, limits, metrics, reference

ROOT = pathlib.Path(__file__).resolve().parents[2]
REPOSITORY_PATH = r"(?<![\w./-])(?:deploy|docs|Sources|Tests|Simulations)(?:/[\w.+-]*\w)+"

# The pages that the messages and alerts of released commits name.
PRINTED = """
    doctor footprint gateway-path kubernetes names spread how-to/replace-a-cluster how-to/slices-with-kubectl
    how-to/upgrade guides/front-door guides/gateway-path guides/helm guides/ordinary-names guides/replace-a-cluster
    guides/resolvers guides/slices-with-kubectl guides/upgrade reference/doctor reference/events reference/footprint
    reference/kubernetes reference/spread"""


def pages():
    return [*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md"), ROOT / "Simulations/README.md"]


def swift_files():
    return [*(ROOT / "Sources").rglob("*.swift"), *(ROOT / "Simulations").rglob("*.swift")]


def anchors(text):
    """Of the headings, as GitHub makes them."""
    text = re.sub(r"^ *```.*?^ *```", "", text, flags=re.M | re.S)
    return {
        re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
        for heading in re.findall(r"^#+ (.*)$", text, re.M)}


def commands(text):
    """The words of each command of ours in shell blocks and in code."""
    blocks = re.findall(r"^ *```(?:ba)?sh\n(.*?)^ *```", text, re.M | re.S)
    lines = "\n".join(blocks).replace("\\\n", " ").splitlines()
    lines += re.findall(r"`([^`\n]+)`", re.sub(r"^ *```.*?^ *```", "", text, flags=re.M | re.S))
    for line in lines:
        for part in re.split(r"\$\(|[|;)]|&&|(?<!\S)#", line):
            found = re.match(r"(?:\s|until |ssh (?:-t )?\S+ |ip netns exec \S+ )*(starling(?:d|-gateway)?) +(.*)", part)
            if found:
                words = re.sub(r"'[^']*'|\"[^\"]*\"", "TEXT", found[2]).split()
                if words and re.match(r"[a-z-]", words[0]):
                    yield [found[1], *words]


class Documents(unittest.TestCase):
    def test_the_command_reference_is_current(self):
        self.assertEqual(
            reference.PATH.read_text(), reference.current(),
            "run: cd Tests && python3 -m lab.reference")

    def test_the_configuration_reference_is_current(self):
        self.assertEqual(
            reference.CONFIGURATION.read_text(), reference.configuration(),
            "run: cd Tests && python3 -m lab.reference")

    def test_the_manifest_reference_is_current(self):
        self.assertEqual(fields.PATH.read_text(), fields.page(), "run: cd Tests && python3 -m lab.reference")
        for field, (_, meaning) in fields.written().items():
            self.assertTrue(meaning, f"describe {field} in docs/reference/slices.md")

    def test_the_documented_defaults_change_no_slice(self):
        required = {"cidr": "10.11.0.0/16", "members[].cluster": "a", "isolation.ports[].port": 80,
                    "traffic.primaries[].service": "shop/db", "traffic.primaries[].cluster": "a"}
        defaults = {
            field: yaml.safe_load(default.strip("`")) for field, (default, _) in fields.written().items()
            if default.startswith("`") and field != "isolation.ports"}
        self.assertGreater(len(defaults), 20)
        lab = clusters.Lab(isolated=False)
        self.addCleanup(lab.close)
        lab.cli("init", "--name", "fields", "--no-passphrase")
        peer = lab.cluster("a")
        peer.start(lab.cli("token", "create", "--cluster", "a").strip())
        peer.wait_joined()
        peer.cli("apply", "-f", "-", "--yes", stdin=fields.manifest(required))
        peer.cli("diff", "-f", "-", stdin=fields.manifest(required | defaults))

    def test_links_lead_somewhere(self):
        for page in pages():
            for target, anchor in re.findall(r"\]\(([^)#:]*)(?:#([^)]*))?\)", page.read_text()):
                with self.subTest(page=page.name, target=target, anchor=anchor):
                    file = page.parent / target if target else page
                    self.assertTrue(file.exists())
                    if anchor:
                        self.assertIn(anchor, anchors(file.read_text()))

    def test_every_page_is_in_the_table(self):
        table = (ROOT / "docs/README.md").read_text()
        for page in pages():
            if page.read_text().startswith("This page has moved"):
                continue
            name = str(page.relative_to(ROOT))
            link = name.removeprefix("docs/") if name.startswith("docs/") else f"../{name}"
            with self.subTest(page=name):
                self.assertTrue(name in ("README.md", "docs/README.md") or f"({link})" in table)

    def test_paths_in_pages_exist(self):
        """Except public keys, which a maintainer creates."""
        for page in pages():
            for path in re.findall(REPOSITORY_PATH, page.read_text()):
                with self.subTest(page=page.name, path=path):
                    self.assertTrue(path.endswith(".pub") or (ROOT / path).exists())

    def test_swift_files_in_pages_exist(self):
        """A page can leave out the first folders of a path."""
        files = [str(path) for path in (ROOT / "Package.swift", *swift_files())]
        for page in pages():
            for name in re.findall(r"`([\w/+-]+\.swift)`", page.read_text()):
                with self.subTest(page=page.name, name=name):
                    self.assertTrue(any(file.endswith("/" + name) for file in files))

    def test_sources_and_manifests_cite_pages_that_exist(self):
        for source in (*swift_files(), *(ROOT / "deploy").rglob("*.yaml")):
            for path, anchor in re.findall(r"([\w./-]+\.md)\b(?:#([\w-]+))?", source.read_text()):
                with self.subTest(source=source.name, path=path, anchor=anchor):
                    self.assertTrue((ROOT / path).exists())
                    if anchor:
                        self.assertIn(anchor, anchors((ROOT / path).read_text()))

    def test_only_the_upgrade_page_describes_earlier_releases(self):
        for page in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md")):
            if page.name not in ("upgrade.md", "upgrade-notes.md", "releasing.md", "cli.md"):
                with self.subTest(page=page.name):
                    self.assertEqual(re.findall(r".*\b(?:[Rr]elease \d+\.\d|0\.1\.0\b).*", page.read_text()), [])

    def test_every_command_exists_with_its_flags(self):
        trees = {name: reference.help_of(name)["command"] for name in ("starling", "starlingd", "starling-gateway")}
        seen = 0
        for page in pages():
            for words in commands(page.read_text()):
                seen += 1
                with self.subTest(page=page.name, command=" ".join(words)):
                    command = trees[words[0]]
                    rest = words[1:]
                    while rest:
                        inner = [sub for sub in command.get("subcommands", []) if sub["commandName"] == rest[0]]
                        if not inner:
                            break
                        command = inner[0]
                        rest = rest[1:]
                    if command.get("subcommands") and rest:
                        self.assertTrue(rest[0].startswith("-"), f"{rest[0]} is not a subcommand")
                    known = {
                        ("-" if name["kind"] == "short" else "--") + name["name"]
                        for argument in command["arguments"] for name in argument.get("names", [])}
                    used = {word.split("=")[0] for word in words if re.match(r"--?[a-z]", word)}
                    self.assertLessEqual(used, known)
        self.assertGreater(seen, 80)

    def test_the_pages_that_are_generated_from_sources_are_current(self):
        for generated in (events, findings, limits, metrics):
            self.assertEqual(generated.PATH.read_text(), generated.page(), "run: cd Tests && python3 -m lab.reference")

    def test_the_pages_that_released_binaries_name_exist(self):
        for path in PRINTED.split():
            self.assertTrue((ROOT / "docs" / f"{path}.md").exists(), path)

    def test_guides_do_not_link_to_internals(self):
        """Except to the page that says how to get a release."""
        for page in (*(ROOT / "docs/start").glob("*.md"), *(ROOT / "docs/guides").glob("*.md")):
            self.assertEqual(re.findall(r"internals/(?!releasing)\S+", page.read_text()), [], page.name)

    def test_every_reason_is_described(self):
        """Also one that is not declared in an enum of the page."""
        described = (ROOT / "docs" / "reference/events.md").read_text()
        found = set()
        for folder in ("kubernetes/Operator", "slices/Slices/View", "programs/Daemon/Kubernetes"):
            for source in (ROOT / "Sources" / folder).rglob("*.swift"):
                text = source.read_text()
                found |= set(re.findall(r'(?:reason: |statement\(|invalid\()"([A-Z]\w+)"', text))
                for enum in re.findall(r"enum \w*Reason: .*?\n *}", text, re.S):
                    found |= set(re.findall(r'"([A-Z]\w+)"', enum))
        self.assertGreater(len(found), 30)
        for reason in sorted(found):
            with self.subTest(reason=reason):
                self.assertIn(f"`{reason}`", described)

    def test_every_promise_names_tests_that_exist(self):
        rows = re.findall(r"^\| (?!promise|---)(.+?) \| (.+) \|$", self.promises(), re.M)
        self.assertGreater(len(rows), 15)
        tests = {path.stem: path.read_text() for path in (ROOT / "Tests").rglob("*Tests.swift")}
        tests |= {path.stem: path.read_text() for path in (ROOT / "Tests").rglob("test_*.py")}
        for promise, cell in rows:
            names = re.findall(r"`(\w+)\.(\w+)`", cell)
            self.assertTrue(names, promise)
            for file, name in names:
                with self.subTest(file=file, test=name):
                    self.assertRegex(tests.get(file, ""), rf"(func|def) {name}\(")

    def promises(self):
        return (ROOT / "docs/internals/promises.md").read_text()

    def test_manifests_name_this_version(self):
        self.assertEqual(list(version.outdated()), [], "run: cd deploy && python3 -m artifacts.version")

    def test_one_command_applies_every_manifest(self):
        folder = ROOT / "deploy" / "kubernetes"
        resources = re.findall(r"^  - (\S+\.yaml)$", (folder / "kustomization.yaml").read_text(), re.M)
        manifests = {str(path.relative_to(folder)) for path in folder.rglob("*.yaml")}
        self.assertEqual(set(resources), manifests - {"kustomization.yaml"})


if __name__ == "__main__":
    unittest.main()
