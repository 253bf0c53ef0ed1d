"""A commit skips the wait for a sync only if a disk is known to have the records."""

import asyncio

import pytest

from broker.coordinator.transactions.marker_sender import MarkerSender
from broker.coordinator.transactions.partition_checks import PartitionChecks
from broker.coordinator.transactions.transaction_shard import TransactionShard
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from tests.faults.simulation.power_cluster import DURABLE, LEDGER, PowerCluster
from tests.faults.simulation.transaction_history import Outcome
from tests.faults.simulation.transactional_producer import NEWER, OLDER
from tests.support.hung_syncs import HungSyncs
from tests.support.requests_in_memory import TOPIC_RESOURCE

pytestmark = [
    pytest.mark.extended,
    pytest.mark.parametrize("dialect", [OLDER, NEWER], ids=["reused epoch", "own epoch"]),
]

NO_SYNCS = {"flush.messages": 1_000_000}


def call_before(monkeypatch, owner, name, action):
    original = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *each: (action(), original(*each))[1])


async def commit(producer):
    for partition in (0, 1):
        await producer.send(partition, [b"paid"])
    assert await producer.end(is_commit=True) is Outcome.OK


async def commit_and_change(cluster, producer, topic, monkeypatch):
    """The topic stops syncing between the decision and the markers. Returns the function that sends those."""
    held = []
    with monkeypatch.context() as patches:
        patches.setattr(MarkerSender, "send", lambda *each: held.append(each))
        await commit(producer)
    await cluster.configure(TOPIC_RESOURCE, topic, NO_SYNCS)
    await asyncio.sleep(1)
    return lambda: MarkerSender.send(*held[0])


def test_where_every_write_is_synced_a_commit_takes_two_round_trips_and_survives(monkeypatch, dialect):
    cluster, calls, round_trip_s = PowerCluster(3, DURABLE), [], 0.1
    call_before(monkeypatch, PartitionChecks, "_check_elsewhere", lambda: calls.append(cluster.loop.now))

    async def test():
        producer = await cluster.transactional_producer(dialect)
        await commit(producer)
        await asyncio.sleep(1)
        assert len(calls) == 2, "each of the two leaders is asked once"
        network, hosts = cluster.loop.network, {each.host for each in cluster.machines}
        network.delay = lambda *link: round_trip_s / 2 if hosts.issuperset(link) else 0.0001
        await commit(producer)
        assert cluster.loop.now - calls[-1] < 3.5 * round_trip_s  # A fetch may be on its way.
        await cluster.restart()
        assert await cluster.read_ledger() == [[b"paid"] * 2] * 2

    cluster.run(test)


def test_markers_are_synced_before_the_completion_although_their_setting_has_changed(monkeypatch, dialect):
    cluster, unsynced = PowerCluster(3, DURABLE), []

    def note_unsynced():
        unsynced.extend(cluster.leader_log(LEDGER, each).unflushed_messages for each in (0, 1))

    async def test():
        send_markers = await commit_and_change(
            cluster, await cluster.transactional_producer(dialect), LEDGER, monkeypatch
        )
        call_before(monkeypatch, TransactionShard, "_complete", note_unsynced)
        send_markers()
        await cluster.until(lambda: unsynced)
        assert unsynced == [0, 0]

    cluster.run(test)


def test_the_next_transaction_writes_nothing_before_the_completion_is_synced(monkeypatch, dialect):
    cluster = PowerCluster(3, DURABLE)

    async def test():
        producer = await cluster.transactional_producer(dialect)
        send_markers = await commit_and_change(cluster, producer, TRANSACTION_STATE_TOPIC, monkeypatch)
        syncs = HungSyncs(cluster.nodes[3], f"/data/{TRANSACTION_STATE_TOPIC}")
        try:
            sending = asyncio.ensure_future(producer.send(0, [b"next"]))
            await asyncio.sleep(0.02)
            send_markers()
            await asyncio.sleep(1)
            assert cluster.leader_log(LEDGER).log_end_offset == 2, "the first record and its marker"
        finally:
            syncs.end()
        await sending
        assert cluster.leader_log(LEDGER).log_end_offset == 3

    cluster.run(test)
