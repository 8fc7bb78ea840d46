"""Clusters for the tests that need some. They come from the lab, and every test can run alone.

    with_starling, pair   files share one install. A test keeps its objects in `namespace`, and undoes other changes
    api_servers           files share two API servers, and leave their CRDs and policies alone
    lab                   adds control of the nodes and the network
    bare, mark `clusters` the file has clusters of its own: those of the mark's traits, or the usual two
    start_lab             the test has clusters of its own

A file that shares can have the mark `disruptive` or `destructive`. After a failure, the next file gets a new lab.

Instead, the user can name disposable clusters, which the tests change:

    STARLING_TEST_CONTEXTS      two contexts of the kubeconfig, separated by a comma; the first cluster has two nodes
    STARLING_TEST_REGISTRY      has the images. The tests install Starling and remove it again, unless it is there
    STARLING_TEST_IMAGE         an image with python3; default: python:3-slim
    STARLING_TEST_TAG           another tag of Starling's images, to upgrade to
    STARLING_TEST_KUBECONFIGS   two API servers with the MCS CRDs and without nodes, separated by a comma
"""

import os
import pathlib
import shutil
import tempfile

import pytest

from lab import installed, kubernetes_api, shared_install, sharing, traces
from lab.kube import machine, rights, world
from lab.kube.traits import Traits

os.environ.setdefault("STARLING_BIN", str(pathlib.Path(__file__).resolve().parents[2] / ".build-quick" / "debug"))

USUAL = [Traits("eu", nodes=2), Traits("us")]
OF_USER = bool(installed.contexts())
LABS = sharing.Labs()
BEFORE_INSTALL = pytest.StashKey[traces.Record]()
# Any test can be the one that waits for the images, the clusters and the install.
LIMIT_SECONDS, SLOW_LIMIT_SECONDS = 1200, 2400


def pytest_configure(config):
    config.add_cleanup(LABS.close)
    for name, meaning in sharing.MARKS.items():
        config.addinivalue_line("markers", f"{name}: {meaning}")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    for item in items:
        if {"start_lab", *sharing.FIXTURES} & sharing.fixtures(item):
            item.add_marker("kubernetes")
        marks = {mark.name for mark in item.iter_markers()}
        if marks & {"kubernetes", "slow"} and "timeout" not in marks:
            item.add_marker(pytest.mark.timeout(SLOW_LIMIT_SECONDS if "slow" in marks else LIMIT_SECONDS))
    LABS.arrange(items)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item, nextitem):
    LABS.begin(item)
    result = yield
    LABS.end(item, nextitem)
    return result


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    report = yield
    if report.failed and LABS.running:
        LABS.has_failure = True
        report.sections.append(("the lab's clusters", LABS.running.report()))
    return report


def has_starling(context):
    return bool(installed.kubectl(context, "get", "namespace", installed.HOME, "--ignore-not-found"))


def provide(*default):
    if reason := machine.obstacle():
        pytest.skip(f"this machine cannot run clusters: {reason}")
    return LABS.provide(LABS.need.traits or default)


@pytest.fixture(scope="module")
def lab():
    """The lab's clusters, for tests that control nodes or the network."""
    if OF_USER:
        pytest.skip("it needs control of the nodes, and STARLING_TEST_CONTEXTS names other clusters")
    return provide(*(shared_install.CLUSTERS if LABS.need.lab == sharing.INSTALL else USUAL))


@pytest.fixture
def start_lab():
    """A function that starts clusters with the given traits, for one test."""
    if OF_USER:
        pytest.skip("it needs clusters of its own, and STARLING_TEST_CONTEXTS names others")
    return provide


@pytest.fixture(scope="module")
def contexts(request):
    """The contexts of two clusters."""
    if not OF_USER:
        request.getfixturevalue("lab")
    elif len(installed.contexts()) < 2:
        pytest.fail("STARLING_TEST_CONTEXTS has to name two contexts, separated by a comma", pytrace=False)
    return installed.contexts()[:2]


@pytest.fixture(scope="module")
def bare(contexts):
    """The contexts of two clusters without Starling, and a place for keys that is not the user's own."""
    if any(map(has_starling, contexts)):
        pytest.skip("it installs Starling, which is in these clusters already")
    if not os.environ.get("STARLING_TEST_REGISTRY"):
        pytest.skip("it installs Starling, and STARLING_TEST_REGISTRY does not say where the images are")
    if not OF_USER:
        yield contexts
        return
    keys = tempfile.mkdtemp(prefix="starling-keys-")
    with pytest.MonkeyPatch.context() as patch:
        for name in world.FOREIGN:
            patch.delenv(name, raising=False)
        patch.setenv("STARLING_CONFIG", f"{keys}/config.yaml")
        patch.setenv("STARLING_PASSPHRASE", "only-for-this-test")
        print(f"To uninstall by hand: STARLING_CONFIG={keys}/config.yaml STARLING_PASSPHRASE=only-for-this-test")
        yield contexts
        for context in reversed(contexts):
            if has_starling(context):
                assert installed.starling("uninstall", "--context", context, "--yes") == 0
    shutil.rmtree(keys)


@pytest.fixture(scope="module")
def with_starling(request, contexts):
    """The contexts of two clusters after `starling install`. The shared install is the README's, from a folder."""
    is_shared = LABS.need.lab == sharing.INSTALL and not OF_USER
    clusters = LABS.running.clusters.values() if LABS.running else []
    if not all(map(has_starling, contexts)):
        both = [f"--context={context}" for context in request.getfixturevalue("bare")]
        request.config.stash[BEFORE_INSTALL] = traces.Record(contexts, [node for one in clusters for node in one.nodes])
        images = f"--from={LABS.running.archives}" if is_shared else f"--registry={os.getenv('STARLING_TEST_REGISTRY')}"
        assert installed.starling("install", *both, images) == 0
    yield contexts
    for context in contexts if OF_USER else []:
        installed.kubectl(context, "delete", "namespace", installed.NAMESPACE, "--ignore-not-found")
    if is_shared and not LABS.need.is_destructive:
        assert rights.forbidden(event for one in clusters for event in one.audit()) == set()


@pytest.fixture(scope="module")
def before_install(request, with_starling):
    """The record of the clusters and their nodes without Starling."""
    if BEFORE_INSTALL not in request.config.stash:
        pytest.skip("it installs Starling, which is in these clusters already")
    return request.config.stash[BEFORE_INSTALL]


@pytest.fixture(scope="module")
def pair(with_starling):
    """As `with_starling`, with the servers and clients of `installed.deploy`. Tests use them and do not change them."""
    installed.deploy(with_starling)
    return with_starling


@pytest.fixture
def namespace(with_starling):
    """The name of the test's own namespace, which is in both clusters and in the slice `default`."""
    with shared_install.namespace(with_starling) as name:
        yield name


@pytest.fixture(scope="module")
def api_servers():
    """STARLING_TEST_KUBECONFIGS names API servers without nodes."""
    if not kubernetes_api.kubeconfigs():
        provide(Traits("a", nodes=0), Traits("b", nodes=0))
