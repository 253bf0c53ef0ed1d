"""The records in flight of one share partition, without a log, a clock or a coordinator."""

from __future__ import annotations

import random
from collections.abc import Sequence
from functools import partial
from typing import Any

import pytest

from broker.coordinator.share_state.values import StateBatch
from broker.environment.refusals import RefusalTable
from broker.sharing import acquisition
from broker.sharing.acquisition import AcquireParams, LogBatch
from broker.sharing.failed_jobs import remember_failed_jobs
from broker.sharing.in_flight import ACCEPT, GAP, REJECT, RELEASE, RENEW, InFlightRecords, StateChange, are_well_formed
from broker.sharing.runs import ACKNOWLEDGED, ACQUIRED, ARCHIVED, ARCHIVING, AVAILABLE, RecordState, Run
from broker.sharing.settings import ShareSettings
from broker.sharing.views import ShareCounters
from config.definition import offset_reset_duration_ms
from protocol.errors import ApiError, ErrorCode
from protocol.messages.share_fetch import ShareFetchRequest


def acks(first: int, last: int, *kinds: int) -> ShareFetchRequest.AcknowledgementBatch:
    return ShareFetchRequest.AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=list(kinds))


class Queue:
    """Records in flight over a log of batches of ten."""

    def __init__(self, end: int = 1000, stored: Sequence[StateBatch] = (), **settings: Any) -> None:
        self.log = [LogBatch(base, base + 9, 0, 0, -1) for base in range(0, end, 10)]
        self.aborted: list[LogBatch] = []
        self.settings = ShareSettings(**settings)
        self.counters = ShareCounters()
        self.refusals = RefusalTable(lambda: self.now_s, lambda: 900)
        on_failed = partial(remember_failed_jobs, self.refusals, "workers", "jobs")
        self.records = InFlightRecords(0, stored, self.counters, on_failed)
        self.runs = self.records.runs
        self.now_s = 0.0

    def fetch(self, member: str, count: int, *, strict: bool = False, size: int = 500) -> list[tuple[int, int, int]]:
        if acquisition.next_offset(self.runs, self.settings) is None:
            return []
        asked = acquisition.next_range(self.runs, count, self.settings)
        found = [b for b in self.log if b.last_offset >= asked.first_offset and b.base_offset <= asked.last_offset]
        if not found:
            return []
        params, aborted = (
            AcquireParams(member, size, strict),
            [range(b.base_offset, b.last_offset + 1) for b in found if b in self.aborted],
        )
        taken = acquisition.acquire(
            self.runs, params, asked, found, aborted, self.settings, self.now_s, int(self.now_s * 1000)
        )
        return [(run.first_offset, run.last_offset, run.delivery_count) for run in taken]

    def begin(self, member: str, *batches: ShareFetchRequest.AcknowledgementBatch) -> StateChange:
        return self.records.acknowledge(member, batches, self.settings, self.now_s)

    def acknowledge(self, member: str, first: int, last: int, *kinds: int) -> list[StateBatch]:
        return self.commit(self.begin(member, acks(first, last, *kinds)))

    def wait(self, seconds: float) -> list[StateBatch]:
        self.now_s += seconds
        self.runs.resume(self.now_s)
        return self.commit(self.records.expire(self.settings, self.now_s))

    def commit(self, change: StateChange) -> list[StateBatch]:
        self.records.commit(change)
        if self.settings.backoff_ms:
            self.records.back_off(change.runs, self.settings, self.now_s, lambda: 0.0)
        if self.settings.postpones_records:
            self.records.merge_finished(change)
        return change.state_batches()


def test_whole_batches_go_out_unless_the_limit_is_strict() -> None:
    queue = Queue()
    assert queue.fetch("a", 15) == [(0, 19, 1)]
    assert queue.fetch("b", 15, strict=True) == [(20, 34, 1)]
    assert queue.fetch("c", 3, strict=True) == [(35, 37, 1)]
    assert queue.fetch("d", 3) == [(38, 39, 1), (40, 49, 1)]
    assert queue.fetch("e", 50, size=15) == [(50, 69, 1), (70, 89, 1), (90, 99, 1)]


def test_the_start_passes_only_records_whose_end_is_stored() -> None:
    queue = Queue()
    queue.fetch("a", 30)
    assert queue.acknowledge("a", 10, 19, ACCEPT) == [(10, 19, ACKNOWLEDGED, 1)]
    assert (queue.runs.start_offset, queue.records.delivery_complete_count) == (0, 10)
    change = queue.begin("a", acks(0, 9, REJECT))
    queue.acknowledge("a", 20, 24, GAP)
    assert (queue.runs.start_offset, queue.records.delivery_complete_count) == (0, 25)
    queue.commit(change)
    assert (queue.runs.start_offset, queue.records.delivery_complete_count) == (25, 0)
    assert queue.acknowledge("anybody", 0, 24, ACCEPT) == []
    assert queue.acknowledge("a", 23, 25, ACCEPT, ACCEPT, RELEASE) == [(25, 25, AVAILABLE, 1)]


