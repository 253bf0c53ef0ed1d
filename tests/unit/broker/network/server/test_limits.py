"""The timer wheel that finds idle peers, without sockets."""

from __future__ import annotations

from broker.network.server.limits import IdleWheel, SenderPace


class Peer:
    def __init__(self) -> None:
        self.last_active_s = 0.0
        self.pace = SenderPace()
        self.pace.restart(0.0)
        self.is_delaying_others = False
        self.is_waiting_for_peer = True
        self.arrived_bytes = 0
        self.closed: list[str] = []

    def close_for(self, reason: str) -> None:
        self.closed.append(reason)


def test_idle_connections_are_closed_on_time_and_active_ones_are_not() -> None:
    wheel = IdleWheel(10.0, 100.0)
    silent, active, busy = Peer(), Peer(), Peer()
    for peer in (silent, active, busy):
        wheel.add(peer)
    busy.is_waiting_for_peer = False
    closed_s = 0.0
    for second in range(101, 160):
        active.last_active_s = wheel.now_s
        wheel.tick(float(second))
        if silent.closed and not closed_s:
            closed_s = wheel.now_s
            wheel.remove(silent)
    assert 110 <= closed_s <= 112
    assert not active.closed
    assert not busy.closed


def test_connections_may_be_idle_for_ever() -> None:
    wheel = IdleWheel(None, 0.0)
    silent = Peer()
    wheel.add(silent)
    for second in range(1, 100_000, 1000):
        wheel.tick(float(second))
    assert not silent.closed
    wheel.remove(silent)


def test_a_trickling_sender_is_closed_and_a_slow_but_steady_one_is_not() -> None:
    wheel = IdleWheel(600.0, 0.0)
    trickle, steady = Peer(), Peer()
    for peer in (trickle, steady):
        wheel.add(peer)
        wheel.receiving[peer] = None
    for second in range(1, 60):
        trickle.arrived_bytes += 1
        steady.arrived_bytes += 8192
        wheel.tick(float(second))
    assert trickle.closed
    assert not steady.closed


def test_senders_that_others_wait_for_must_keep_sending():
    wheel = IdleWheel(600.0, 0.0)
    silent, stopping, steady = peers = Peer(), Peer(), Peer()
    for peer in peers:
        peer.is_delaying_others, wheel.receiving[peer] = True, None
    stopping.arrived_bytes = 1_000_000
    for second in range(1, 600):
        steady.arrived_bytes += 2000
        wheel.tick(float(second))
        assert (bool(silent.closed), bool(stopping.closed), steady.closed) == (second >= 5, second >= 6, [])


def test_a_pause_of_the_node_does_not_count_against_a_sender():
    wheel, peer = IdleWheel(600.0, 0.0), Peer()
    peer.is_delaying_others, wheel.receiving[peer] = True, None
    wheel.tick(100.0)
    assert not peer.closed
