"""kubectl and Starling get the same kubeconfigs and variables. Servers and proxies have to see the same from both."""

import json
import os
import pty
import re
import ssl
import subprocess
import sys

import pytest

from lab import api_front, clusters, installed, kubernetes_api
from lab.kube import programs
from lab.kube.shell import LabError

PODS = "/api/v1/namespaces/starling-system/pods"
EXEC = "client.authentication.k8s.io/v1"
# The interpreter itself: the path of its link in the clone can have a space, which ends the name after `#!`.
PLUGIN = f"""#!{os.path.realpath(sys.executable)}
import json, os, sys
info = json.loads(os.environ["KUBERNETES_EXEC_INFO"])
print("open the login page", file=sys.stderr, flush=True)
with open(os.environ["RUNS"], "a") as runs:
    print(json.dumps(info["spec"]), file=runs)
if sys.argv[1:] == ["fail"]:
    sys.exit(3)
token = input() if info["spec"]["interactive"] else "unattended"
print(json.dumps(info | {{"status": {{"token": token}}}}))
"""
# It leads to this machine, but is not a loopback address, for which HTTPS_PROXY is ignored.
REMOTE = "0.0.0.0"


class Site:
    """A peer behind an API server, and two proxies. The CA `ca` has signed for all of them."""

    def __init__(self, lab, kubectl):
        self.lab, self.folder, self.kubectl = lab, lab.directory, kubectl
        for name in ("ca", "other-ca"):
            api_front.certificate(self.folder, name)
        api_front.certificate(self.folder, "admin", "ca")
        api_front.certificate(self.folder, "server", "ca", f"IP:127.0.0.1,IP:127.0.0.5,IP:{REMOTE},DNS:*.cluster.test")
        tls = api_front.server_tls(self.folder, "server")
        tls.load_verify_locations(self.folder / "ca.crt")
        tls.verify_mode = ssl.CERT_OPTIONAL
        self.server = api_front.APIServer(tls, lab.port())
        target = ("127.0.0.1", self.server.port)
        self.proxy = api_front.Proxy(target)
        self.tls_proxy = api_front.Proxy(target, api_front.server_tls(self.folder, "server"))
        (self.folder / "plugin").write_text(PLUGIN)
        (self.folder / "plugin").chmod(0o700)
        lab.cli("init", "--name", "kubeconfigs", "--out", self.folder / "admin")
        self.peer = self.join("one", api={"listen": f"127.0.0.1:{self.server.peer_port}"})
        self.peer.cli("context", "pin")

    def join(self, name, *seeds, **settings):
        peer = self.lab.cluster(name)
        peer.settings = settings
        peer.start(self.lab.cli("token", "create", "--cluster", name, *seeds).strip())
        peer.wait_joined(60)
        return peer

    def fill(self, settings):
        """Puts in the addresses of the server and the proxies."""
        text = json.dumps(settings).replace("PORT", str(self.server.port))
        text = text.replace("@TLS_PROXY", f"@127.0.0.1:{self.tls_proxy.port}")
        return json.loads(re.sub(r"(?<!_)PROXY", f"127.0.0.1:{self.proxy.port}", text))

    def write(self, cluster=(), user=None, name="config"):
        cluster = {"server": "https://127.0.0.1:PORT", "certificate-authority": "ca.crt", **dict(cluster)}
        (self.folder / name).write_text(json.dumps(self.fill({
            "apiVersion": "v1", "kind": "Config", "current-context": "one",
            "clusters": [{"name": "c", "cluster": cluster}], "users": [{"name": "u", "user": user or {"token": "t"}}],
            "contexts": [{"name": "one", "context": {"cluster": "c", "user": "u"}}]})))

    def run(self, command, variables, typed):
        """Returns the result, and what the server, the proxies and the plugin saw."""
        records = (self.server.requests, self.proxy.requests, self.tls_proxy.requests)
        for record in records:
            record.clear()
        runs = self.folder / "runs"
        runs.write_text("")
        environment = {name: value for name, value in self.lab.environment.items()
                       if not name.upper().endswith("_PROXY") and not name.startswith("SSL_CERT_")}
        environment |= {"KUBECONFIG": "config", "HOME": str(self.folder), "RUNS": str(runs), **self.fill(variables)}
        keyboard, terminal = pty.openpty()
        os.write(keyboard, typed.encode())
        try:
            done = subprocess.run(command, env=environment, cwd=self.folder, capture_output=True, text=True,
                                  stdin=terminal if typed else subprocess.DEVNULL, timeout=120)
        finally:
            os.close(keyboard)
            os.close(terminal)
        return done, {
            "server": {(re.split("/apis?/", request.path)[0], request.identity) for request in list(records[0])},
            "proxy": set(records[1] + records[2]), "plugin": list(map(json.loads, runs.read_text().splitlines()))}

    def starling(self, variables=(), typed=""):
        command = [clusters.binaries() / "starling", "status", "--context", "one", "-o", "json"]
        return self.run(command, dict(variables), typed)

    def both(self, variables=(), typed=""):
        """Returns Starling's result, and what was seen of it."""
        variables = dict(variables)
        theirs, expected = self.run([self.kubectl, "get", "--raw", PODS], variables, typed)
        ours, seen = self.starling(variables, typed)
        assert (ours.returncode == 0) == (theirs.returncode == 0), f"{ours.stderr}\nkubectl: {theirs.stderr}"
        if ours.returncode == 0:
            assert json.loads(ours.stdout)["cluster"] == "one"
            assert any("/portforward" in request.path for request in self.server.requests)
            assert seen == expected
        return ours, seen


