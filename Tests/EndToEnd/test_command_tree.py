"""The commands that the help shows, and the hidden spellings."""

import json
import re

import pytest

from lab import reference
from lab.surface_programs import commands, run

# They read, or write only a file on this machine.
WITHOUT_PREVIEW = (
    "status|get|describe|flows|dashboard|log|doctor|explain|verify|diff|completion|version|debug .*|slice import .*"
    "|cluster backup|trust (init|sign|cosign|key .*|context .*)")


@pytest.fixture(scope="module")
def root():
    return reference.help_of("starling")["command"]


def test_the_help_fits_one_screen_and_names_its_topics(root):
    text = run("starling", "--help").stdout
    assert text == run("starling").stdout == run("starling", "help").stdout
    assert len(text.splitlines()) <= 50 and max(map(len, text.splitlines())) <= 80
    shown = {one["commandName"] for one in root["subcommands"] if one.get("shouldDisplay", True)} - {"help"}
    assert set(re.findall(r"^  ([a-z]+)  ", text, re.M)) == shown
    topics = {name: run("starling", "help", name).stdout for name in text.split()[-1].split("|")}
    assert len({text, *topics.values()}) == 5 and "7  doctor" in topics["exit-status"]


def test_each_hidden_command_has_a_visible_place_with_the_same_flags(root):
    places = dict(re.findall(r"^  (\S+) +starling (.*)", run("starling", "help", "aliases").stdout, re.M))
    top = {one["commandName"]: one for one in root["subcommands"]}
    assert {name for name, one in top.items() if not one.get("shouldDisplay", True)} == {*places, "standby-dns"}
    for name, place in places.items():
        group, _, leaf = place.partition(" ")
        if leaf == name and group != "get":
            moved, = (one for one in top[group]["subcommands"] if one["commandName"] == name)
            assert set(commands(moved, name)) == set(commands(top[name], name))
    assert "USAGE: starling cluster admit " in run("starling", "cluster", "admit").stderr + run(
        "starling", "cluster", "admit", "--help").stdout
    assert "USAGE: starling trust token " in run("starling", "trust", "token").stdout
    assert "Name one token" in run("starling", "trust", "token", "seal").stderr
    assert "`starling trust revoke`" in run("starling", "revoek").stderr


def test_each_command_that_changes_something_has_plan_and_print(root):
    for path, command in reference.leaves(root, []):
        flags = {name["name"] for argument in reference.shown(command) for name in argument.get("names", [])}
        expected = set() if re.fullmatch(WITHOUT_PREVIEW, " ".join(path)) else {"plan", "print"}
        assert flags & {"plan", "print", "dry-run"} == expected, path


@pytest.mark.parametrize("words", ["export shop/web", "install", "setup"])
def test_dry_run_still_prints_the_yaml(words):
    old, new = (run("starling", *words.split(), flag) for flag in ("--dry-run", "--print"))
    assert old.stdout and (old.returncode, old.stdout) == (0, new.stdout)


@pytest.mark.parametrize("command", ["install", "status", "export", "uninstall"])
def test_completion_offers_the_contexts_of_the_kubeconfig(command, tmp_path):
    names = ["eu", "arn:aws:eks:us/one", "$(touch x)"]
    file = tmp_path / "kubeconfig"
    file.write_text(json.dumps({"contexts": [{"name": name, "context": {"cluster": "c"}} for name in names]}))
    line = ["starling", command, "--kubeconfig", str(file), "--context", ""]
    done = run("starling", "---completion", command, "--", "--context", "5", "0", *line)
    assert sorted(done.stdout.split()) == sorted(names[:2]), done.stderr