def test_released_records_go_first_once_that_is_stored() -> None:
    queue = Queue()
    queue.fetch("a", 10)
    change = queue.begin("a", acks(0, 3, ACCEPT, RELEASE, RELEASE, REJECT))
    assert change.state_batches() == [(0, 0, ACKNOWLEDGED, 1), (1, 2, AVAILABLE, 1), (3, 3, ARCHIVED, 1)]
    assert queue.fetch("b", 5) == [(10, 19, 1)]
    queue.commit(change)
    assert queue.fetch("b", 5) == [(1, 2, 2), (20, 29, 1)]


def test_a_write_that_fails_leaves_the_lock_as_it_was() -> None:
    queue = Queue()
    queue.fetch("a", 10)
    change = queue.begin("a", acks(0, 9, ACCEPT))
    assert queue.wait(40) == []
    queue.records.roll_back(change)
    assert (queue.records.delivery_complete_count, queue.records.next_lock_end_s) == (0, 30)
    assert queue.wait(0) == [(0, 9, AVAILABLE, 1)]


@pytest.mark.parametrize(
    ("member", "bad", "code"),
    [
        ("a", acks(10, 12, ACCEPT), ErrorCode.INVALID_RECORD_STATE),
        ("a", acks(4, 6, ACCEPT), ErrorCode.INVALID_RECORD_STATE),
        ("a", acks(8, 9, ACCEPT), ErrorCode.INVALID_RECORD_STATE),
        ("a", acks(5, 2**63 - 1, ACCEPT), ErrorCode.INVALID_REQUEST),
        ("a", acks(5, 5, RENEW), ErrorCode.INVALID_RECORD_STATE),
        ("b", acks(10, 19, ACCEPT), ErrorCode.INVALID_RECORD_STATE),
    ],
)
def test_one_bad_acknowledgement_refuses_all(member: str, bad: Any, code: ErrorCode) -> None:
    queue = Queue(can_renew=False)
    queue.fetch("a", 10)
    queue.fetch("b", 10)
    queue.acknowledge("a", 9, 9, ACCEPT)
    with pytest.raises(ApiError) as refusal:
        queue.begin(member, acks(0, 4, ACCEPT), bad)
    assert refusal.value.code == code
    assert queue.runs.counts[ACQUIRED] == 19


@pytest.mark.parametrize(
    "batches",
    [
        [acks(2, 1, 1)],
        [acks(5, 6, 1), acks(0, 1, 1)],
        [acks(0, 0)],
        [acks(0, 2, 1, 1)],
        [acks(0, 0, -1)],
        [acks(0, 0, 4)],
    ],
)
def test_malformed_acknowledgements(batches: list[Any]) -> None:
    assert not are_well_formed(batches, may_renew=False)


def test_a_lock_ends_unless_it_is_renewed() -> None:
    queue = Queue()
    queue.fetch("a", 10)
    assert queue.wait(29) == []
    assert queue.acknowledge("a", 2, 3, RENEW) == []
    assert queue.wait(1) == [(0, 1, AVAILABLE, 1), (4, 9, AVAILABLE, 1)]
    assert (queue.records.next_lock_end_s, queue.counters.lock_timeouts) == (59, 8)


def test_the_limit_on_locks_counts_from_the_start_offset() -> None:
    queue = Queue(max_record_locks=100)
    assert queue.fetch("a", 500) == [(0, 99, 1)]
    queue.acknowledge("a", 1, 99, ACCEPT)
    assert queue.fetch("b", 500) == []
    queue.acknowledge("a", 0, 0, RELEASE)
    assert queue.fetch("b", 500) == [(0, 0, 2)]
    queue.acknowledge("b", 0, 0, ACCEPT)
    assert queue.fetch("b", 500) == [(100, 199, 1)]


@pytest.mark.parametrize(("topic", "state"), [("", ARCHIVED), ("dlq.a", ARCHIVING)])
def test_records_that_keep_coming_back_go_out_in_smaller_portions(topic: str, state: RecordState) -> None:
    queue, portions = Queue(end=40, dead_letter_topic=topic), []
    for _ in range(5):
        portions.append(queue.fetch("a", 500))
        stored = queue.commit(queue.records.release("a", queue.settings))
    assert portions == [[(0, 39, 1)], [(0, 39, 2)], [(0, 39, 3)], [(0, 19, 4)], [(0, 0, 5)]]
    assert (stored, queue.counters.over_delivery_limit) == ([(0, 0, state, 5)], 1)
    assert queue.runs.start_offset == (0 if topic else 1)