@pytest.fixture(scope="module")
def site():
    try:
        kubectl = programs.clients() / "kubectl"
    except LabError as error:
        pytest.skip(f"kubectl is missing: {error}")
    lab = clusters.Lab(isolated=False)
    try:
        made = Site(lab, kubectl)
        yield made
        for listener in (made.server, made.proxy, made.tls_proxy):
            listener.close()
    finally:
        lab.close()


def plugin(**fields):
    return {"exec": {"apiVersion": EXEC, "command": "./plugin", "interactiveMode": "IfAvailable", **fields}}


@pytest.mark.parametrize("cluster, variables, login", [
    ({"proxy-url": "http://PROXY", "server": "https://api.cluster.test:6443"}, {}, ""),
    ({"proxy-url": "http://me:p%40ss@PROXY/", "server": "https://127.0.0.5:6443/c1"}, {}, "me:p@ss"),
    ({"proxy-url": "https://me:pw@TLS_PROXY", "server": "https://api.cluster.test"}, {"NO_PROXY": "*"}, "me:pw"),
    ({"proxy-url": "socks5://PROXY", "server": "https://127.0.0.9:6443", "tls-server-name": "a.cluster.test"}, {}, ""),
    ({"proxy-url": "socks5://me:pw@PROXY", "server": "https://api.cluster.test:6443"}, {}, "me:pw"),
    ({}, {"HTTPS_PROXY": "http://me:pw@PROXY", "NO_PROXY": f"example.org,{REMOTE}:1"}, "me:pw"),
    ({}, {"https_proxy": "PROXY"}, ""),
    ({}, {"HTTPS_PROXY": "socks5://PROXY"}, ""),
    ({}, {"HTTPS_PROXY": "http://PROXY", "no_proxy": "example.org, 0.0.0.1/8"}, None),
    ({}, {"HTTP_PROXY": "http://PROXY", "ALL_PROXY": "http://PROXY"}, None),
    ({"server": "https://127.0.0.1:PORT"}, {"HTTPS_PROXY": "http://PROXY"}, None),
])
def test_proxies(site, cluster, variables, login):
    site.write({"server": f"https://{REMOTE}:PORT", **cluster},
               {"client-certificate": "admin.crt", "client-key": "admin.key"})
    done, seen = site.both(variables)
    assert done.returncode == 0
    assert [request[1] for request in seen["proxy"]] == ([] if login is None else [login])


