"""The share coordinator: epochs, snapshots and updates, loading, and the pruning of its log."""

from __future__ import annotations

import random

import pytest

from broker.coordinator.share_state.values import (
    Call,
    Delete,
    Initialize,
    Read,
    ReadSummary,
    StateBatch,
    StateResult,
    Write,
)
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from tests.unit.broker.coordinator.share_state.bench import KEY, OTHER, PARTITION, StateBench, image_with

INTERVAL_MS = 300_000


def write(start_offset: int, *batches: StateBatch, count: int = 0) -> Write:
    return Write(1, 0, start_offset, count, batches)


async def started(**settings: int) -> StateBench:
    bench = await StateBench(None, None, **settings).load()
    assert bench.call(Initialize(1, -1)) == StateResult()
    return bench


# ---- calls


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (Initialize(4, 0), ErrorCode.FENCED_STATE_EPOCH),
        (Initialize(-1, 0), ErrorCode.INVALID_REQUEST),
        (Read(6), ErrorCode.FENCED_LEADER_EPOCH),
        (Read(-1), ErrorCode.INVALID_REQUEST),
        (Write(4, 7, 9, 0, ()), ErrorCode.FENCED_STATE_EPOCH),
        (Write(5, 6, 9, 0, ()), ErrorCode.FENCED_LEADER_EPOCH),
        (Write(-1, 7, 9, 0, ()), ErrorCode.INVALID_REQUEST),
        (Write(5, -1, 9, 0, ()), ErrorCode.INVALID_REQUEST),
    ],
)
async def test_old_epochs_are_fenced_after_a_load_too(call: Call, error: ErrorCode) -> None:
    bench = await started()
    bench.call(Read(7))
    bench.call(Initialize(5, 3))
    assert bench.call(call).error == error
    await bench.load()
    assert bench.call(call).error == error
    assert bench.kinds() == "SuS"


async def test_unknown_partitions() -> None:
    bench = await started()
    for call in (Initialize(1, 0), Delete(), ReadSummary()):
        for key in (KEY._replace(partition=2), KEY._replace(topic_id=Uuid(b"u" * 16))):
            assert bench.call(call, key).error == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        assert bench.call(call, KEY._replace(partition=-1)).error == ErrorCode.INVALID_REQUEST
    assert bench.call(Read(0), OTHER).message == "Read operation on uninitialized share partition not allowed."
    assert bench.call(write(0), OTHER).error == ErrorCode.INVALID_REQUEST
    assert bench.call(ReadSummary(), OTHER) == bench.call(Delete(), OTHER) == StateResult()
    assert bench.kinds() == "S"


async def test_calls_that_come_late_or_twice_move_nothing_back() -> None:
    bench = await started()
    early, late = write(0, StateBatch(2, 9, 0, 1), count=1), write(4, StateBatch(6, 7, 2, 2), count=2)
    for call in (early, late, early, write(4, count=0), write(-1, count=9), Initialize(1, -1)):
        assert bench.call(call) == StateResult()
    assert bench.call(Read(0)).batches == [(4, 5, 0, 1), (6, 7, 2, 2), (8, 9, 0, 1)]
    assert bench.call(ReadSummary()) == StateResult(state_epoch=1, start_offset=4, delivery_complete_count=2)


async def test_new_start_offsets_drop_all_deliveries() -> None:
    bench = await started()
    bench.call(write(5, StateBatch(7, 9, 2, 1), count=3))
    bench.call(Initialize(1, 2))
    assert bench.call(Read(0)) == StateResult(state_epoch=1, start_offset=2, batches=[])
    assert bench.call(ReadSummary()).delivery_complete_count == 0


async def test_no_answer_shows_a_write_before_it_is_committed() -> None:
    bench = await started()
    bench.log.is_held = True
    written, read = bench.later(KEY, write(5)), bench.later(KEY, ReadSummary())
    assert not written.done() and not read.done()
    bench.time.pass_ms(5000)
    assert written.result().error == read.result().error == ErrorCode.COORDINATOR_NOT_AVAILABLE


# ---- the log


async def test_a_snapshot_follows_so_many_updates_also_across_a_load() -> None:
    bench = await started(updates_per_snapshot=3)
    for offset in range(9):
        bench.call(write(0, StateBatch(2 * offset, 2 * offset, 2, 1)))
        if offset == 1:
            await bench.load()
    assert bench.kinds() == "SuuuSuuuSu"
    assert [each.first_offset for each in bench.call(Read(0)).batches] == list(range(0, 18, 2))


@pytest.mark.parametrize("seed", range(5))
async def test_a_shard_from_the_pruned_log_equals_the_live_one(seed: int) -> None:
    draw = random.Random(seed)
    bench = await started(updates_per_snapshot=4, records_between_prunings=20, load_buffer_bytes=2000)
    for step in range(200):
        batch = StateBatch(
            at := step + draw.randrange(9), at + draw.randrange(4), draw.choice((0, 2)), draw.randint(1, 3)
        )
        calls: list[Call] = [Write(step, step, step, 0, [batch]), Read(step), Initialize(step, step), Delete()]
        bench.call(draw.choices(calls, (20, 2, 2, 1))[0], draw.choice((KEY, KEY, KEY, OTHER)))
        bench.time.pass_ms(draw.choice((0, 10, 40_000)))
        if step % 10 == 0:
            live = dict(bench.shard.states)
            assert (await bench.load()).shard.states == live
            bench.time.pass_ms(draw.choice((0, INTERVAL_MS)))
    assert bench.log.partition(PARTITION).start_offset > 100


async def test_a_cold_partition_does_not_hold_the_log_back_and_an_idle_log_rests() -> None:
    bench = await started(updates_per_snapshot=2)
    bench.call(Initialize(1, 77), OTHER)
    for offset in range(10):
        bench.call(write(offset))
    bench.time.pass_ms(3 * INTERVAL_MS)
    assert bench.kinds() == "SS"
    end_offset = bench.log.partition(PARTITION).end_offset
    bench.time.pass_ms(10 * INTERVAL_MS)
    assert bench.log.partition(PARTITION).end_offset == end_offset
    await bench.load()
    assert [bench.call(ReadSummary(), key).start_offset for key in (KEY, OTHER)] == [9, 77]


async def test_a_busy_log_is_pruned_before_its_time() -> None:
    bench = await started(updates_per_snapshot=10, records_between_prunings=50)
    bench.call(Initialize(1, 77), OTHER)
    for offset in range(500):
        bench.call(write(offset))
        bench.time.pass_ms(1)
    assert len(bench.kinds()) <= 100


@pytest.mark.parametrize("hindrance", ["is_held", "is_synced"])
async def test_old_records_stay_until_their_snapshot_is_committed_and_on_disk(hindrance: str) -> None:
    bench = await started(updates_per_snapshot=0)
    setattr(bench.log, hindrance, hindrance == "is_held")
    bench.later(KEY, write(5))
    bench.time.pass_ms(INTERVAL_MS + 1000)
    assert bench.log.partition(PARTITION).start_offset == 0
    bench.log.is_held, bench.log.is_synced = False, True
    bench.log.advance(PARTITION)
    bench.time.pass_ms(1000)
    assert bench.log.partition(PARTITION).start_offset > 0


async def test_a_load_removes_the_state_of_deleted_topics() -> None:
    bench = await started()
    bench.image = image_with()
    await bench.load()
    bench.time.pass_ms(0)
    assert [record.value is None for record in bench.log.records(PARTITION)] == [False, True]
    assert bench.kinds() == ""