def test_the_backoff_doubles_up_to_its_maximum() -> None:
    queue = Queue(end=10, backoff_ms=1000, backoff_max_ms=3000)
    queue.fetch("a", 1, strict=True)
    queue.acknowledge("a", 0, 0, RELEASE)
    queue.fetch("a", 9)
    queue.acknowledge("a", 1, 9, ACCEPT)
    for count, seconds in enumerate([1, 2, 3, 3], 2):
        queue.wait(seconds - 0.25)
        assert queue.fetch("a", 1) == []
        queue.wait(0.25)
        assert queue.fetch("a", 1) == [(0, 0, count)]
        queue.acknowledge("a", 0, 0, RELEASE)
    assert [queue.settings.backoff_s(count, 1.0) for count in (1, 2, 3, 32_767)] == [1.2, 2.4, 3, 3]


def test_a_postponed_record_does_not_hold_up_the_others() -> None:
    queue = Queue(end=5000, max_record_locks=100, backoff_ms=1000)
    queue.fetch("a", 10)
    queue.acknowledge("a", 0, 9, RELEASE, *[ACCEPT] * 9)
    for first in range(10, 4990, 10):
        assert queue.fetch("a", 10) == [(first, first + 9, 1)]
        queue.acknowledge("a", first, first + 9, ACCEPT)
    assert len(queue.runs.items) == 2
    queue.wait(1)
    assert queue.fetch("a", 500) == [(0, 0, 2)], "a response does not span the finished records"
    assert queue.fetch("a", 500) == [(4990, 4999, 1)]


def test_postponed_records_have_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(acquisition, "RUNS_MAX", 20)
    queue = Queue(backoff_ms=1000)
    while taken := queue.fetch("a", 10):
        queue.acknowledge("a", *taken[0][:2], RELEASE)
    assert (len(queue.runs.items), queue.runs.postponed_count) == (20, 200)
    queue.runs.drop_below(195)
    assert (len(queue.runs.postponed), queue.runs.postponed_count) == (1, 5)


def test_a_young_batch_waits_and_older_ones_pass_it() -> None:
    queue = Queue(end=30, delay_ms=5000)
    queue.log = [each._replace(max_timestamp=ms) for each, ms in zip(queue.log, [0, 60_000, 1000], strict=True)]
    assert queue.fetch("a", 500) == []
    for seconds, taken in [(4.5, []), (0.5, [(0, 9, 1)]), (1, [(20, 29, 1)])]:
        queue.wait(seconds)
        assert queue.fetch("a", 500) == taken
    queue.settings = queue.settings._replace(delay_ms=0)
    queue.records.reschedule(queue.settings, queue.now_s)
    assert queue.fetch("a", 500) == [(10, 19, 1)]


def test_aborted_batches_and_gaps_are_never_handed_out() -> None:
    queue = Queue()
    queue.aborted = [queue.log[0], queue.log[2]]
    assert queue.fetch("a", 40) == [(10, 19, 1), (30, 39, 1)]
    acquisition.skip(queue.runs, 40, 499)
    assert queue.fetch("a", 10) == [(500, 509, 1)]
    assert (queue.runs.start_offset, queue.records.delivery_complete_count) == (10, 470)


def test_a_new_leader_hands_out_the_holes_of_the_stored_state() -> None:
    queue = Queue(stored=[StateBatch(0, 4, 2, 1), StateBatch(30, 39, 2, 1), StateBatch(40, 44, 0, 2)])
    assert queue.fetch("a", 10) == [(5, 19, 1)]
    assert queue.fetch("a", 20) == [(20, 29, 1), (40, 44, 3), (45, 49, 1)]


def test_the_start_of_the_log_passes_a_write_under_way() -> None:
    queue = Queue()
    queue.fetch("a", 20, size=10)
    change = queue.begin("a", acks(0, 19, ACCEPT))
    queue.runs.drop_below(15)
    queue.records.roll_back(change)
    assert queue.runs.counts == [0, 5, 0, 0, 0]


def test_the_start_of_the_log_passes_available_records() -> None:
    queue = Queue()
    queue.fetch("a", 10)
    queue.acknowledge("a", 0, 5, RELEASE, ACCEPT, RELEASE, RELEASE, ACCEPT, RELEASE)
    queue.runs.drop_below(3)
    assert queue.fetch("b", 2, strict=True) == [(3, 3, 2), (5, 5, 2)]