@pytest.mark.parametrize("cluster, variables, texts", [
    ({"proxy-url": "http://me:wrong@PROXY"}, {}, ["407", "through the proxy http://127.0.0.1"]),
    ({"proxy-url": "socks5://me:wrong@PROXY"}, {}, ["refuses the user name or the password"]),
    ({"proxy-url": "http://127.0.0.1:1"}, {}, ["through the proxy http://127.0.0.1:1"]),
    ({"proxy-url": "ftp://me:wrong@PROXY"}, {}, ["config:1", "proxy-url", "socks5://"]),
    # The certificate has the proxy's address, which says nothing about the server.
    ({"proxy-url": "http://PROXY", "server": "https://127.0.0.9"}, {}, ["not valid for 127.0.0.9"]),
    ({"proxy-url": "http://PROXY", "server": "https://a.b.cluster.test"}, {}, ["not valid for a.b.cluster.test"]),
    ({"proxy-url": "http://PROXY", "certificate-authority": "other-ca.crt"}, {}, ["not trusted"]),
    ({"proxy-url": "https://me:wrong@TLS_PROXY", "certificate-authority": "other-ca.crt"}, {}, ["proxy failed in TLS"]),
    # The certificate has the server's address, which does not replace the name.
    ({"tls-server-name": "other.example.org"}, {}, ["not valid for other.example.org"]),
    ({"certificate-authority": ""}, {}, ["not of a trusted CA", "the system's CAs"]),
    ({"certificate-authority": "other-ca.crt"}, {"SSL_CERT_FILE": "ca.crt"}, ["not trusted"]),
    ({}, {"KUBECONFIG": "missing:absent"}, ["missing", "--kubeconfig or KUBECONFIG"]),
])
def test_both_refuse(site, cluster, variables, texts):
    site.write(cluster)
    done, seen = site.both(variables)
    assert done.returncode != 0 and not seen["server"]
    assert all(text in done.stderr for text in texts) and "wrong" not in done.stderr, done.stderr


def test_without_a_ca_the_systems_apply(site):
    site.write({"certificate-authority": ""})
    (site.folder / "roots").mkdir()
    (site.folder / "roots" / "company.pem").symlink_to(site.folder / "ca.crt")
    (site.folder / "roots" / "README").write_text("not a certificate")
    for variables in ({"SSL_CERT_FILE": "ca.crt"}, {"SSL_CERT_DIR": "absent:roots"}):
        assert site.both(variables)[0].returncode == 0


def test_impersonation(site):
    site.write(user={"token": "t", "as": "jörg", "as-uid": "7", "as-groups": ["system:masters", "a, b"],
                     "as-user-extra": {"example.org/reason": ["one", "two"]}})
    [(_, identity)] = site.both()[1]["server"]
    assert sum(name.startswith("impersonate-") for name, _ in identity) == 6
    site.write(user={"token": "t", "as-groups": ["system:masters"]})
    assert "users[u].as: is missing" in site.both()[0].stderr


def test_missing_and_empty_files_are_passed_over(site):
    site.write()
    site.write(user={"token": "later"}, name="second")
    (site.folder / "empty").write_text("")
    [(_, identity)] = site.both({"KUBECONFIG": "missing::empty:config:second"})[1]["server"]
    assert ("authorization", "Bearer t") in identity


@pytest.mark.parametrize("mode, typed, token", [
    ("IfAvailable", "code\n", "code"), ("Always", "code\n", "code"), ("IfAvailable", "", "unattended"),
    ("Never", "code\n", "unattended")])
def test_a_plugin_asks_once(site, mode, typed, token):
    extensions = [{"name": "client.authentication.k8s.io/exec", "extension": {"audience": ["a", 1]}}]
    site.write({"extensions": extensions, "proxy-url": "http://me:pw@PROXY", "tls-server-name": "a.cluster.test"},
               plugin(interactiveMode=mode, provideClusterInfo=True))
    done, seen = site.both(typed=typed)
    [(_, identity)] = seen["server"]
    assert ("authorization", f"Bearer {token}") in identity
    assert done.stderr.count("open the login page") == 1


