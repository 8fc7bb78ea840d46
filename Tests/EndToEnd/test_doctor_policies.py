"""`doctor` reports a traffic policy that leaves a service without endpoints."""

import json
import time

import pytest

from lab.testbed import Server
from lab.testbed_hosts import Hosts

pytestmark = pytest.mark.slow


def test_an_order_without_an_exporter_is_a_finding():
    def findings():
        found = json.loads(bed.attempt("doctor", "-o", "json").stdout)["findings"]
        return [finding for finding in found if finding["code"] == "NoReadyEndpoints"]

    web = Server("web", ())
    with Hosts() as bed:
        bed.serve(web, "eu")
        bed.prefer(["asia", "eu"], web)
        callers = bed.call(web, "eu")
        assert not findings()

        for order in (["asia"], ["mistyped"]):
            began = time.time()
            bed.prefer(order, web)
            callers.wait_for_errors(began)
            [finding] = findings()
            assert finding["object"] == "service/shop/web"
            assert f"cluster/{order[0]}" in finding["message"] and finding["advice"].endswith(": eu.")

        bed.prefer(["eu"], web)
        callers.wait_for("eu")
        assert not findings()
