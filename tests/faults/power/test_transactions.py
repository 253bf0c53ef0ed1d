"""No transaction hangs after a loss, and only a stored decision commits records."""

import asyncio
from unittest.mock import patch

import pytest

from broker.coordinator.transactions.marker_sender import MarkerSender
from tests.faults.simulation.power_cluster import DURABLE, LEDGER, WITHOUT_SYNCS, PowerCluster, try_commit
from tests.faults.simulation.transaction_history import Outcome
from tests.faults.simulation.transactional_producer import NEWER, OLDER
from tests.support.requests_in_memory import TOPIC_RESOURCE

STATE, OFFSETS = "__transaction_state-0", "__consumer_offsets-0"
LOGS = ("ledger-0", "ledger-1", OFFSETS)

pytestmark = [
    pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.extended)]),
    pytest.mark.parametrize("dialect", [OLDER, NEWER], ids=["reused epoch", "own epoch"]),
]


async def send(producer, value):
    for partition in (0, 1):
        await producer.send(partition, [value])


async def end(producer, is_commit=True):
    assert await producer.end(is_commit=is_commit) is Outcome.OK
    await asyncio.sleep(1)


async def commit_anew(cluster, dialect, value):
    producer = await cluster.transactional_producer(dialect)
    await send(producer, value)
    await end(producer)


@pytest.mark.parametrize("is_commit", [True, False])
def test_a_lost_marker_is_written_again(size, dialect, is_commit):
    cluster = PowerCluster(size, WITHOUT_SYNCS)

    async def test():
        await cluster.write([b"input"])
        producer = await cluster.transactional_producer(dialect)
        await send(producer, b"paid")
        await producer.commit_offsets("billing", {0: (1, -1)})
        cluster.write_back()
        await end(producer, is_commit)
        await send(producer, b"next")
        cluster.write_back(STATE)
        await cluster.restart()
        assert await cluster.read_ledger() == [[b"paid"] * is_commit] * 2
        assert await cluster.group().awaited_offsets([0], is_stable=True) == {0: 1 if is_commit else -1}
        assert ("markers written again" if is_commit else "transactions aborted") in cluster.adjustments

    cluster.run(test)


@pytest.mark.parametrize("remembers", ["nothing", "the first commit"])
@pytest.mark.parametrize("returns", [True, False])
def test_a_forgotten_transaction_is_aborted_and_never_adopted(size, dialect, remembers, returns):
    cluster = PowerCluster(size, WITHOUT_SYNCS)

    async def test():
        await cluster.configure(TOPIC_RESOURCE, LEDGER, {"flush.messages": 1})
        producer = await cluster.transactional_producer(dialect)
        await send(producer, b"first")
        await end(producer)
        if remembers != "nothing":
            cluster.write_back()
        await send(producer, b"interrupted")
        await producer.commit_offsets("billing", {0: (0, -1)})
        cluster.write_back(*LOGS)
        await cluster.restart()
        if returns:
            await commit_anew(cluster, dialect, b"repeated")
        assert await cluster.read_ledger() == [[b"first", b"repeated"][: 1 + returns]] * 2
        assert await cluster.group().awaited_offsets([0], is_stable=True) == {0: -1}

    cluster.run(test)


def test_a_later_decision_does_not_commit_records_whose_abort_marker_is_lost(size, dialect):
    cluster = PowerCluster(size, WITHOUT_SYNCS)

    async def test():
        producer = await cluster.transactional_producer(dialect)
        await send(producer, b"aborted")
        cluster.write_back()
        await end(producer, is_commit=False)
        await send(producer, b"lost")
        await end(producer)
        cluster.write_back(STATE)
        await cluster.restart()
        assert await cluster.read_ledger() == [[], []]

    cluster.run(test)


