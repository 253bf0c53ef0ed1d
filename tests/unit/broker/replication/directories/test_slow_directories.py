"""The thread that changes the logs of a slow directory: it keeps the order, needs few thread hops, and distinguishes a
slow disk from a busy host."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from broker.environment.environment import Executor, ThreadWaits
from broker.replication.directories.slow_directories import (
    SLOW_WRITE_S,
    STRETCH_S,
    DirectoryThread,
    SlowDirectories,
    WorkResult,
)


class Times:
    def __init__(self) -> None:
        self.now_s = 100.0

    def monotonic(self) -> float:
        return self.now_s

    def wall_ms(self) -> int:
        raise NotImplementedError


class Hops:
    """An executor that counts its jobs, and runs them in the next iteration of the loop."""

    def __init__(self) -> None:
        self.count = 0
        self.is_closed = False

    def run[T](self, function: Callable[..., T], *arguments: object) -> asyncio.Future[T]:
        self.count += 1
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        asyncio.get_running_loop().call_soon(
            lambda: future.cancel() if self.is_closed else future.set_result(function(*arguments))
        )
        return future

    def lane(self, name: str, threads: int = 1) -> Executor:
        return self

    def close(self) -> None:
        self.is_closed = True


@pytest.fixture
def times() -> Times:
    return Times()


@pytest.fixture
def hops() -> Hops:
    return Hops()


@pytest.fixture
def slow(times: Times) -> SlowDirectories:
    return SlowDirectories(times, lambda: ThreadWaits(0.0, None))


@pytest.fixture
def thread(times: Times, hops: Hops, slow: SlowDirectories) -> DirectoryThread:
    return DirectoryThread("d", hops, times, slow, lambda: ThreadWaits(0.0, None))


async def test_jobs_from_one_loop_iteration_share_one_thread_hop(
    thread: DirectoryThread, hops: Hops, slow: SlowDirectories
) -> None:
    order: list[str] = []

    def work(number: int) -> None:
        thread.run(lambda: order.append(f"do {number}"), lambda _: order.append(f"{number}"))

    for number in range(20):
        work(number)
    await thread.finish()
    assert order == [f"do {number}" for number in range(20)] + [f"{number}" for number in range(20)]
    assert hops.count == 1
    assert not slow.slow


async def test_a_slow_job_is_reported_before_the_rest_is_done(
    thread: DirectoryThread, hops: Hops, times: Times, slow: SlowDirectories
) -> None:
    order: list[str] = []

    def work(name: str, seconds: float) -> None:
        def do() -> None:
            order.append(f"do {name}")
            times.now_s += seconds

        thread.run(do, lambda _: order.append(name))

    work("a", STRETCH_S / 2)
    work("b", STRETCH_S)
    work("c", 0.0)
    await thread.finish()
    assert order == ["do a", "do b", "a", "b", "do c", "c"]
    assert hops.count == 2
    assert not slow.is_slow("d")
    work("slow", 2 * SLOW_WRITE_S)
    await thread.finish()
    assert slow.is_slow("d")


async def test_an_error_affects_only_its_own_job(thread: DirectoryThread) -> None:
    outcomes: list[WorkResult | None] = []

    def fail() -> Any:
        raise ValueError("no")

    for do in (lambda: 1, fail, lambda: 2):
        thread.run(do, outcomes.append)
    await thread.finish()
    assert [each and (each.value, type(each.error)) for each in outcomes] == [
        (1, type(None)),
        (None, ValueError),
        (2, type(None)),
    ]


async def test_jobs_that_will_not_run_are_notified(thread: DirectoryThread, hops: Hops) -> None:
    outcomes: list[WorkResult | None] = []
    hops.close()
    thread.run(lambda: 1, outcomes.append)
    await thread.finish()
    assert outcomes == [None]


@pytest.mark.parametrize(("writes_s", "slow_for_s"), [([0.03], 0.3), ([0.03] * 4, 1.2), ([60], 5)])
def test_the_time_on_the_thread_follows_the_time_that_writes_have_lost(
    times: Times, slow: SlowDirectories, writes_s: list[float], slow_for_s: float
) -> None:
    for took_s in writes_s:
        slow.took_long("d", took_s, is_slow=True)
    times.now_s += slow_for_s - 0.01
    assert slow.is_slow("d")
    times.now_s += 0.02
    assert not slow.is_slow("other") and not slow.slow, "a directory without further writes recovers too"
