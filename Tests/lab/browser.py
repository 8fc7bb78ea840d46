"""Headless Chromium, driven over WebDriver."""

import base64
import http.client
import json
import subprocess

from . import clusters, needs


def dashboard(cluster):
    """Starts `starling dashboard`, and returns its address."""
    process = subprocess.Popen(
        [clusters.binaries() / "starling", "dashboard", "--peer", f"unix://{cluster.socket}"],
        env=cluster.lab.environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    cluster.lab.processes.append(process)
    with process.stdout:
        return process.stdout.readline().strip()


class Browser:
    def __init__(self, lab):
        needs.programs("chromedriver")
        self.port, self.session = lab.port(), ""
        lab.processes.append(subprocess.Popen(["chromedriver", f"--port={self.port}", "--silent"]))
        clusters.eventually(lambda: self.call("GET", "/status")["ready"], 60, "chromedriver", 0.1)
        flags = [
            "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server",
            "--window-size=1280,1950", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
        wanted = {"goog:chromeOptions": {"args": flags}, "goog:loggingPrefs": {"browser": "SEVERE"}}
        self.session = "/session/" + self.call("POST", "/session", capabilities={"alwaysMatch": wanted})["sessionId"]

    def close(self):
        self.call("DELETE", "")

    def call(self, method, path, **body):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        try:
            connection.request(method, self.session + path, json.dumps(body) if method == "POST" else None)
            answer = connection.getresponse()
            value = json.load(answer)["value"]
        finally:
            connection.close()
        if answer.status != 200:
            raise RuntimeError(value["message"])
        return value

    def open(self, url):
        self.call("POST", "/url", url=url)

    def evaluate(self, expression):
        return self.call("POST", "/execute/sync", script=f"return {expression}", args=[])

    def devtools(self, command, **parameters):
        return self.call("POST", "/goog/cdp/execute", cmd=command, params=parameters)

    def wait(self, element, text):
        clusters.eventually(
            lambda: text in self.evaluate(f"document.getElementById('{element}').textContent"), 40,
            f"#{element} shows {text!r}", 0.05)

    def type(self, keys):
        actions = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        self.call("POST", "/actions", actions=[{"type": "key", "id": "keyboard", "actions": actions}])

    def screenshot(self):
        return base64.b64decode(self.call("GET", "/screenshot"))
