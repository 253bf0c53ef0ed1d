"""The runtime with a shard that only counts: the timing of replies, unloading and loading."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from broker.coordinator.runtime.coordinator import CoordinatorRuntime
from broker.coordinator.runtime.runtime_context import LOADS_MAX, RuntimeSettings
from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers, TransactionContext, TransactionMarker
from broker.coordinator.runtime.shard_context import LOAD_WAIT_MAX_S, ShardState
from protocol.coordinator.group import GroupMetadataKey, GroupMetadataValue
from protocol.coordinator.serde import GROUP_RECORDS, CoordinatorRecord, encode_key, encode_value
from protocol.errors import ApiError, DecodeError, ErrorCode, StorageError
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch
from protocol.records.builder import RecordsBuilder
from protocol.records.control import EndTransactionMarker, decode_end_transaction_marker
from protocol.schema import Buffer
from tests.support.coordinator_log import MemoryLog, VirtualTime

TOPIC = "__counters"
PARTITION = TopicPartition(TOPIC, 0)
TIMEOUT_MS = 5000


def record_of(name: str, number: int = 1) -> CoordinatorRecord:
    return CoordinatorRecord(GroupMetadataKey(group=name), GroupMetadataValue(generation=number), 3)


def batch_of(name: str, **settings: Any) -> bytes:
    record = record_of(name)
    assert record.value is not None
    builder = RecordsBuilder(0, **settings)
    builder.append(0, encode_key(record.key), encode_value(record.value, record.value_version))
    return builder.build()


class CountingShard:
    """The hard state is a sum for each name, stored in its last record. Adding "poison" makes the replay fail."""

    def __init__(self, topic_partition: TopicPartition, timers: ShardTimers) -> None:
        self.timers = timers
        self.sums: dict[str, int] = {}
        self.ended: list[tuple[int, bool]] = []
        self.in_transaction: dict[int, list[str]] = {}
        self.is_unloaded = False
        self.is_finished = False

    def decode(self, key: Buffer, value: Buffer | None) -> CoordinatorRecord:
        return GROUP_RECORDS.decode(key, value)

    def entity_of(self, record: CoordinatorRecord) -> str:
        key: Any = record.key
        name: str = key.group
        return name

    def replay(self, offset: int, timestamp_ms: int, producer_id: int, record: CoordinatorRecord) -> None:
        name = self.entity_of(record)
        value: Any = record.value
        if producer_id >= 0:
            self.in_transaction.setdefault(producer_id, []).append(name)
        if name == "poison" and self.is_finished:
            raise RuntimeError("this cannot be replayed")
        self.sums[name] = value.generation

    def replay_end_transaction(self, producer_id: int, is_commit: bool) -> list[str]:
        self.ended.append((producer_id, is_commit))
        return self.in_transaction.pop(producer_id, [])

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        yield
        self.is_finished = True

    def on_activated(self, progress):
        pass

    def on_unloaded(self) -> None:
        self.is_unloaded = True

    # ---- operations

    def add(self, name: str, number: int = 1) -> CoordinatorResult[int]:
        total = self.sums.get(name, 0) + number
        return CoordinatorResult(total, [record_of(name, total)])

    def read(self, name: str) -> CoordinatorResult[int]:
        return CoordinatorResult(self.sums.get(name, 0), waits_for_commit_of=(name,))


class Bench:
    def __init__(self, compression: int = 0) -> None:
        self.time = VirtualTime()
        self.log = MemoryLog()
        self.shards: list[CountingShard] = []
        self.results: dict[str, tuple[ErrorCode, int | None]] = {}
        settings = RuntimeSettings(
            "counting", write_timeout_ms=TIMEOUT_MS, load_buffer_bytes=1000, compression=compression
        )
        self.runtime: CoordinatorRuntime[CountingShard] = CoordinatorRuntime(
            TOPIC, settings, self._make, self.log, self.time, self.time
        )

    def _make(self, topic_partition: TopicPartition, timers: ShardTimers) -> CountingShard:
        self.shards.append(CountingShard(topic_partition, timers))
        return self.shards[-1]

    @property
    def shard(self) -> CountingShard:
        return self.shards[-1]

    async def load(self, leader_epoch: int = 0) -> None:
        self.log.partition(PARTITION).leader_epoch = leader_epoch
        self.runtime.elect(0, leader_epoch)
        await self.run_tasks()

    async def run_tasks(self) -> None:
        for _ in range(200):
            await asyncio.sleep(0)

    def do(self, label: str, operation: Callable[[CountingShard], CoordinatorResult[int]]) -> None:
        def complete(error: ErrorCode, reply: int | None) -> None:
            assert label not in self.results
            self.results[label] = error, reply

        self.runtime.perform(0, label, lambda shard, now_ms: operation(shard), complete)

    def add(self, label: str, name: str = "a", number: int = 1) -> None:
        self.do(label, lambda shard: shard.add(name, number))

    def read(self, label: str, name: str = "a") -> None:
        self.do(label, lambda shard: shard.read(name))


async def test_reply_leaves_at_once_when_the_high_watermark_follows() -> None:
    bench = Bench()
    await bench.load()
    bench.add("w", number=3)
    assert bench.results == {"w": (ErrorCode.NONE, 3)}
    assert bench.shard.sums == {"a": 3}


async def test_replies_wait_for_the_high_watermark_reads_too() -> None:
    bench = Bench()
    await bench.load()
    bench.log.is_held = True
    bench.add("w1")
    bench.add("w2")
    bench.read("read of a")
    bench.read("read of b", "b")
    assert bench.results == {"read of b": (ErrorCode.NONE, 0)}, "what is not seen is not waited for"
    bench.log.advance(PARTITION, 1)
    assert bench.results["w1"] == (ErrorCode.NONE, 1)
    assert "w2" not in bench.results and "read of a" not in bench.results
    bench.log.advance(PARTITION, 2)
    assert bench.results["w2"] == (ErrorCode.NONE, 2)
    assert bench.results["read of a"] == (ErrorCode.NONE, 2)


async def test_operations_wait_while_other_work_has_the_log() -> None:
    bench = Bench()
    await bench.load()
    held_up: list[Callable[[], None]] = []
    bench.log.held_up = held_up

    def complete(error: ErrorCode, _: None) -> None:
        bench.results["marker"] = error, None

    bench.add("w1")
    bench.runtime.complete_transaction(0, TransactionMarker(9, 3, 0, is_commit=True), complete)
    bench.add("w2")
    assert bench.results == {} and bench.log.records(PARTITION) == []
    bench.log.held_up = None
    for go_on in held_up:
        go_on()
    assert bench.results == {"w1": (ErrorCode.NONE, 1), "marker": (ErrorCode.NONE, None), "w2": (ErrorCode.NONE, 2)}
    assert list(bench.results) == ["w1", "marker", "w2"]


async def test_a_reply_without_read_dependencies_does_not_wait_and_others_do() -> None:
    bench = Bench()
    await bench.load()
    bench.log.is_held = True
    bench.add("w")
    bench.do("all", lambda shard: CoordinatorResult(7))
    bench.do("none", lambda shard: CoordinatorResult(8, waits_for_commit_of=()))
    assert bench.results == {"none": (ErrorCode.NONE, 8)}
    bench.log.advance(PARTITION)
    assert bench.results["all"] == (ErrorCode.NONE, 7)


async def test_replies_time_out_and_the_records_stay() -> None:
    bench = Bench()
    await bench.load()
    bench.log.is_held = True
    bench.add("w")
    bench.time.pass_ms(TIMEOUT_MS - 1)
    assert bench.results == {}
    bench.time.pass_ms(1)
    assert bench.results == {"w": (ErrorCode.REQUEST_TIMED_OUT, None)}
    assert bench.runtime.counters.timeouts == 1
    bench.log.advance(PARTITION)
    bench.read("r")
    assert bench.results["r"] == (ErrorCode.NONE, 1)


@pytest.mark.parametrize("error", [ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.MESSAGE_TOO_LARGE])
async def test_refused_append_changes_nothing(error: ErrorCode) -> None:
    bench = Bench()
    await bench.load()
    told: list[ErrorCode] = []
    bench.log.fail_with = error
    bench.do("w", lambda shard: CoordinatorResult(1, [record_of("a")], on_done=lambda code, now_ms: told.append(code)))
    assert bench.results == {"w": (error, None)}
    assert told == [error]
    assert bench.shard.sums == {}
    bench.log.fail_with = None
    bench.add("again")
    assert bench.results["again"] == (ErrorCode.NONE, 1)


async def test_log_that_has_gone_refuses_an_append(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Bench()
    await bench.load()

    def is_gone(partition: TopicPartition) -> int:
        raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR)

    monkeypatch.setattr(bench.log, "batch_size_max", is_gone)
    bench.do("w", lambda shard: CoordinatorResult(1, [record_of("a")], is_atomic=False))
    assert bench.results == {"w": (ErrorCode.KAFKA_STORAGE_ERROR, None)}
    assert bench.shard.sums == {}


async def test_failed_directory_is_reported_as_a_storage_error(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Bench()
    await bench.load()

    def fail(*arguments: object, **more: object) -> int:
        raise StorageError("/data", "it is gone")

    monkeypatch.setattr(bench.log, "append", fail)
    bench.add("w")
    assert bench.results == {"w": (ErrorCode.KAFKA_STORAGE_ERROR, None)}


async def test_operation_may_refuse_and_may_break() -> None:
    bench = Bench()
    await bench.load()

    def refuse(shard: CountingShard) -> CoordinatorResult[int]:
        raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND)

    def break_down(shard: CountingShard) -> CoordinatorResult[int]:
        raise ZeroDivisionError

    bench.do("refused", refuse)
    bench.do("broken", break_down)
    bench.do("unwritable", lambda shard: CoordinatorResult(1, [record_of("x" * 40_000)]))
    assert bench.results == {
        "refused": (ErrorCode.GROUP_ID_NOT_FOUND, None),
        "broken": (ErrorCode.UNKNOWN_SERVER_ERROR, None),
        "unwritable": (ErrorCode.UNKNOWN_SERVER_ERROR, None),
    }
    bench.add("w")
    assert bench.results["w"] == (ErrorCode.NONE, 1)


async def test_on_done_hears_of_the_commit_and_of_the_loss() -> None:
    bench = Bench()
    await bench.load()
    bench.log.is_held = True
    told: list[ErrorCode] = []
    for label in ("first", "second"):
        bench.do(
            label, lambda shard: CoordinatorResult(1, [record_of("a")], on_done=lambda code, now_ms: told.append(code))
        )
    assert told == []
    bench.log.advance(PARTITION, 1)
    assert told == [ErrorCode.NONE]
    bench.runtime.resign(0, 1)
    assert told == [ErrorCode.NONE, ErrorCode.NOT_COORDINATOR]


# ---- leadership


async def test_a_partition_that_is_not_led_has_no_coordinator() -> None:
    bench = Bench()
    bench.add("w")
    assert bench.results == {"w": (ErrorCode.NOT_COORDINATOR, None)}


async def test_requests_wait_while_a_shard_loads() -> None:
    bench = Bench()
    bench.runtime.elect(0, 0)
    bench.add("a")
    bench.read("a")
    assert bench.results == {}
    await bench.run_tasks()
    assert bench.results == {"a": (ErrorCode.NONE, 1)}
    assert bench.shard.sums == {"a": 1}


async def test_few_shards_load_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Bench()
    reading: list[int] = []
    go_on = asyncio.Event()
    read = bench.log.read

    async def held(topic_partition: TopicPartition, *arguments: Any) -> Any:
        reading.append(topic_partition.partition)
        await go_on.wait()
        return await read(topic_partition, *arguments)

    monkeypatch.setattr(bench.log, "read", held)
    count = 3 * LOADS_MAX
    for partition in range(count):
        bench.log.put(TopicPartition(TOPIC, partition), batch_of("a"))
        bench.runtime.elect(partition, 0)
    await bench.run_tasks()
    assert reading == list(range(LOADS_MAX))
    bench.runtime.resign(LOADS_MAX, None)
    bench.runtime.resign(0, None)
    await bench.run_tasks()
    assert reading == [*range(LOADS_MAX), LOADS_MAX + 1], "who gives up leaves its place to others"
    go_on.set()
    await bench.run_tasks()
    assert len(bench.runtime.active_shards()) == count - 2


async def test_a_slow_load_is_reported() -> None:
    bench = Bench()
    bench.runtime.elect(0, 0)
    bench.add("early")
    bench.time.pass_ms(LOAD_WAIT_MAX_S * 1000)
    bench.add("late")
    loading = (ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, None)
    assert bench.results == {"early": loading, "late": loading}
    await bench.run_tasks()
    assert bench.runtime.state(0) is ShardState.ACTIVE
    assert bench.shard.sums == {}


async def test_resigning_fails_requests_that_wait_for_a_load_before_it_returns() -> None:
    bench = Bench()
    bench.runtime.elect(0, 0)
    bench.add("early")
    bench.runtime.resign(0, 1)
    assert bench.results == {"early": (ErrorCode.NOT_COORDINATOR, None)}


async def test_resigning_fails_parked_requests_before_it_returns() -> None:
    bench = Bench()
    await bench.load()
    bench.log.is_held = True
    bench.add("w")
    bench.read("r")
    bench.shard.timers.schedule(("t",), 10, lambda now_ms: pytest.fail("a timer of a lost shard"))
    bench.runtime.resign(0, 1)
    assert bench.results == {"w": (ErrorCode.NOT_COORDINATOR, None), "r": (ErrorCode.NOT_COORDINATOR, None)}
    assert bench.shard.is_unloaded
    assert bench.log.partition(PARTITION).listeners == []
    bench.time.pass_ms(60_000)
    bench.add("late")
    assert bench.results["late"] == (ErrorCode.NOT_COORDINATOR, None)


async def test_commit_that_was_truncated_away_never_succeeds() -> None:
    """KAFKA-20634: the broker is demoted, its log is cut and grows again from the new leader, and the high watermark
    passes the offset, all before the coordinator is told to resign."""
    bench = Bench()
    await bench.load(leader_epoch=5)
    bench.log.is_held = True
    bench.add("lost")
    partition = bench.log.partition(PARTITION)
    partition.is_leader, partition.leader_epoch = False, 6
    bench.log.truncate(PARTITION, 0)
    other = RecordsBuilder(0)
    other.append(0, b"k", b"v")
    bench.log.put(PARTITION, other.build())
    bench.log.advance(PARTITION)
    assert bench.results == {}
    bench.add("refused")
    assert bench.results == {"refused": (ErrorCode.NOT_LEADER_OR_FOLLOWER, None)}
    bench.runtime.resign(0, 6)
    assert bench.results["lost"] == (ErrorCode.NOT_COORDINATOR, None)


async def test_renewed_leadership_keeps_the_state_and_the_promises() -> None:
    bench = Bench()
    await bench.load(leader_epoch=1)
    bench.log.is_held = True
    bench.add("w")
    partition = bench.log.partition(PARTITION)
    partition.leader_epoch = 2
    bench.log.advance(PARTITION)
    assert bench.results == {}, "reached in an epoch that the coordinator does not know yet"
    bench.runtime.elect(0, 2)
    assert bench.results == {"w": (ErrorCode.NONE, 1)}
    assert len(bench.shards) == 1
    bench.add("w2")
    assert bench.shard.sums == {"a": 2}


async def test_stale_leadership_notifications_are_ignored() -> None:
    bench = Bench()
    await bench.load(leader_epoch=4)
    bench.runtime.elect(0, 3)
    bench.runtime.resign(0, 4)
    bench.runtime.resign(1, 4)
    bench.add("w")
    assert bench.results == {"w": (ErrorCode.NONE, 1)}
    bench.runtime.resign(0, None)
    assert bench.runtime.state(0) is None


async def test_resigning_ends_a_load() -> None:
    bench = Bench()
    bench.log.put(PARTITION, batch_with(b"\x00\x02\x00\x01a", b"\x00\x03" + bytes(14)))
    bench.runtime.elect(0, 0)
    await asyncio.sleep(0)
    bench.runtime.resign(0, 1)
    await bench.run_tasks()
    assert bench.shard.is_unloaded
    assert bench.runtime.counters.loads == 0


async def test_renewal_during_a_load() -> None:
    bench = Bench()
    await bench.load()
    for number in range(20):
        bench.add(f"w{number}", number=number)
    bench.runtime.close()
    partition = bench.log.partition(PARTITION)
    partition.leader_epoch = 1
    bench.runtime.elect(0, 1)
    partition.leader_epoch = 2
    bench.runtime.elect(0, 2)
    await bench.run_tasks()
    assert bench.runtime.state(0) is ShardState.ACTIVE
    assert bench.shard.sums == {"a": sum(range(20))}


async def test_partitions_are_independent() -> None:
    bench = Bench()
    await bench.load()
    bench.runtime.elect(1, 0)
    await bench.run_tasks()
    bench.add("w")
    assert [shard.sums for shard in bench.runtime.active_shards()] == [{"a": 1}, {}]
    assert bench.runtime.partitions() == [0, 1]


# ---- loading


@pytest.mark.parametrize("compression", range(5))
async def test_load_restores_the_written_state(compression: int) -> None:
    bench = Bench(compression)
    await bench.load()
    for number in range(100):
        bench.add(f"w{number}", name=f"n{number % 7}", number=number)
    before = dict(bench.shard.sums)
    bench.runtime.close()
    await bench.load(leader_epoch=1)
    assert bench.shard.sums == before
    assert bench.shard is not bench.shards[0]
    assert bench.runtime.counters.records_loaded == 100
    bench.add("after", name="n0")
    assert bench.results["after"][0] == ErrorCode.NONE


async def test_a_log_whose_last_records_are_compacted_away_loads() -> None:
    bench = Bench()
    await bench.load()
    bench.add("w", number=3)
    bench.log.partition(PARTITION).end_offset += 5
    bench.log.advance(PARTITION)
    await bench.load(1)
    bench.read("read")
    assert bench.results["read"] == (ErrorCode.NONE, 3)


async def test_replies_wait_for_uncommitted_records_that_were_loaded() -> None:
    bench = Bench()
    await bench.load()
    bench.log.is_held = True
    bench.add("w")
    bench.runtime.close()
    await bench.load(leader_epoch=1)
    bench.read("r")
    bench.read("of another", "b")
    assert "r" not in bench.results and "of another" not in bench.results
    bench.log.advance(PARTITION)
    assert bench.results["r"] == (ErrorCode.NONE, 1)


async def test_unknown_record_types_are_skipped(caplog: pytest.LogCaptureFixture) -> None:
    bench = Bench()
    builder = RecordsBuilder(0)
    builder.append(0, b"\x00\x63something", b"new")
    bench.log.put(PARTITION, builder.build())
    await bench.load()
    assert bench.runtime.state(0) is ShardState.ACTIVE
    assert "unknown type 99" in caplog.text
    bench.add("w")
    assert bench.results == {"w": (ErrorCode.NONE, 1)}


def damaged_batch() -> bytes:
    builder = RecordsBuilder(0)
    builder.append(0, b"\x00\x02\x00\x01a", None)
    batch = bytearray(builder.build())
    batch[-1] ^= 1
    return bytes(batch)


def batch_with(key: bytes | None, value: bytes | None) -> bytes:
    builder = RecordsBuilder(0)
    builder.append(0, key, value)
    return builder.build()


@pytest.mark.parametrize(
    "batch",
    [
        damaged_batch(),
        batch_with(None, b"value"),
        batch_with(b"\x00", b"value"),
        batch_with(b"\x00\x02\x00\x01a", b"\x00\x03broken"),
        batch_with(b"\x00\x02\x00\x01a", b"\x00\x63from the future"),
    ],
    ids=["crc", "no key", "short key", "broken value", "unknown version"],
)
async def test_an_unreadable_record_fails_the_load_and_it_is_retried(batch: bytes) -> None:
    bench = Bench()
    bench.log.put(PARTITION, batch)
    await bench.load()
    assert bench.runtime.state(0) is ShardState.FAILED
    bench.add("w")
    assert bench.results == {"w": (ErrorCode.NOT_COORDINATOR, None)}
    for pause_ms in (1000, 2000, 4000):
        loads = len(bench.shards)
        bench.time.pass_ms(pause_ms - 1)
        assert len(bench.shards) == loads
        bench.time.pass_ms(1)
        await bench.run_tasks()
        assert len(bench.shards) == loads + 1
    assert bench.runtime.counters.load_failures == 4
    bench.log.truncate(PARTITION, 0)
    bench.time.pass_ms(8000)
    await bench.run_tasks()
    assert bench.runtime.state(0) is ShardState.ACTIVE


@pytest.mark.parametrize("error", [StorageError("/data", "gone"), RuntimeError("a mistake"), DecodeError("no")])
async def test_failed_reads_fail_the_load(error: Exception) -> None:
    bench = Bench()
    await bench.load()
    bench.add("w")
    bench.runtime.close()
    bench.log.read_error = error
    await bench.load(leader_epoch=1)
    assert bench.runtime.state(0) is ShardState.FAILED
    bench.log.read_error = None
    bench.log.partition(PARTITION).leader_epoch = 2
    bench.runtime.elect(0, 2)
    await bench.run_tasks()
    assert bench.runtime.state(0) is ShardState.ACTIVE, "a new epoch does not wait for the pause"
    assert bench.shard.sums == {"a": 1}


async def test_loading_lets_others_run() -> None:
    bench = Bench()
    await bench.load()
    for number in range(300):
        bench.add(f"w{number}")
    bench.runtime.close()
    turns = 0

    async def count_turns() -> None:
        nonlocal turns
        while bench.runtime.state(0) is ShardState.LOADING:
            turns += 1
            await asyncio.sleep(0)

    real = bench.time.monotonic
    calls = 0

    def slow_clock() -> float:
        nonlocal calls
        calls += 1
        return real() + calls * 0.002  # the clock advances 2 ms per reading

    bench.time.monotonic = slow_clock  # type: ignore[method-assign]
    bench.log.partition(PARTITION).leader_epoch = 1
    bench.runtime.elect(0, 1)
    reads = -(-sum(map(len, bench.log.partition(PARTITION).batches)) // 1000)
    await count_turns()
    assert turns > reads


# ---- state and log have diverged


async def test_shard_whose_replay_failed_is_loaded_again() -> None:
    bench = Bench()
    await bench.load()
    bench.add("w")
    bench.log.is_held = True
    bench.add("parked")
    bench.add("poisoned", "poison")
    assert bench.results["poisoned"] == (ErrorCode.NOT_COORDINATOR, None)
    assert bench.results["parked"] == (ErrorCode.NOT_COORDINATOR, None)
    assert bench.runtime.counters.replay_failures == 1
    assert bench.runtime.state(0) is ShardState.LOADING
    bench.log.is_held = False
    await bench.run_tasks()
    assert bench.shard.sums == {"a": 2, "poison": 1}


async def test_a_record_from_another_writer_triggers_a_reload() -> None:
    bench = Bench()
    await bench.load()
    bench.log.put(PARTITION, RecordBatch(memoryview(batch_with(b"\x00\x02\x00\x01z", None))).buffer.tobytes())
    bench.log.truncate(PARTITION, 1)
    bench.log.partition(PARTITION).batches[:] = [batch_with(b"\x00\x63an unknown type", b"which is no harm")]
    bench.add("w")
    assert bench.results == {"w": (ErrorCode.NOT_COORDINATOR, None)}
    await bench.run_tasks()
    assert bench.runtime.state(0) is ShardState.ACTIVE
    assert bench.shard.sums == {"a": 1}


async def test_append_that_breaks_makes_it_load_again(monkeypatch: pytest.MonkeyPatch) -> None:
    bench = Bench()
    await bench.load()

    def break_down(*arguments: object) -> int:
        raise RuntimeError("a mistake")

    with monkeypatch.context() as patch:
        patch.setattr(bench.log, "append", break_down)
        bench.add("w")
    assert bench.results == {"w": (ErrorCode.UNKNOWN_SERVER_ERROR, None)}
    await bench.run_tasks()
    bench.add("again")
    assert bench.results["again"] == (ErrorCode.NONE, 1)


# ---- timers, batches, everything at once


async def test_timers_perform_operations() -> None:
    bench = Bench()
    await bench.load()
    bench.shard.timers.schedule(("t",), 100, lambda now_ms: CoordinatorResult(None, [record_of("a")]))
    bench.time.pass_ms(100)
    assert bench.shard.sums == {"a": 1}


async def test_timer_that_comes_while_loading_waits_for_its_own_shard() -> None:
    bench = Bench()
    bench.runtime.elect(0, 0)
    bench.shard.timers.schedule(("t",), 100, lambda now_ms: CoordinatorResult(None, [record_of("a")]))
    bench.time.pass_ms(200)
    assert bench.shard.sums == {}
    await bench.run_tasks()
    assert bench.shard.sums == {"a": 1}


async def test_timer_of_a_load_that_failed_never_comes() -> None:
    bench = Bench()
    bench.log.put(PARTITION, damaged_batch())
    bench.runtime.elect(0, 0)
    bench.shard.timers.schedule(("t",), 100, lambda now_ms: pytest.fail("of a shard that is gone"))
    bench.time.pass_ms(200)
    await bench.run_tasks()
    bench.log.truncate(PARTITION, 0)
    bench.time.pass_ms(1000)
    await bench.run_tasks()
    assert bench.runtime.state(0) is ShardState.ACTIVE


async def test_many_records_go_into_several_batches_unless_they_are_one() -> None:
    bench = Bench()
    bench.log.size_max = 200
    await bench.load()
    records = [record_of(f"name-{number}") for number in range(20)]
    bench.do("split", lambda shard: CoordinatorResult(1, records, is_atomic=False))
    assert bench.results["split"] == (ErrorCode.NONE, 1)
    assert len(bench.log.partition(PARTITION).batches) > 5
    assert len(bench.shard.sums) == 20
    bench.do("whole", lambda shard: CoordinatorResult(1, records))
    assert bench.results["whole"] == (ErrorCode.MESSAGE_TOO_LARGE, None)
    assert len(bench.log.records(PARTITION)) == 20


async def test_action_for_each_shard_waits_for_those_that_load() -> None:
    bench = Bench()
    await bench.load()
    bench.runtime.elect(1, 0)
    seen: list[CountingShard] = []
    bench.runtime.for_each_shard(seen.append)
    assert seen == [bench.shards[0]]
    await bench.run_tasks()
    assert seen == bench.shards


async def test_batches_are_written_as_kafka_writes_them() -> None:
    bench = Bench()
    await bench.load(leader_epoch=7)
    bench.add("w")
    batch = RecordBatch(memoryview(bench.log.partition(PARTITION).batches[0]))
    assert (batch.attributes, batch.producer_id, batch.producer_epoch, batch.base_sequence) == (0, -1, -1, 0)
    assert batch.base_timestamp == batch.max_timestamp == bench.time.wall_ms()


# ---- transactions


def of_producer(producer_id: int = 9, producer_epoch: int = 3) -> TransactionContext:
    return TransactionContext(producer_id, producer_epoch)


def add_in_transaction(bench: Bench, label: str, *names: str, transaction: TransactionContext | None = None) -> None:
    bench.runtime.perform(
        0,
        label,
        lambda shard, now_ms: CoordinatorResult(0, [record_of(name) for name in names], is_atomic=False),
        lambda error, reply: bench.results.update({label: (error, reply)}),
        transaction or of_producer(),
    )


def end_transaction(bench: Bench, label: str, *, is_commit: bool = True, transaction_version: int = 0) -> None:
    bench.runtime.complete_transaction(
        0,
        TransactionMarker(9, 3, 7, is_commit, transaction_version),
        lambda error, _: bench.results.update({label: (error, None)}),
    )


async def test_records_of_a_transaction_are_one_batch_of_the_producer() -> None:
    bench = Bench()
    await bench.load()
    bench.log.size_max = 200
    bench.add("plain")
    add_in_transaction(bench, "w", "a", "b", "c")
    assert bench.results["w"] == (ErrorCode.NONE, 0)
    plain, written = (RecordBatch(memoryview(each)) for each in bench.log.partition(PARTITION).batches)
    assert (plain.producer_id, plain.is_transactional) == (-1, False)
    assert (written.producer_id, written.producer_epoch, written.base_sequence) == (9, 3, 0)
    assert written.is_transactional and not written.is_control and written.records_count == 3
    assert bench.shard.in_transaction == {9: ["a", "b", "c"]}


async def test_the_changes_of_a_marker_are_visible_once_it_is_committed() -> None:
    bench = Bench()
    await bench.load()
    add_in_transaction(bench, "w", "a")
    bench.log.is_held = True
    end_transaction(bench, "end", is_commit=False)
    bench.read("changed")
    bench.read("unchanged", "b")
    assert bench.shard.ended == [(9, False)]
    assert "end" not in bench.results and "changed" not in bench.results
    assert bench.results["unchanged"] == (ErrorCode.NONE, 0)
    bench.log.advance(PARTITION)
    assert bench.results["end"] == (ErrorCode.NONE, None)
    assert bench.results["changed"] == (ErrorCode.NONE, 1)
    (record,) = RecordBatch(memoryview(bench.log.partition(PARTITION).batches[-1])).records()
    assert decode_end_transaction_marker(record.key, record.value) == EndTransactionMarker(False, 7)


async def test_marker_that_the_log_refuses_changes_nothing() -> None:
    bench = Bench()
    await bench.load()
    for code in (ErrorCode.INVALID_PRODUCER_EPOCH, ErrorCode.TRANSACTION_COORDINATOR_FENCED):
        bench.log.fail_with = code
        end_transaction(bench, code.name)
        assert bench.results[code.name] == (code, None)
    assert bench.shard.ended == []
    assert bench.runtime.state(0) is ShardState.ACTIVE


async def test_marker_fails_with_the_shard() -> None:
    bench = Bench()
    end_transaction(bench, "elsewhere")
    assert bench.results["elsewhere"] == (ErrorCode.NOT_COORDINATOR, None)
    bench.runtime.elect(0, 0)
    end_transaction(bench, "loading")
    assert bench.results["loading"] == (ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, None)
    await bench.run_tasks()
    bench.log.is_held = True
    end_transaction(bench, "lost")
    bench.runtime.resign(0, 1)
    assert bench.results["lost"] == (ErrorCode.NOT_COORDINATOR, None)
