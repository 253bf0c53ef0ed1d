"""Every API, on each kind of listener, for users with some of the ACLs that it needs."""

from __future__ import annotations

import pytest

from broker.api.api import ListenerKind
from tests.kafka.conformance.acls.acl_cases import VISITS
from tests.kafka.conformance.acls.clients import Pair, Party
from tests.kafka.conformance.cases import versions_of
from tests.kafka.conformance.test_shapes import REQUESTS, CaseResources, asks

pytestmark = pytest.mark.extended

ASKED = list(dict.fromkeys((visit.api, visit.listener) for visit in VISITS))


@pytest.mark.parametrize(("api", "listener"), ASKED, ids=lambda each: getattr(each, "value", each))
def test_rights(api: str, listener: ListenerKind, authorized: Pair) -> None:
    at_controller = listener is ListenerKind.CONTROLLER

    def steps(party: Party) -> None:
        for visit in VISITS:
            if (visit.api, visit.listener) == (api, listener):
                version = versions_of(api)[-1]
                party.admin.case = visit.id
                values = REQUESTS[api](CaseResources(party.admin, version, at_controller=at_controller))
                guest = party.guest(host=visit.host, at_controller=at_controller)
                asks(guest, version, api, "whole", values)

    authorized.compare(api, f"rights_at_{listener.value}", steps)
