"""The dashboard in a real browser."""

import http.client
import os
import pathlib
import urllib.parse

import pytest

from lab import browser, clusters, demo, fleet

TAB, ENTER = "\ue004", "\ue007"


class Dashboard(fleet.FleetCase):
    def test_only_its_secret_address_answers(self):
        self.form()
        url = urllib.parse.urlsplit(browser.dashboard(self.a))
        for method, path, status in [
                ("GET", url.path, 200), ("GET", "/", 404), ("GET", "/data", 404), ("GET", url.path + "v1/status", 404),
                ("POST", url.path + "v1/changesets", 404)]:
            connection = http.client.HTTPConnection(url.netloc)
            self.addCleanup(connection.close)
            connection.request(method, path)
            self.assertEqual(connection.getresponse().status, status, path)
        with self.assertRaises(ConnectionRefusedError):
            http.client.HTTPConnection("127.0.0.2", url.port).connect()

    @pytest.mark.full
    def test_it_follows_changes_and_faults(self):
        self.form()
        page = browser.Browser(self.lab)
        self.addCleanup(page.close)
        page.open(browser.dashboard(self.a))
        for element, text in [("services", "b 1/1"), ("map", " ms"), ("certificates", "blue"), ("findings", "No findings")]:
            page.wait(element, text)
        clusters.eventually(
            lambda: self.fetch() and "kbit/s" in page.evaluate("$('services').textContent"), 40, "traffic", 0.05)
        self.b.cli("drain", "c", "--yes")
        page.wait("map", "c · drained")
        self.block(self.b, "drop", "forward")
        page.type(TAB * 6 + ENTER)
        page.wait("findings", "FirewallDropsForwarding")
        self.check_appearance(page)

        self.b.cli("apply", "-f", "-", "-m", "<b id=injected>", stdin=demo.manifest("abc", "3s"))
        page.wait("changes", "<b id=injected>3 of 3")
        page.type(TAB * 3 + "nothing")
        page.wait("services", "No services")
        self.assertEqual(page.call("POST", "/se/log", type="browser"), [])
        self.b.kill()
        page.wait("summary", "without a usable endpoint: 1")
        self.a.kill()
        page.wait("error", "out of date")
        self.a.start()
        clusters.eventually(lambda: not page.evaluate("$('error').textContent"), 40, "the page recovers", 0.1)

    @pytest.mark.full
    def test_old_reports_look_old(self):
        self.lab.gateway_processes = {"b": 2}
        self.form()
        page = browser.Browser(self.lab)
        self.addCleanup(page.close)
        page.open(browser.dashboard(self.a))
        for element, text in [("services", "all ready"), ("checked", "peers answered"), ("changes", "3 of 3")]:
            page.wait(element, text)
        self.b.kill()
        self.b.kill_gateway(1)
        for element, text in [
                ("services", "unknownb 1/1 stale"), ("summary", "tunnels down: 2"), ("summary", "without a report: 1"),
                ("checked", "out of date"), ("clusters", "no report")]:
            page.wait(element, text)
        # The changes are older than the new process of b.
        self.b.start()
        page.wait("changes", "2 of 2")
        self.assertEqual(page.call("POST", "/se/log", type="browser"), [])

    def check_appearance(self, page):
        roles = {"button", "link", "searchbox", "combobox", "table", "image", "region"}
        nodes = [node for node in page.devtools("Accessibility.getFullAXTree")["nodes"] if node["role"]["value"] in roles]
        self.assertEqual({node["role"]["value"] for node in nodes}, roles)
        self.assertEqual([node for node in nodes if not node["name"]["value"]], [], "no name for a screen reader")
        backgrounds = set()
        for scheme in ("light", "dark"):
            page.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
            backgrounds.add(page.evaluate("getComputedStyle(document.body).backgroundColor"))
            if folder := os.environ.get("STARLING_SCREENSHOTS"):
                pathlib.Path(folder, f"dashboard-{scheme}.png").write_bytes(page.screenshot())
        self.assertEqual(len(backgrounds), 2)
