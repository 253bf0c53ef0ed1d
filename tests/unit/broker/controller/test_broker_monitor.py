"""A broker whose connection breaks is fenced at once if its listener refuses connections, and keeps its session if
there is any sign of life."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import pytest

from broker.controller import broker_monitor
from broker.controller.broker_monitor import BrokerMonitor
from broker.controller.heartbeats import BrokerIncarnation
from protocol.errors import ErrorCode
from tests.support.waiting import until
from tests.unit.broker.controller.test_controller import Node, heartbeat, registration


@pytest.fixture(autouse=True)
def without_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(broker_monitor, "TRIES_S", (0.0, 0.0, 0.0))
    monkeypatch.setattr(broker_monitor, "FIRST_TRIES_S", (0.0, 0.0, 0.0))


class Connection:
    def __init__(self) -> None:
        self.on_lost: Callable[[], None] | None = None

    def break_off(self) -> None:
        assert self.on_lost is not None
        self.on_lost()


class Bench:
    """Brokers 1 (of this process) and 2, both unfenced; `refuses` controls the listener of broker 2. It accepts at
    first, unless `is_reachable` is false."""

    def __init__(self, *, is_reachable: bool = True, listener_name: str = "PLAINTEXT") -> None:
        self.node = Node(local_incarnation=1)
        self.tries: list[tuple[str, int]] = []
        self.refuses: Callable[[], bool] = lambda: not is_reachable
        self.watch = BrokerMonitor(1, self.node.controller, listener_name, self._accepts)
        self.node.loader.install(self.watch)
        self.broker = BrokerIncarnation(2, -1)

    async def _accepts(self, host: str, port: int, timeout_s: float) -> bool | None:
        self.tries.append((host, port))
        return not self.refuses()

    async def start(self) -> Connection:
        self.node.quorum.elect()
        await self.node.register(1, incarnation=1)
        self.broker = BrokerIncarnation(2, await self.node.register(2, incarnation=2))
        await self.rest()
        self.tries.clear()
        self.refuses = lambda: True
        return self.heard()

    def heard(self) -> Connection:
        connection = Connection()
        self.watch.on_heartbeat(self.broker, connection)
        return connection

    @property
    def is_fenced(self) -> bool:
        return self.node.cache.image.cluster.brokers[2].fenced

    async def rest(self) -> None:
        await until(lambda: not self.watch._checks and all(each.done() for each in self.watch._first_tries.values()))
        for _ in range(10):
            await asyncio.sleep(0)


@pytest.mark.parametrize("listener_name", ["PLAINTEXT", "UNKNOWN_TO_BROKERS"])
async def test_a_broken_connection_and_a_refusal_mean_death(listener_name: str) -> None:
    bench = Bench(listener_name=listener_name)
    connection = await bench.start()
    connection.break_off()
    await bench.rest()
    assert bench.is_fenced and bench.tries == [("h", 9092)]
    assert not bench.node.cache.image.cluster.brokers[1].fenced


async def test_the_kernel_closes_one_thing_after_the_other() -> None:
    bench = Bench()
    connection = await bench.start()
    answers = iter([False, True])
    bench.refuses = lambda: next(answers)
    connection.break_off()
    await bench.rest()
    assert bench.is_fenced and len(bench.tries) == 2


async def test_a_broker_that_still_listens_keeps_its_session() -> None:
    bench = Bench()
    connection = await bench.start()
    bench.refuses = lambda: False
    connection.break_off()
    await bench.rest()
    assert not bench.is_fenced and len(bench.tries) == 3


async def test_the_last_connection_counts() -> None:
    bench = Bench()
    first = await bench.start()
    second = bench.heard()
    first.break_off()
    await bench.rest()
    assert not bench.tries
    second.break_off()
    await bench.rest()
    assert bench.is_fenced


async def test_a_broker_that_makes_contact_meanwhile_is_alive() -> None:
    bench = Bench()
    connection = await bench.start()

    def refuses() -> bool:
        bench.node.clock.now_s += 1
        bench.node.controller.handle(heartbeat(*bench.broker, bench.node.loader.published_offset), 2)
        return True

    bench.refuses = refuses
    connection.break_off()
    await bench.rest()
    assert bench.tries and not bench.is_fenced


async def test_a_new_controller_probes_all_brokers_that_it_has_not_heard_from() -> None:
    bench = Bench()
    await bench.start()
    bench.node.quorum.depose()
    await bench.rest()
    assert not bench.tries
    bench.node.quorum.elect()
    await bench.rest()
    assert bench.is_fenced and len(bench.tries) == 1


async def test_a_broken_connection_to_one_that_is_no_controller_any_more_means_nothing() -> None:
    bench = Bench()
    connection = await bench.start()
    bench.node.quorum.depose()
    connection.break_off()
    await bench.rest()
    assert not bench.tries and not bench.is_fenced


async def test_a_restart_need_not_wait_for_the_session_of_the_dead() -> None:
    """Log directories are locked, so a process that holds them has outlived the one that held them before."""
    bench = Bench()
    connection = await bench.start()
    assert await bench.node.refused(registration(2, incarnation=3)) == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    bench.refuses = lambda: False
    connection.break_off()
    await bench.rest()
    elsewhere = registration(2, incarnation=3)
    elsewhere.log_dirs = registration(5).log_dirs
    assert await bench.node.refused(elsewhere) == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    assert await bench.node.register(2, incarnation=3) > bench.broker.epoch


async def test_a_broker_that_was_never_reached_keeps_its_session() -> None:
    """A refusal is no proof, because a firewall refuses as well, and so does `localhost` if it means another
    machine."""
    bench = Bench(is_reachable=False)
    connection = await bench.start()
    connection.break_off()
    await bench.rest()
    assert bench.tries and not bench.is_fenced
    bench.node.quorum.depose()
    bench.node.quorum.elect()
    await bench.rest()
    assert not bench.is_fenced


async def test_a_new_process_need_not_wait_for_the_session_of_one_that_was_never_reached() -> None:
    bench = Bench(is_reachable=False)
    await bench.start()
    bench.node.quorum.depose()
    bench.node.quorum.elect()
    await bench.rest()
    assert await bench.node.register(2, incarnation=3) > bench.broker.epoch


async def test_a_broker_that_begins_to_listen_late_is_reached_then() -> None:
    bench = Bench()
    answers = iter([True, False])
    bench.refuses = lambda: next(answers)
    connection = await bench.start()
    connection.break_off()
    await bench.rest()
    assert bench.is_fenced


async def test_a_new_incarnation_of_a_broker_has_to_be_reached_again() -> None:
    bench = Bench()
    connection = await bench.start()
    connection.break_off()
    bench.refuses = lambda: True
    await bench.rest()
    bench.broker = BrokerIncarnation(2, await bench.node.register(2, incarnation=3))
    await bench.rest()
    bench.heard().break_off()
    await bench.rest()
    assert not bench.is_fenced


async def test_an_unreachable_broker_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO")
    bench = Bench(is_reachable=False)
    await bench.start()
    assert caplog.text.count("Broker 2 cannot be reached from here at h:9092") == 1
    assert "Broker 1 cannot" not in caplog.text
