"""The simulator as its users run it: the same figures everywhere, on values and on real bytes."""

import json
import os
import pathlib
import subprocess
import tempfile
import unittest

import pytest

SIM = pathlib.Path(os.environ["STARLING_BIN"]) / "starling-sim"


def figures_of(*arguments, **environment):
    """Returns the figures of a command that ends with 0 and without a violation."""
    done = subprocess.run([SIM, *arguments, "--json"], env=os.environ | environment, capture_output=True, text=True)
    assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
    figures = json.loads(done.stdout)
    assert (figures["violations"], figures["violation_sentences"]) == (0, []), arguments
    return figures


def run(*arguments):
    return figures_of("run", *arguments)


class Simulator(unittest.TestCase):
    def test_real_bytes_change_no_figure(self):
        values = run("push", "--nodes", "60", "--seconds", "30")
        wire = run("push", "--nodes", "60", "--seconds", "30", "--wire")
        self.assertLess(abs(wire["p50_ms"] - values["p50_ms"]), 0.2 * values["p50_ms"])
        self.assertLess(
            abs(wire["payload_copies_per_peer"] - values["payload_copies_per_peer"]), 1)

    def test_a_rolling_upgrade_loses_nothing(self):
        self.assertEqual(run("upgrade", "--nodes", "12")["false_evictions"], 0)

    def test_hidden_sites_get_changes_in_time_and_stay_alive(self):
        figures = run("hidden", "--seconds", "120")
        self.assertLessEqual(figures["p99_ms"], 2 * figures["baseline_p99_ms"])

    def test_hidden_sites_have_a_path_to_each_other(self):
        self.assertEqual(run("tunnels", "--nodes", "22")["false_evictions"], 0)

    def test_a_run_is_fixed_by_its_seed(self):
        traces = [run("heal", "--seed", "3", "--wire", "--nodes", "12") for _ in range(2)]
        self.assertEqual(*[figures["trace_hash"] for figures in traces])

    @pytest.mark.slow
    def test_clusters_with_traffic_lose_no_request_with_any_hashing(self):
        swarm = ("swarm", "--traffic", "--seeds", "16")
        random, fixed = figures_of(*swarm), figures_of(*swarm, SWIFT_DETERMINISTIC_HASHING="1")
        self.assertGreater(random["simulated_seconds"], 100)
        self.assertEqual(random["trace_hash"], fixed["trace_hash"])

    def test_every_scenario_meets_its_goals_and_has_the_same_keys(self):
        listed = subprocess.run([SIM, "list"], capture_output=True, text=True, check=True).stdout
        names = [line.split()[0] for line in listed.splitlines()]
        self.assertIn("absent30d", names)
        # For these two the length is the number of common changesets, and their goals are for sets that differ little.
        lengths = {"sync": "10000", "poison": "10000"}
        keys = [list(run(name, "--nodes", "6", "--seconds", lengths.get(name, "30"))) for name in names]
        for name, other in zip(names, keys):
            self.assertEqual(other, keys[0], name)

    def test_a_missed_goal_is_a_violation_and_exit_status_1(self):
        done = subprocess.run(
            [SIM, "run", "loss30", "--nodes", "6", "--loss", "0.99", "--json"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 1)
        self.assertTrue(json.loads(done.stdout)["violation_sentences"])

    def test_the_report_needs_nothing_else(self):
        with tempfile.TemporaryDirectory() as folder:
            page = pathlib.Path(folder) / "report.html"
            run("heal", "--nodes", "12", "--report", str(page))
            text = page.read_text()
        self.assertIn("<svg", text)
        self.assertIn("the fleet falls into 2 parts", text)
        for outside in ["src=", "href=", "@import", "url("]:
            self.assertNotIn(outside, text)
