"""Limits on the number, the sources and the rate of connections, without sockets."""

from __future__ import annotations

import math

import pytest

from broker.network.server.quota import TURN_WAIT_MAX_S, ConnectionLimits, ConnectionQuota, ListenerLimits, RateLimiter


class Peer:
    def __init__(self, listener_name: str = "PLAINTEXT", client_host: str = "1.1.1.1") -> None:
        self.listener_name = listener_name
        self.client_host = client_host
        self.is_admitted = False


def arrived(quota: ConnectionQuota[Peer], *names: str) -> list[Peer]:
    """A connection to each of the listeners."""
    peers = [Peer(name) for name in names]
    for peer in peers:
        assert quota.refusal(peer.client_host, peer.listener_name) is None
        quota.arrive(peer)
        quota.enter(peer)
    return peers


def places(peers: list[Peer]) -> list[bool]:
    return [peer.is_admitted for peer in peers]


def test_connections_above_the_limit_wait_for_a_place_in_order() -> None:
    quota: ConnectionQuota[Peer] = ConnectionQuota(ConnectionLimits(2))
    peers = arrived(quota, *["PLAINTEXT"] * 5)
    assert places(peers) == [True, True, False, False, False]
    quota.leave(peers[2])  # It did not wait to the end.
    assert list(quota.admitted()) == []
    quota.leave(peers[0])
    assert list(quota.admitted()) == [peers[3]]
    assert (quota.count, quota.waiting) == (2, 1)
    quota.limits = ConnectionLimits()
    assert list(quota.admitted()) == [peers[4]]


def test_the_number_of_waiting_connections_is_limited() -> None:
    quota: ConnectionQuota[Peer] = ConnectionQuota(ConnectionLimits(0, max_waiting=2))
    arrived(quota, "PLAINTEXT", "PLAINTEXT")
    assert "max.connections" in (quota.refusal("2.2.2.2", "PLAINTEXT") or "")
    assert quota.refused == 1


def test_waiting_clients_do_not_lock_out_brokers() -> None:
    quota: ConnectionQuota[Peer] = ConnectionQuota(ConnectionLimits(0, protected_listener="NODES", max_waiting=2))
    assert places(arrived(quota, "CLIENTS", "CLIENTS", "NODES")) == [False, False, True]
    assert quota.refusal("1.1.1.1", "CLIENTS") is not None


def test_all_clients_that_fit_may_wait_for_a_node_to_start() -> None:
    quota: ConnectionQuota[Peer] = ConnectionQuota(ConnectionLimits(10, max_waiting=2))
    quota.is_open = False
    peers = arrived(quota, *["PLAINTEXT"] * 12)
    assert quota.refusal("1.1.1.1", "PLAINTEXT") is not None
    quota.is_open = True
    assert list(quota.admitted()) == peers[:10]


def test_an_address_has_a_limit_of_its_own() -> None:
    quota: ConnectionQuota[Peer] = ConnectionQuota(ConnectionLimits(1, max_per_ip=2, per_ip_overrides={"9.9.9.9": 0}))
    peers = arrived(quota, "PLAINTEXT", "PLAINTEXT")
    assert places(peers) == [True, False]
    assert "max.connections.per.ip" in (quota.refusal("1.1.1.1", "PLAINTEXT") or "")
    assert "max.connections.per.ip" in (quota.refusal("9.9.9.9", "PLAINTEXT") or "")
    assert quota.refusal("2.2.2.2", "PLAINTEXT") is None
    quota.leave(peers[0])
    assert quota.refusal("1.1.1.1", "PLAINTEXT") is None


def test_a_listener_may_have_limits_of_its_own() -> None:
    quota: ConnectionQuota[Peer] = ConnectionQuota(
        ConnectionLimits(3, of_listeners={"EXTRA": ListenerLimits(max_connections=1)})
    )
    extra, waiting, *plain = arrived(quota, "EXTRA", "EXTRA", "PLAINTEXT", "PLAINTEXT", "PLAINTEXT")
    assert places([extra, waiting, *plain]) == [True, False, True, True, False]
    quota.leave(plain[0])
    assert list(quota.admitted()) == [plain[2]], "the other came first, but its listener is full"
    quota.leave(extra)
    assert list(quota.admitted()) == [waiting]