@pytest.mark.parametrize("settings", [{}, WITHOUT_SYNCS], ids=["default", "without syncs"])
def test_a_surviving_producer_cannot_commit_the_rest_of_its_transaction(size, dialect, settings):
    cluster = PowerCluster(size, settings)

    async def test():
        producer = await cluster.transactional_producer(dialect)
        await send(producer, b"half")
        cluster.write_back("ledger-0", STATE)
        await cluster.restart()
        assert await producer.end(is_commit=True) is not Outcome.OK
        await commit_anew(cluster, dialect, b"whole")
        assert await cluster.read_ledger() == [[b"whole"]] * 2

    cluster.run(test)


@pytest.mark.parametrize("is_durable", [False, True])
def test_a_restart_that_lost_nothing_adjusts_nothing(size, dialect, is_durable):
    cluster = PowerCluster(size, DURABLE if is_durable else {})

    async def test():
        producer = await cluster.transactional_producer(dialect)
        await send(producer, b"before")
        assert await try_commit(cluster.group(), 50)
        await cluster.restart(loses_power=is_durable)
        await send(producer, b"after")
        await end(producer)
        assert await cluster.read_ledger() == [[b"before", b"after"]] * 2
        assert await cluster.group().awaited_offsets([0]) == {0: 50}
        assert (cluster.adjustments, cluster.unclean_elections) == ("", 0)

    cluster.run(test)


@pytest.mark.extended
def test_a_synced_transaction_is_whole_or_absent_at_every_step_of_its_commit(size, dialect):
    """Three nodes sync it because one of its topics has flush.messages=1."""
    cluster = PowerCluster(size)

    def disk_steps():
        return sum(each.disk.steps for each in cluster.machines)

    async def test():
        if size > 1:
            await cluster.configure(TOPIC_RESOURCE, LEDGER, {"flush.messages": 1})
        await cluster.write([b"input"] * 200)
        cluster.write_back()
        outcomes = set()
        for step in range(1, 200):
            producer, value = await cluster.transactional_producer(dialect), b"%d" % step
            await send(producer, value)
            await producer.commit_offsets("billing", {0: (step, -1)})
            last_step, ending = disk_steps() + step, asyncio.ensure_future(producer.end(is_commit=True))
            while disk_steps() < last_step and not ending.done():
                await asyncio.sleep(0.0001)
            is_acknowledged = not ending.cancel()
            cluster.write_back((*LOGS, STATE)[step % 4])
            await cluster.restart()
            found = {value in each for each in await cluster.read_ledger()}
            found.add(await cluster.group().awaited_offsets([0], is_stable=True) == {0: step})
            assert found == {True} or (found == {False} and not is_acknowledged), step
            outcomes |= found
            if is_acknowledged:
                break
        assert is_acknowledged
        assert outcomes == {False, True}

    cluster.run(test)


def test_a_decision_without_its_completion_does_not_cover_the_next_transaction(size, dialect):
    cluster = PowerCluster(size, WITHOUT_SYNCS)
    send_markers = MarkerSender.send

    def write_back_and_send(*arguments):
        cluster.write_back(STATE)
        send_markers(*arguments)

    async def test():
        producer = await cluster.transactional_producer(dialect)
        await send(producer, b"decided")
        cluster.write_back()
        with patch.object(MarkerSender, "send", write_back_and_send):
            await end(producer)
        await send(producer, b"next")
        cluster.write_back("ledger-0")
        await cluster.restart()
        assert await cluster.read_ledger() == [[b"decided"]] * 2
        await commit_anew(cluster, dialect, b"repeated")
        assert await cluster.read_ledger() == [[b"decided", b"repeated"]] * 2

    cluster.run(test)


def test_a_trim_does_not_move_an_earlier_loss_into_an_open_transaction(size, dialect):
    cluster = PowerCluster(size)

    async def test():
        await cluster.restart()
        producer = await cluster.transactional_producer(dialect)
        await producer.send(0, [b"trimmed", b"kept"])
        cluster.leader_log(LEDGER).advance_log_start_offset(1)
        await asyncio.sleep(2)
        await cluster.stop(*cluster.machines)
        await cluster.boot()
        await cluster.until_healthy()
        await asyncio.sleep(2)
        await end(producer)
        assert await cluster.read(LEDGER) == [b"kept"]

    cluster.run(test)
