"""Queueing and deadlines of connections that have not authenticated yet."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest

from broker.network.server import handshake_queue as module
from broker.network.server.handshake_queue import AUTHENTICATION_TIMEOUT_S, HandshakeQueue


class Client:
    def __init__(self) -> None:
        self.has_begun_login = True
        self.is_kept_waiting = False
        self.is_turned_away = False

    def reject(self, reason: str) -> None:
        self.is_turned_away = True


async def test_started_handshakes_go_first_and_a_turn_is_limited() -> None:
    now_s = 0.0
    done: list[str] = []
    handshakes = HandshakeQueue(asyncio.get_running_loop(), lambda: now_s)

    def step(name: str) -> None:
        nonlocal now_s
        done.append(name)
        now_s += module.TURN_S / 2

    for name in ("first", "second", "third"):
        handshakes.step(lambda name=name: step(name))  # type: ignore[misc]
    handshakes.step(lambda: step("begun"), has_begun=True)
    asyncio.get_running_loop().call_soon(done.append, "others")
    for _ in range(4):
        await asyncio.sleep(0)
    assert done == ["begun", "first", "others", "second", "third"]


class Bench:
    """A queue whose steps take a millisecond each."""

    def __init__(self):
        self.now_s, self.done = 0.0, []
        self.handshakes = HandshakeQueue(asyncio.get_running_loop(), lambda: self.now_s)

    def add(self, names, queue_key=None, has_begun=False):
        steps = [partial(self._step, name) for name in names]
        for step in steps:
            self.handshakes.step(step, queue_key, has_begun=has_begun)
        return steps

    def _step(self, name):
        self.done.append(name)
        self.now_s += 0.001

    async def run_until_done(self, count):
        while len(self.done) < count:
            await asyncio.sleep(0)
        return self.done[:count]


async def test_under_overload_the_newest_go_first_and_the_oldest_keep_a_share() -> None:
    bench = Bench()
    cancelled, *_ = bench.add(range(9))
    assert bench.handshakes.count_overloaded() == 0
    bench.handshakes.cancel(cancelled)
    bench.now_s += module.OVERLOAD_AFTER_S
    assert bench.handshakes.count_overloaded() == 8
    assert await bench.run_until_done(8) == [8, 7, 6, 1, 5, 4, 3, 2]


async def test_queues_take_turns() -> None:
    bench = Bench()
    bench.add(range(100), "clients")
    bench.add("ab", "nodes")
    assert await bench.run_until_done(6) == [0, "a", 1, "b", 2, 3]


async def test_started_handshakes_cannot_block_new_ones() -> None:
    bench = Bench()
    bench.add(range(100), has_begun=True)
    bench.add(["new"])
    await asyncio.sleep(0)
    assert bench.done[-1] == "new" and len(bench.done) < 10


@pytest.mark.parametrize(("others_s", "steps"), [(0.001, 5), (0.1, 25), (3, 50)])
async def test_a_turn_grows_with_the_other_work_up_to_a_limit(others_s, steps) -> None:
    bench = Bench()
    bench.add(range(100))
    bench.now_s += others_s
    await asyncio.sleep(0)
    assert steps <= len(bench.done) <= steps + 1


async def test_a_step_that_fails_does_not_hold_up_others() -> None:
    done: list[str] = []
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(lambda *_: done.append("told"))
    handshakes = HandshakeQueue(loop, lambda: 0.0)
    handshakes.step(lambda: [][1])
    handshakes.step(lambda: done.append("next"))
    for _ in range(3):
        await asyncio.sleep(0)
    assert done == ["told", "next"]


async def test_time_runs_only_while_the_client_is_the_one_to_act() -> None:
    handshakes = HandshakeQueue(asyncio.get_running_loop(), lambda: 0.0)
    silent, waiting = Client(), Client()
    waiting.is_kept_waiting = True
    for each in (silent, waiting):
        handshakes.begin(each)
    handshakes.tick(AUTHENTICATION_TIMEOUT_S, is_crowded=False)
    assert silent.is_turned_away and not waiting.is_turned_away
    waiting.is_kept_waiting = False
    handshakes.tick(AUTHENTICATION_TIMEOUT_S - 1, is_crowded=False)
    waiting.is_kept_waiting = True
    handshakes.tick(60, is_crowded=False)
    waiting.is_kept_waiting = False
    handshakes.tick(0.5, is_crowded=False)
    assert not waiting.is_turned_away
    handshakes.tick(0.5, is_crowded=False)
    assert waiting.is_turned_away