def test_clients_do_not_keep_brokers_out() -> None:
    limits = ConnectionLimits(2, of_listeners={"INNER": ListenerLimits(2)}, protected_listener="INNER")
    quota: ConnectionQuota[Peer] = ConnectionQuota(limits)
    clients = arrived(quota, *["PLAINTEXT"] * 3)
    brokers = arrived(quota, *["INNER"] * 3)
    assert places(clients) == [True, True, False]
    assert places(brokers) == [True, True, False], "their listener has the limit for itself"
    assert quota.excess == 2
    quota.leave(clients[0])
    quota.leave(clients[1])
    assert list(quota.admitted()) == []
    assert quota.excess == 0


def test_everybody_waits_until_the_node_serves() -> None:
    quota: ConnectionQuota[Peer] = ConnectionQuota(ConnectionLimits(protected_listener="INNER"))
    quota.is_open = False
    peers = arrived(quota, "PLAINTEXT", "INNER")
    assert places(peers) == [False, False]
    quota.is_open = True
    assert list(quota.admitted()) == peers


def test_turns_come_at_a_rate() -> None:
    pace = RateLimiter()
    # One second's worth is admitted at once, and the rest one at a time.
    assert [pace.delay_s(4, 100.0) for _ in range(6)] == [0.0, 0.0, 0.0, 0.0, 0.25, 0.5]
    assert pace.delay_s(4, 101.0) == 0.0
    assert [pace.delay_s(4, 200.0) for _ in range(5)] == [0.0, 0.0, 0.0, 0.0, 0.25]


def test_a_connection_that_would_wait_too_long_takes_no_turn() -> None:
    """Otherwise a client that keeps connecting and disconnecting would lock all others out for hours."""
    pace = RateLimiter()
    delays = [pace.delay_s(10, 100.0) for _ in range(10_000)]
    assert max(delay for delay in delays if delay < math.inf) == pytest.approx(TURN_WAIT_MAX_S, abs=0.1)
    assert delays[-1] == math.inf
    assert pace.delay_s(10, 100.0 + TURN_WAIT_MAX_S) < 0.2


def test_new_connections_wait_for_the_slower_of_two_rates() -> None:
    limits = ConnectionLimits(max_creation_rate=4, of_listeners={"EXTRA": ListenerLimits(max_creation_rate=1)})
    quota: ConnectionQuota[Peer] = ConnectionQuota(limits)
    assert [quota.delay_s("EXTRA", 100.0) for _ in range(3)] == [0.0, 1.0, 2.0]
    assert [quota.delay_s("PLAINTEXT", 100.0) for _ in range(2)] == [0.0, 0.25]
    quota.limits = ConnectionLimits()
    assert quota.delay_s("EXTRA", 100.0) == 0.0


def test_connections_that_one_listener_rejects_do_not_delay_the_other_listeners() -> None:
    limits = ConnectionLimits(max_creation_rate=100, of_listeners={"EXTRA": ListenerLimits(max_creation_rate=1)})
    quota: ConnectionQuota[Peer] = ConnectionQuota(limits)
    assert [quota.delay_s("EXTRA", 100.0) for _ in range(10_000)][-1] == math.inf
    assert quota.delay_s("PLAINTEXT", 100.0) == 0.0


def test_a_rate_of_none_lets_one_in_each_second() -> None:
    quota: ConnectionQuota[Peer] = ConnectionQuota(ConnectionLimits(max_creation_rate=0))
    assert [quota.delay_s("PLAINTEXT", 100.0) for _ in range(3)] == [0.0, 1.0, 2.0]


def test_clients_that_come_too_fast_do_not_delay_brokers() -> None:
    limits = ConnectionLimits(
        max_creation_rate=1, of_listeners={"INNER": ListenerLimits(max_creation_rate=2)}, protected_listener="INNER"
    )
    quota: ConnectionQuota[Peer] = ConnectionQuota(limits)
    assert [quota.delay_s("PLAINTEXT", 100.0) for _ in range(3)] == [0.0, 1.0, 2.0]
    assert [quota.delay_s("INNER", 100.0) for _ in range(3)] == [0.0, 0.0, 0.5]
