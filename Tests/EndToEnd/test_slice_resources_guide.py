"""On real clusters, a Slice that kubectl applies carries traffic, and one outside the grant is refused."""

import os

import pytest

from lab import clusters, guides


@pytest.mark.slow
@pytest.mark.clusters()
def test_slices_with_kubectl(with_starling):
    eu, us = with_starling[:2]
    environment = dict(
        os.environ, EU=eu, US=us, REGISTRY=os.environ["STARLING_TEST_REGISTRY"],
        PATH=f"{clusters.binaries()}:{os.environ['PATH']}")
    print(guides.run("set -v\n" + guides.script("docs/examples/slices-with-kubectl.md"), environment, timeout=1200))
