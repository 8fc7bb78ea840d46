"""The dashboard in a real browser."""

import http.client
import os
import pathlib
import urllib.parse

import pytest

from lab import browser, clusters, demo, fleet

TAB, ENTER = "\ue004", "\ue007"
LARGE = """(() => {
  const cluster = number => `${["eu-west", "us-east"][number % 2]}-${number % 50}`;
  const activity = Array.from({length: 50}, (_, from) => ({cluster: cluster(from), tunnels: {}, down: [], calls: Array.from({length: 256}, (_, row) => {
    const service = row < 20 ? row : (from * 20 + row) % 1000, fails = service === 7 && from % 2 === 0;
    return {service: `production/payments/checkout-${service}`, to: cluster(service + 1), reason: "failover to remote",
      answered: fails ? 0 : 1 + Math.round(9e4 / (1 + service)), refused: 0, unanswered: fails ? 420 : 0, sent: 0};
  })}));
  Object.defineProperty(data, "activity", {get: () => activity, set: () => {}});
  render();
})()"""
LEGIBILITY = """(() => {
  const texts = [...$("call-map").querySelectorAll("text")].map(node => [node.textContent, node.getBoundingClientRect()]);
  const meet = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  const overlaps = texts.flatMap(([text, box], index) => texts.slice(0, index).filter(([, other]) => meet(box, other)).map(([other]) => [text, other]));
  return [overlaps, Math.min(...texts.map(([, box]) => box.height)), texts.length];
})()"""


class Dashboard(fleet.FleetCase):
    def test_only_its_secret_address_answers(self):
        self.form()
        url = urllib.parse.urlsplit(browser.dashboard(self.a))
        for method, path, status in [
                ("GET", url.path, 200), ("GET", "/", 404), ("GET", "/data", 404), ("GET", url.path + "v1/status", 404),
                ("POST", url.path + "v1/changesets", 404), ("GET", url.path + "explain?service=blue/shop/other", 404)]:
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
        page.wait("calls", "ablue/shop/webb")
        page.evaluate("$('call-filter').focus()")
        page.type(TAB + ENTER)
        page.wait("steps", "shop/web is exported into slice blue")
        self.b.cli("drain", "c", "--yes")
        page.wait("map", "c · drained")
        self.block(self.b, "drop", "forward")
        page.evaluate("$('check').focus()")
        page.type(ENTER)
        page.wait("findings", "FirewallDropsForwarding")
        self.assertRaises(OSError, self.fetch)
        page.wait("calls", "unanswered")
        self.check_appearance(page)

        self.b.cli("apply", "-f", "-", "-m", "<b id=injected>", stdin=demo.manifest("abc", "3s"))
        page.wait("changes", "<b id=injected>3 of 3")
        page.evaluate("$('filter').focus()")
        page.type("nothing")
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
        self.check_a_large_map(page)
        self.assertEqual(page.call("POST", "/se/log", type="browser"), [])

    def check_a_large_map(self, page):
        """50 clusters call 1,000 services. The reports are made up, and the peer's own do not replace them."""
        page.evaluate(LARGE)
        overlaps, smallest, texts = page.evaluate(LEGIBILITY)
        self.assertEqual(overlaps, [])
        self.assertGreaterEqual(smallest, 11)
        self.assertLess(texts, 100)
        self.assertIn("checkout-7", page.evaluate("$('call-map').querySelector('[data-service]').textContent"))
        page.wait("call-note", "14 of 1000 services")
        self.screenshot(page, "large")
        page.evaluate("$('call-filter').focus()")
        page.type("checkout-999")
        page.wait("call-note", "1 of 1 services")

    def screenshot(self, page, name):
        if folder := os.environ.get("STARLING_SCREENSHOTS"):
            pathlib.Path(folder, f"dashboard-{name}.png").write_bytes(page.screenshot())

    def check_appearance(self, page):
        roles = {"button", "link", "searchbox", "combobox", "table", "image", "region"}
        nodes = [node for node in page.devtools("Accessibility.getFullAXTree")["nodes"] if node["role"]["value"] in roles]
        self.assertEqual({node["role"]["value"] for node in nodes}, roles)
        self.assertEqual([node for node in nodes if not node["name"]["value"]], [], "no name for a screen reader")
        backgrounds = set()
        for scheme in ("light", "dark"):
            page.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
            backgrounds.add(page.evaluate("getComputedStyle(document.body).backgroundColor"))
            self.screenshot(page, scheme)
        self.assertEqual(len(backgrounds), 2)