@pytest.mark.parametrize("user, texts", [
    (plugin(interactiveMode="Always"), ["plugin needs a terminal"]),
    (plugin(args=["fail"]), ["open the login page", "plugin failed with status 3", "Log in"]),
    (plugin(command="absent-login", installHint="Get it\nhere."), ["absent-login was not found: Get it here."]),
    ({"token": "expired"}, ["Log in again"]),
    ({"auth-provider": {"name": "gcp"}}, ["only oidc", "credential plugin"]),
])
def test_a_failed_login_names_its_cure(site, user, texts):
    site.write(user=user)
    done, _ = site.both()
    assert done.returncode != 0 and all(text in done.stderr for text in texts), done.stderr


def test_the_token_of_the_oidc_provider(site):
    # The payload is {"exp":9999999999}.
    settings = {"id-token": "e30.eyJleHAiOjk5OTk5OTk5OTl9.x", "client-id": "c", "idp-issuer-url": "https://127.0.0.1:1"}
    site.write(user={"auth-provider": {"name": "oidc", "config": settings}})
    assert site.both()[0].returncode == 0


def test_a_daemon_watches_through_proxy_url_and_ignores_the_variable(site, monkeypatch):
    server = api_front.APIServer(site.server.tls, 0)
    proxy, unused = (api_front.Proxy(("127.0.0.1", server.port)) for _ in range(2))
    monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{unused.port}")
    for name in ("NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
    for name, cluster in {"direct": {}, "proxied": {"proxy-url": f"socks5://127.0.0.1:{proxy.port}"}}.items():
        site.write({"server": f"https://{REMOTE}:{server.port}", **cluster}, {"token": "t", "as": name}, f"{name}.json")
        peer = site.join(
            name, "--peer", f"unix://{site.peer.socket}", platform="kubernetes",
            kubernetes={"kubeconfig": str(site.folder / f"{name}.json"), "identitySecret": "", "stateSecret": ""})
        clusters.eventually(
            lambda: any("watch=true" in path and ("impersonate-user", name) in identity  # noqa: B023
                        for path, identity in list(server.requests)), 60, "a watch", 0.05)
        peer.kill()
        assert (bool(proxy.requests), unused.requests) == (name == "proxied", [])
    for listener in (server, proxy, unused):
        listener.close()


@pytest.mark.slow
def test_install_through_a_proxy_after_the_cure_for_an_unchecked_certificate(lab, bare, tmp_path, monkeypatch):
    """Real API servers, whose addresses only the proxies know."""
    monkeypatch.chdir(tmp_path)
    config = json.loads(installed.kubectl(bare[0], "config", "view", "--raw", "-o", "json"))
    proxies = []
    for entry, scheme in zip(config["clusters"], ("http", "socks5"), strict=True):
        real = kubernetes_api.Kubeconfig(lab.clusters[entry["name"]].kubeconfig)
        proxies.append(api_front.Proxy((real.host, real.port)))
        entry["cluster"] = {"server": "https://api.cluster.test", "insecure-skip-tls-verify": True,
                            "proxy-url": f"{scheme}://me:pw@127.0.0.1:{proxies[-1].port}"}
    for entry in config["users"]:
        entry["user"] |= {"as": "elevated", "as-groups": ["system:masters"]}
    (tmp_path / "config").write_text(json.dumps(config))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    for context in bare:
        refused = subprocess.run([clusters.binaries() / "starling", "install", "--context", context, "--dry-run"],
                                 capture_output=True, text=True)
        cure = [line for line in refused.stderr.splitlines() if line.strip().startswith("kubectl")]
        assert refused.returncode != 0 and len(cure) == 2, refused.stderr
        subprocess.run(["sh", "-ec", "\n".join(cure)], check=True)
    both = [f"--context={context}" for context in bare]
    assert installed.starling("install", *both, "--registry", os.environ["STARLING_TEST_REGISTRY"]) == 0
    assert installed.starling("status", both[1]) == 0
    for proxy in proxies:
        proxy.close()
