"""What real sites send without traffic, counted at their links, and that they notice a death all the same.

`IdleSiteTests.swift` compares six slices with one, in virtual time."""

import signal

import pytest

from lab import namespaces
from lab.clusters import eventually
from lab.site_mesh import SiteMesh

UNSUPPORTED = namespaces.supported()
WINDOW_SECONDS = 20
LIMIT = 1_000

pytestmark = [pytest.mark.full, pytest.mark.skipif(bool(UNSUPPORTED), reason=str(UNSUPPORTED))]


def has_nothing_left_to_do(mesh):
    """All sites have the same state, suspect no one, and have all tunnels."""
    statuses = [site.api("/v1/status") for site in mesh.sites]
    return (all(status["scopes"] == statuses[0]["scopes"] for status in statuses)
            and all(status["clusters"]["alive"] == len(mesh.sites) for status in statuses)
            and not any(mesh.missing_tunnels(site) for site in mesh.sites))


def test_ten_idle_clusters_in_six_slices_send_little_and_notice_a_death():
    with SiteMesh() as mesh:
        mesh.start(10)
        mesh.grow(6)
        eventually(lambda: has_nothing_left_to_do(mesh), 120, "the end of the change", interval=1)
        # From here on only timers send, and a busy machine does not make them faster.
        rates, _ = mesh.idle(WINDOW_SECONDS)
        assert all(0 < rate <= LIMIT for rate in rates), rates
        assert not any(mesh.missing_tunnels(site) for site in mesh.sites)
        assert mesh.check_requests(3) == 3

        first, last = mesh.sites[0], mesh.sites[-1]
        last.kill(signal.SIGKILL)
        eventually(lambda: mesh.missing_tunnels(first) == 6, 60,
                   "the tunnels to the dead site are down in all slices")
