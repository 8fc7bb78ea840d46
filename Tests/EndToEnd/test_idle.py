"""What real sites send without traffic, counted at their links, and that they notice a death all the same."""

import signal
import statistics
import time

import pytest

from lab import namespaces
from lab.clusters import eventually
from lab.site_mesh import SiteMesh

UNSUPPORTED = namespaces.supported()
WINDOW_SECONDS = 20
LIMIT = 1_000
RATIO = 1.2

pytestmark = pytest.mark.skipif(bool(UNSUPPORTED), reason=str(UNSUPPORTED))


def settled_rates(mesh, is_quiet):
    """Returns what each site sent in the first quiet window. Earlier ones hold the end of the last change."""
    time.sleep(8)
    for _ in range(8):
        rates, _ = mesh.idle(WINDOW_SECONDS)
        if max(rates) <= LIMIT and is_quiet(rates):
            break
    return rates


def test_ten_idle_clusters_send_little_and_hardly_more_in_six_slices():
    with SiteMesh() as mesh:
        mesh.start(10)
        mesh.grow(1)
        allowed = RATIO * statistics.median(settled_rates(mesh, lambda _: True))
        mesh.grow(6)
        rates = settled_rates(mesh, lambda rates: statistics.median(rates) <= allowed)
        assert 0 < max(rates) <= LIMIT and statistics.median(rates) <= allowed
        assert not any(mesh.missing_tunnels(site) for site in mesh.sites)
        assert mesh.check_requests(3) == 3

        first, last = mesh.sites[0], mesh.sites[-1]
        last.kill(signal.SIGKILL)
        eventually(lambda: mesh.missing_tunnels(first) == 6, 60,
                   "the tunnels to the dead site are down in all slices")
