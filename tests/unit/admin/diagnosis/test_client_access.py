"""Which failures of a client listener or a registry are problems, and how often the watcher tries them."""

import socket
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from admin.diagnosis import access_checker
from admin.diagnosis.access_checker import AccessChecker
from admin.diagnosis.access_probes import probe_listener
from admin.diagnosis.findings import findings
from admin.diagnosis.snapshot import AccessOutcome, AccessProbe
from admin.watch.checks import evaluate_snapshot
from client.addresses import Address
from credentials.outgoing import OPEN, Outgoing
from protocol.extensions.client_access import ClientAccess, ClientListener, RegistryStatus
from protocol.extensions.node_health import HealthReport, HealthStatus, ListenerHealth
from tests.support.certificates import Authority
from tests.unit.admin.diagnosis.healthy import healthy

UNCHECKED = "access-not-checked"
OWN = ClientListener("kafka-1", 7000, 7000)
PUBLIC = ClientListener("public.example", 443, 7000)
REGISTRY = RegistryStatus(8081)
CUSTOMIZED = replace(REGISTRY, is_customized=True)


class Watcher:
    """Checks node 1. The attributes say how its addresses respond."""

    def __init__(self, monkeypatch):
        self.advertised = self.direct = self.registry = "works"
        self.listener, self.status = OWN, REGISTRY
        self.login = "barnabas-admin:secret"
        self.is_on_node = False
        self.of_peer = None
        self.now_s = self.logins = self.registry_requests = 0
        self._histories = {}
        replacements = {
            "probe_listener": self._probe_listener,
            "probe_registry": self._probe_registry,
            "is_local_host": lambda _: True,
            "_build_security": lambda trusted, checks_host, password: password,
            "time": SimpleNamespace(monotonic=lambda: self.now_s),
        }
        for name, each in replacements.items():
            monkeypatch.setattr(access_checker, name, each)

    def _probe_listener(self, address, password, via=None):
        outcome = self.direct if via else self.advertised
        self.logins += password is not None
        if outcome == "password-refused" and password is None:
            outcome = "works"
        return AccessProbe(host=address.host, port=address.port, outcome=AccessOutcome(outcome))

    def _probe_registry(self, address, *_):
        self.registry_requests += 1
        return AccessProbe(host=address.host, port=address.port, outcome=AccessOutcome(self.registry))

    def check(self, times=2, **changes):
        vars(self).update(changes)
        for _ in range(times):
            self.now_s += 30
            snapshot = healthy()
            snapshot.brokers[0].configs["barnabas.cluster.id"] = "cluster"
            if self.of_peer is not None:
                seen = ListenerHealth(1, "CLIENTS", "clients", "kafka-1", 7000, *self.of_peer)
                snapshot.brokers[1].health = HealthStatus(HealthReport(listeners=(seen,)))
            checker = AccessChecker({"basic.auth.user.info": self.login}, self._histories, is_on_node=self.is_on_node)
            checker.collect(snapshot, {1: ClientAccess(self.listener, self.status)}, OPEN)
        assert UNCHECKED not in [each.kind for each in evaluate_snapshot(snapshot, ()).problems]
        return [each.kind for each in findings(snapshot)]


@pytest.fixture
def watcher(monkeypatch):
    return Watcher(monkeypatch)


CLOSED = {"advertised": "unreachable"}
CASES = {
    "the machine's own port": (CLOSED | {"is_on_node": True}, "listener-unreachable"),
    "a laptop": (CLOSED, UNCHECKED),
    "a peer reaches the port": (CLOSED | {"is_on_node": True, "of_peer": (None, True)}, UNCHECKED),
    "a peer has lost it too": (CLOSED | {"is_on_node": True, "of_peer": (60_000, True)}, "listener-unreachable"),
    "only for applications": (CLOSED | {"of_peer": (60_000, False)}, "listener-never-reached"),
    "NAT": (CLOSED | {"listener": PUBLIC, "is_on_node": True}, UNCHECKED),
    "the router responds": ({"listener": PUBLIC, "advertised": "invalid-certificate"}, UNCHECKED),
    "NAT and a wrong name": (
        CLOSED | {"listener": PUBLIC, "direct": "invalid-certificate"},
        "listener-certificate-invalid",
    ),
    "a cause hides its symptom": ({"advertised": "fails", "registry": "fails"}, "listener-login-fails"),
    "another password": ({"advertised": "password-refused"}, UNCHECKED),
    "the login of another registry": ({"login": "key:secret"}, UNCHECKED),
    "another mechanism": ({"listener": replace(OWN, takes_passwords=False), "advertised": "fails"}, UNCHECKED),
    "the registry does not start": ({"registry": "no-response"}, "registry-failing"),
    "its own port": ({"registry": "unreachable", "is_on_node": True}, "registry-failing"),
    "its port from elsewhere": ({"registry": "unreachable"}, UNCHECKED),
    "its certificate is the owner's": ({"registry": "no-response", "status": CUSTOMIZED}, UNCHECKED),
    "such a registry fails": ({"registry": "fails", "status": CUSTOMIZED}, "registry-failing"),
}


@pytest.mark.parametrize("case", CASES)
def test_a_situation_has_one_finding(watcher, case):
    changes, kind = CASES[case]
    assert watcher.check(**changes) == [kind]


def test_an_address_that_has_worked_must_keep_working(watcher):
    assert watcher.check(listener=PUBLIC, status=replace(CUSTOMIZED, is_running=True)) == []
    assert watcher.check(advertised="unreachable") == ["listener-unreachable"]
    assert watcher.check(advertised="works", registry="unreachable") == ["registry-failing"]


@pytest.mark.parametrize(
    ("changes", "requests"),
    [
        ({}, 2),
        ({"registry": "no-response", "status": CUSTOMIZED}, 2),
        ({"status": replace(REGISTRY, checked_ago_s=600)}, 0),
        ({"status": replace(REGISTRY, is_running=True)}, 239),
        ({"status": replace(REGISTRY, is_failing=True, checked_ago_s=1)}, 239),
        ({"registry": "no-response"}, 239),
    ],
)
def test_the_requests_to_a_registry_in_two_hours(watcher, changes, requests):
    watcher.check(240, **changes)
    assert watcher.registry_requests == requests


def test_a_refused_password_is_tried_daily_and_a_new_one_at_once(watcher):
    watcher.check(10, advertised="password-refused")
    watcher.check(10, now_s=90_000)
    assert watcher.logins == 2
    assert watcher.check(1, advertised="works", login="barnabas-admin:new") == []


def test_a_listener_that_closes_connections_is_neither_unreachable_nor_a_refused_password():
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor(1) as pool:
        pool.submit(lambda: server.accept()[0].close())
        probe = probe_listener(Address(*server.getsockname()), Outgoing("SSL", Authority().trust))
    assert probe.outcome is AccessOutcome.FAILS
