"""Stored positions that disagree with the log, and loaded share partitions that disagree with the stored position."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from broker.coordinator.share_state.values import Delete, Initialize, ReadSummary, StateBatch, StateResult, Write
from broker.sharing import share_partition
from broker.sharing.in_flight import ACCEPT
from broker.sharing.state_recovery import find_truncation
from protocol.errors import ErrorCode
from protocol.extensions.log_recovery import LOSSES_MAX, UNKNOWN, Loss
from protocol.metadata.topics import PartitionChangeRecord
from storage.checkpoints import EpochEntry
from tests.support.waiting import until
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, batch, mini_node, produce
from tests.unit.broker.sharing.members import KNOWN, PROPERTIES, initialize, key_of, member_of

THREE = [b"a", b"b", b"c"]


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[MiniNode]:
    async with mini_node(tmp_path, PROPERTIES, known=KNOWN) as running:
        await running.create_topic("t")
        await initialize(running)
        yield running


async def begin_epoch(node: MiniNode) -> None:
    await node.publish(PartitionChangeRecord(topic_id=key_of(node).topic_id, partition_id=0, leader=1))


@pytest.mark.parametrize(
    ("start", "end", "epochs", "truncation"),
    [
        (10, 10, [(0, 0), (2, 0), (9, 10)], None),
        (10, 10, [(2, 0), (9, 4)], 4),
        (0, 10, [(2, 0), (9, 4)], 4),
        (0, 30, [(2, 0)], 20),
        (0, 10, [(2, 0), (4, 4), (9, 15)], 4),  # A restart, and another one before the first fetch.
        (0, 10, [(2, 0), (3, 4), (9, 15)], None),  # Kafka has kept the share partition through a reassignment.
        (10, 10, [(2, 0), (4, 4), (9, 15)], None),  # A seek by Kafka.
        (0, 18, [(2, 0), (3, 4), (9, 15)], 4),
        (0, 30, [(2, 0), (3, 4)], 4),
        (5, 5, [(7, 12)], None),  # Retention has removed the records of the stored epoch.
        (0, 10, [(2, 0), (4, 10), (9, 15)], None),  # The state ends where its epoch ends.
        (0, 18, [(2, 0), (3, 4)], None),  # The current epoch has no records yet.
        (-1, -1, [], None),
    ],
)
def test_where_the_state_stops_matching_the_log(start, end, epochs, truncation) -> None:
    stored = StateResult(start_offset=start, batches=[StateBatch(start, end - 1, 2, 1)] * (end > start))
    assert find_truncation(stored, 2, 9, [EpochEntry(*each) for each in epochs], 20, ()) == truncation


@pytest.mark.parametrize(
    ("losses", "truncation"),
    [
        ([(3, 4)], 4),
        ([(2, 0)], None),  # The state is from after the loss.
        ([(5, 10)], None),
        ([(2, 0), (5, 7), (6, 8)], 7),
        ([(3, UNKNOWN)], 4),
        ([(5 + each, 10 + each) for each in range(LOSSES_MAX - 1)], None),
        ([(5 + each, 10 + each) for each in range(LOSSES_MAX)], 4),
    ],
)
def test_stored_losses_decide_where_the_epochs_do_not(losses, truncation) -> None:
    epochs = [EpochEntry(2, 0), EpochEntry(3, 4), EpochEntry(30, 19)]
    stored_losses = [Loss(*each, time_ms=0) for each in losses]
    assert find_truncation(StateResult(start_offset=10), 2, 30, epochs, 20, stored_losses) == truncation


@pytest.mark.parametrize("new_count", [0, 3, 30])
@pytest.mark.parametrize("start_offset", [0, 8])
async def test_records_that_replace_lost_ones_are_delivered(
    node: MiniNode, client: WireClient, caplog: pytest.LogCaptureFixture, start_offset: int, new_count: int
) -> None:
    await produce(client, "t", batch(*THREE))
    done = Write(1, 0, start_offset, 8 - start_offset, [StateBatch(0, 7, 2, 1)])
    await node.services.share_persister.call(key_of(node), done)
    await begin_epoch(node)
    if new_count:
        await produce(client, "t", batch(*[b"new"] * new_count))
    async with member_of(node, "a") as member:
        member.send_fetch()
        await until(lambda: list(node.services.sharing.views()))
        if not new_count:
            await produce(client, "t", batch(b"new"))
        ((delivered,),) = [each.acquired_records for each in (await member.answer()).responses[0].partitions]
    assert (delivered.first_offset, delivered.last_offset) == (3, 2 + max(new_count, 1))
    assert "up to offset 8 in t-0" in caplog.text and "from offset 3 on" in caplog.text
    summary = await node.services.share_persister.call(key_of(node), ReadSummary())
    assert summary.start_offset + summary.delivery_complete_count == 3


async def test_a_seek_past_the_end_continues_at_the_end(node: MiniNode, client: WireClient) -> None:
    await initialize(node, epoch=2, start_offset=1000)
    async with member_of(node, "a") as member:
        await member.fetch(max_wait_ms=0)
        await produce(client, "t", batch(*THREE))
        assert await member.acquire() == [(0, 2, 1)]


async def test_a_seek_into_the_current_epoch_is_no_truncation(node: MiniNode, client: WireClient) -> None:
    await begin_epoch(node)
    await produce(client, "t", batch(*THREE))
    await initialize(node, epoch=2, start_offset=2)
    async with member_of(node, "a") as member:
        assert await member.acquire() == [(2, 2, 1)]


async def test_a_new_epoch_of_the_same_leader_is_no_truncation(node: MiniNode, client: WireClient) -> None:
    async with member_of(node, "a") as member:
        await member.fetch(max_wait_ms=0)
        await begin_epoch(node)
        await produce(client, "t", batch(*THREE))
        await member.fetch()
        assert await member.acknowledge((0, 1, ACCEPT)) == ErrorCode.NONE
    await until(lambda: not node.services.sharing.partitions_count)
    async with member_of(node, "b") as member:
        assert await member.acquire() == [(2, 2, 2)]


@pytest.mark.parametrize("is_same_session", [False, True])
@pytest.mark.parametrize(
    ("calls", "first_offset"),
    [
        ([Initialize(2, 0)], 0),
        ([Initialize(1, 0)], 0),
        ([Initialize(1, 5)], 5),
        ([Delete(), Initialize(1, -1)], 0),
    ],
)
async def test_a_new_position_takes_effect_while_an_old_session_is_open(
    node: MiniNode, client: WireClient, monkeypatch: pytest.MonkeyPatch, calls, first_offset: int, is_same_session: bool
) -> None:
    monkeypatch.setattr(share_partition, "VERIFY_INTERVAL_S", 0 if is_same_session else 3600)
    await produce(client, "t", batch(*THREE))
    async with member_of(node, "frozen") as frozen, member_of(node, "new") as new:
        await frozen.fetch()
        assert await frozen.acknowledge((0, 2, ACCEPT)) == ErrorCode.NONE
        await produce(client, "t", batch(*THREE))
        for call in calls:
            assert (await node.services.share_persister.call(key_of(node), call)).error == ErrorCode.NONE
        assert await (frozen if is_same_session else new).acquire() == [(first_offset, 5, 1)]