@pytest.mark.parametrize("kinds", [(ACCEPT, REJECT), (ACCEPT, RELEASE)])
def test_a_fetch_does_not_walk_all_runs_behind_a_slow_record(
    monkeypatch: pytest.MonkeyPatch, kinds: tuple[int, int]
) -> None:
    queue, looked_at = Queue(end=2000), list[Run]()
    queue.fetch("slow", 1, strict=True)
    queue.fetch("a", 1000, strict=True)
    queue.acknowledge("a", 1, 1000, *kinds * 500)
    is_free = vars(Run)["is_free"].fget

    def counted(run: Run) -> Any:
        looked_at.append(run)
        return is_free(run)

    monkeypatch.setattr(Run, "is_free", property(counted))
    assert len(queue.fetch("a", 1, strict=True)) == 1
    assert 0 < len(looked_at) < 300 < len(queue.runs.items) / 3


@pytest.mark.parametrize("backoff_ms", [0, 5000])
@pytest.mark.parametrize("seed", range(12))
def test_each_record_ends_once_and_has_one_holder_at_a_time(seed: int, backoff_ms: int) -> None:
    draw, queue = (
        random.Random(seed),
        Queue(end=300, max_record_locks=100, delivery_count_limit=2 + seed % 5, backoff_ms=backoff_ms),
    )
    locks: dict[int, tuple[str, float]] = {}
    deliveries, ended = [0] * 300, set[int]()
    under_way: list[tuple[StateChange, dict[int, tuple[str, float]]]] = []

    def begun(change: StateChange) -> None:
        under_way.append((change, {at: locks.pop(at) for run in change.runs for at in _offsets(*_ends(run))}))

    for _ in range(20_000):
        member, step = draw.choice("abc"), draw.random()
        held = sorted(at for at, lock in locks.items() if lock[0] == member)
        if step < 0.25:
            for first, last, count in queue.fetch(member, draw.randint(1, 40), strict=draw.random() < 0.5, size=20):
                for at in _offsets(first, last):
                    deliveries[at] += 1
                    assert at not in locks and at not in ended and all(at not in each for _, each in under_way)
                    assert count == deliveries[at] <= queue.settings.delivery_count_limit
                    locks[at] = member, queue.now_s + 30
        elif step < 0.5 and held:
            some = sorted(draw.sample(held, draw.randint(1, len(held))))
            begun(queue.begin(member, *(acks(at, at, draw.choice([ACCEPT, RELEASE, RELEASE, REJECT])) for at in some)))
        elif step < 0.6:
            queue.now_s += draw.random() * 20
            queue.runs.resume(queue.now_s)
            change = queue.records.expire(queue.settings, queue.now_s)
            assert sum(run.size for run in change.runs) == sum(end_s <= queue.now_s for _, end_s in locks.values())
            begun(change)
        elif under_way:
            change, before = under_way.pop(0)
            if change.can_roll_back and draw.random() < 0.2:
                queue.records.roll_back(change)
                locks.update(before)
            else:
                ended.update(at for a, b, state, _ in queue.commit(change) if state for at in _offsets(a, b))
        runs = queue.runs
        assert runs.available == [run for run in runs.items if run.state is AVAILABLE and run not in runs.postponed]
        assert runs.postponed_count == sum(run.size for run in runs.postponed)
        assert ended.issuperset(range(runs.start_offset))
        assert runs.counts[ACQUIRED] == len(locks) and sum(runs.counts) == runs.end_offset - runs.start_offset
        assert backoff_ms or runs.end_offset - runs.start_offset < 110
        if runs.start_offset == 300:
            break
    assert len(ended) == 300


def _ends(run: Any) -> tuple[int, int]:
    return run.first_offset, run.last_offset


def _offsets(first: int, last: int) -> range:
    return range(first, last + 1)


@pytest.mark.parametrize(
    ("text", "ms"), [("PT1H30M", 5_400_000), ("p2dt1,5s", 172_801_500), ("+PT+3.S", 3000), ("PT0S", 0)]
)
def test_reset_durations_are_parsed(text: str, ms: int) -> None:
    assert offset_reset_duration_ms(f"by_duration:{text}") == ms


@pytest.mark.parametrize(
    ("results", "dead_letter_topic", "problems"),
    [
        ([REJECT], "dlq.jobs", ["jobs-failing"]),
        ([RELEASE], "dlq.jobs", ["jobs-failing"]),
        ([REJECT], "", ["jobs-failing"]),
        ([ACCEPT, RELEASE], "", ["jobs-dropped"]),
        ([ACCEPT, REJECT, RELEASE], "dlq.jobs", []),
        ([ACCEPT, REJECT], "", []),
    ],
)
def test_failed_jobs_are_a_problem_if_they_are_dropped_or_none_succeeds(
    results: list[int], dead_letter_topic: str, problems: list[str]
) -> None:
    queue = Queue(dead_letter_topic=dead_letter_topic, delivery_count_limit=1)
    for offset in range(60):
        queue.fetch("a", 1, strict=True)
        queue.acknowledge("a", offset, offset, results[offset % len(results)])
        queue.wait(1)
    assert [each.key.kind for each in queue.refusals if each.is_problem] == problems
