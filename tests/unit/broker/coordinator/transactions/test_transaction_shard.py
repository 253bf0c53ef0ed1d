"""The coordinator with its log: its responses and their timing, its records, and the state that another coordinator
loads from them."""

from __future__ import annotations

import asyncio

import pytest

from broker.coordinator.runtime.results import resolve
from broker.coordinator.runtime.shard_context import LOAD_WAIT_MAX_S
from broker.coordinator.transactions.listing import ListFilter, states_of
from broker.coordinator.transactions.pending_markers import report_written
from broker.coordinator.transactions.transaction import ProducerIdAndEpoch, TransactionState
from broker.coordinator.transactions.transaction_coordinator import MARKER_WAIT_S, MARKER_WAITERS_MAX
from broker.coordinator.transactions.transaction_shard import RETRY_MS, ProducerReply
from protocol.coordinator.transaction import TransactionLogValue
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from tests.unit.broker.coordinator.transactions.bench import FIRST_PRODUCER_ID, ID, PARTITION, A, B, Bench, C, now

P = FIRST_PRODUCER_ID
ONGOING, PREPARE_ABORT = TransactionState.ONGOING, TransactionState.PREPARE_ABORT
COMPLETE_COMMIT, COMPLETE_ABORT = TransactionState.COMPLETE_COMMIT, TransactionState.COMPLETE_ABORT
NOT_AVAILABLE = ErrorCode.COORDINATOR_NOT_AVAILABLE


async def started(**settings: int) -> Bench:
    bench = Bench(**settings)
    await bench.start()
    return bench


def values(bench: Bench) -> list[TransactionLogValue]:
    found = []
    for record in bench.records():
        assert isinstance(record.value, TransactionLogValue)
        found.append(record.value)
    return found


# ---- lifecycle


async def test_a_transaction_from_beginning_to_end() -> None:
    bench = await started()
    assert now(bench.init()) == ProducerReply(ErrorCode.NONE, P, 0)
    assert now(bench.add((P, 0), A)) == ErrorCode.NONE
    assert now(bench.add((P, 0), B)) == ErrorCode.NONE
    assert now(bench.end((P, 0))) == ProducerReply(ErrorCode.NONE, P, 1)
    assert bench.transaction().state is TransactionState.PREPARE_COMMIT
    (pending,) = bench.markers.sent
    assert (pending.producer_id, pending.epoch, pending.is_commit, pending.transaction_version) == (P, 1, True, 2)
    assert pending.remaining == {A, B} and pending.coordinator_epoch() == 3
    assert now(bench.init()).error == ErrorCode.CONCURRENT_TRANSACTIONS
    bench.complete()
    assert bench.transaction().state is COMPLETE_COMMIT and not bench.shard.completing
    assert [(each.transaction_status, each.producer_epoch) for each in values(bench)] == [
        (0, 0),
        (1, 0),
        (1, 0),
        (2, 1),
        (4, 1),
    ]
    assert [each.transaction_partitions for each in values(bench)] == [
        None,
        [TransactionLogValue.PartitionsSchema(topic="t", partition_ids=[0])],
        [TransactionLogValue.PartitionsSchema(topic="t", partition_ids=[0, 1])],
        [TransactionLogValue.PartitionsSchema(topic="t", partition_ids=[0, 1])],
        [],
    ]
    assert {record.value_version for record in bench.records()} == {1}
    assert now(bench.end((P, 0))) == ProducerReply(ErrorCode.NONE, P, 1), "asked again"
    assert now(bench.add((P, 1), C)) == ErrorCode.NONE
    bench.assert_log_says_the_same()


async def test_clients_of_before_version_2() -> None:
    bench = await started(transaction_version=0)
    who = bench.begun()
    assert now(bench.add(who, A, version=0)) == ErrorCode.NONE
    assert now(bench.end(who, is_commit=False, version=0)).error == ErrorCode.NONE
    assert bench.markers.sent[0].epoch == 0 and bench.markers.sent[0].transaction_version == 0
    bench.complete()
    assert (bench.transaction().state, bench.transaction().epoch) == (COMPLETE_ABORT, 0)
    assert {record.value_version for record in bench.records()} == {0}
    assert now(bench.end(who, is_commit=False, version=0)).error == ErrorCode.NONE, "asked again"
    bench.assert_log_says_the_same()


async def test_an_abort_without_partitions_needs_no_markers() -> None:
    bench = await started()
    bench.begun()
    assert now(bench.end((P, 0), is_commit=False)) == ProducerReply(ErrorCode.NONE, P, 1)
    assert bench.markers.sent == []
    bench.time.pass_ms(0)
    assert bench.transaction().state is COMPLETE_ABORT
    assert now(bench.end((P, 1))).error == ErrorCode.INVALID_TXN_STATE


# ---- refusals before the shard


@pytest.mark.parametrize("timeout_ms", [0, -1, 900_001])
async def test_invalid_timeouts(timeout_ms: int) -> None:
    bench = await started()
    assert now(bench.init(timeout_ms=timeout_ms)).error == ErrorCode.INVALID_TRANSACTION_TIMEOUT
    assert now(bench.init(timeout_ms=900_000)).error == now(bench.init(timeout_ms=1)).error == ErrorCode.NONE


async def test_two_phases() -> None:
    bench = await started()
    init = bench.coordinator.init_producer_id
    refused = ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    assert now(init(ID, 2**31 - 1, None, is_two_phase_commit=True)).error == refused
    assert now(init(ID, 1, None, keeps_prepared=True)).error == ErrorCode.UNSUPPORTED_VERSION
    bench = await started(is_two_phase_commit_enabled=True)
    assert not now(bench.coordinator.init_producer_id(ID, 0, None, is_two_phase_commit=True)).error
    assert bench.transaction().has_no_timeout


async def test_no_id_and_no_coordinator() -> None:
    bench = Bench()
    assert now(bench.init()).error == NOT_AVAILABLE
    assert now(bench.coordinator.list_transactions(ListFilter())).error_code == NOT_AVAILABLE
    bench.coordinator.startup(1)
    who = (P, 0)
    for error in (now(bench.init()).error, now(bench.add(who, A)), now(bench.end(who)).error):
        assert error == ErrorCode.NOT_COORDINATOR
    assert now(bench.coordinator.describe(ID)).error_code == ErrorCode.NOT_COORDINATOR
    assert now(bench.coordinator.verify_partitions(ID, ProducerIdAndEpoch(P, 0), frozenset({A}))) == {
        A: ErrorCode.NOT_COORDINATOR
    }
    bench.log.partition(PARTITION).leader_epoch = 3
    bench.coordinator.on_election(0, 3)
    bench.time.pass_ms(LOAD_WAIT_MAX_S * 1000)
    assert now(bench.init()).error == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    await bench.run_tasks()
    assert now(bench.end(who)).error == ErrorCode.INVALID_PRODUCER_ID_MAPPING
    ended = bench.end(who, transactional_id="")
    for error in (now(bench.init("")).error, now(bench.add(who, transactional_id="")), now(ended).error):
        assert error == ErrorCode.INVALID_REQUEST
    assert now(bench.coordinator.describe("")).error_code == ErrorCode.INVALID_REQUEST


async def test_while_there_is_no_producer_id() -> None:
    bench = await started()
    bench.ids.are_there = False
    assert now(bench.init()).error == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert bench.records() == []


# ---- failed and slow appends


@pytest.mark.parametrize(
    ("error", "told"),
    [
        (ErrorCode.NOT_ENOUGH_REPLICAS, NOT_AVAILABLE),
        (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NOT_COORDINATOR),
        (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.UNKNOWN_SERVER_ERROR),
    ],
)
async def test_a_change_that_is_not_in_the_log_has_no_effect(error: ErrorCode, told: ErrorCode) -> None:
    """KAFKA-19367, KAFKA-9666: however often a bump fails, it is one bump once it succeeds."""
    bench = await started()
    bench.begun(A)
    bench.log.fail_with = error
    for _ in range(5):
        assert now(bench.init()).error == told
        assert now(bench.end((P, 0))).error == told
        assert now(bench.add((P, 0), B)) == told
    assert (bench.transaction().state, bench.transaction().epoch) == (ONGOING, 0)
    bench.log.fail_with = None
    assert now(bench.init()).error == ErrorCode.CONCURRENT_TRANSACTIONS
    assert bench.transaction().epoch == 1
    bench.complete()
    assert now(bench.init()) == ProducerReply(ErrorCode.NONE, P, 2)
    bench.assert_log_says_the_same()


async def test_a_transaction_is_described_at_once_and_as_complete_only_when_that_is_committed() -> None:
    bench = await started()
    await resolve(bench.end(bench.begun(A)))
    bench.log.is_held = True
    bench.complete()
    assert now(bench.coordinator.describe(ID)).transaction_state == "PrepareCommit"
    listed = await bench.coordinator.list_transactions(ListFilter())
    assert [each.transaction_state for each in listed.transaction_states] == ["PrepareCommit"]
    bench.log.advance(PARTITION)
    assert now(bench.coordinator.describe(ID)).transaction_state == "CompleteCommit"


async def test_a_new_coordinator_lists_transactions_while_nothing_can_be_committed() -> None:
    bench = await started()
    who = bench.begun(A)
    bench.log.is_held = True
    bench.add(who, B)
    await bench.fail_over()
    listed = bench.coordinator.list_transactions(ListFilter())
    await bench.run_tasks()
    assert [each.transaction_state for each in now(listed).transaction_states] == ["Ongoing"]
    assert now(bench.coordinator.describe(ID)).transaction_state == "Ongoing"


async def test_answers_and_markers_wait_for_the_high_watermark() -> None:
    bench = await started()
    who = bench.begun(A)
    bench.log.is_held = True
    added, ended = bench.add(who, B), bench.end(who)
    refused = bench.add(who, C)
    await bench.run_tasks()
    assert not any(isinstance(each, asyncio.Future) and each.done() for each in (added, ended, refused))
    assert bench.markers.sent == []
    bench.log.advance(PARTITION)
    assert now(added) == ErrorCode.NONE and (await ended).error == ErrorCode.NONE
    assert now(refused) == ErrorCode.PRODUCER_FENCED
    assert [each.remaining for each in bench.markers.sent] == [{A, B}]


async def test_a_decision_that_is_committed_late_is_carried_out_all_the_same() -> None:
    bench = await started(write_timeout_ms=1_000)
    who = bench.begun(A)
    bench.log.is_held = True
    ended = bench.end(who)
    bench.time.pass_ms(1_100)
    assert (await ended).error == NOT_AVAILABLE
    bench.time.pass_ms(20_000)
    assert bench.markers.sent == []
    bench.log.is_held = False
    bench.log.advance(PARTITION)
    bench.time.pass_ms(RETRY_MS)
    assert len(bench.markers.sent) == 1
    bench.complete()
    assert bench.transaction().state is COMPLETE_COMMIT
    assert now(bench.end(who)).error == ErrorCode.NONE


async def test_a_completion_that_cannot_be_recorded_is_tried_again() -> None:
    bench = await started()
    bench.end(bench.begun(A))
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.complete()
    bench.time.pass_ms(5 * RETRY_MS)
    assert bench.transaction().state is TransactionState.PREPARE_COMMIT
    assert bench.coordinator.counters.completions_retried == 6
    bench.log.fail_with = None
    bench.time.pass_ms(RETRY_MS)
    assert bench.transaction().state is COMPLETE_COMMIT and not bench.shard.completing
    assert bench.coordinator.counters.committed == 1


async def decided(*transactional_ids):
    bench = await started()
    for each in transactional_ids:
        bench.end(bench.begun(A, B, transactional_id=each), each != "aborted", transactional_id=each)
    return bench, bench.log.partition(PARTITION).batches


async def test_transactions_whose_markers_are_confirmed_together_share_a_batch() -> None:
    bench, batches = await decided("committed", "unfinished", "aborted")
    count, (committed, unfinished, aborted) = len(batches), bench.markers.sent
    report_written([(committed, {A}), (unfinished, {A}), (aborted, {A, B}), (committed, {B}), (committed, {B})])
    assert len(batches) == count + 1
    states = [each.state for each in bench.shard.transactions.values()]
    assert states == [COMPLETE_COMMIT, TransactionState.PREPARE_COMMIT, COMPLETE_ABORT]
    assert list(bench.shard.completing) == ["unfinished"]
    assert (bench.coordinator.counters.committed, bench.coordinator.counters.aborted) == (1, 1)
    bench.assert_log_says_the_same()


async def test_only_the_completions_that_are_not_in_the_log_are_tried_again() -> None:
    bench, batches = await decided("x", "y", "z")
    count = len(batches)
    bench.log.size_max, bench.log.batches_max = 170, count + 1
    bench.complete()
    assert list(bench.shard.completing) == ["y", "z"]
    bench.log.batches_max = None
    bench.time.pass_ms(RETRY_MS)
    assert not bench.shard.completing and bench.coordinator.counters.committed == 3
    assert [each.transaction_status for each in values(bench)[count:]] == [COMPLETE_COMMIT] * 3


async def test_losing_leadership_fails_waiting_requests_and_cancels_markers() -> None:
    bench = await started()
    who = bench.begun(A)
    other = bench.begun(A, transactional_id="y")
    bench.end(other, transactional_id="y")
    bench.log.is_held = True
    ended = bench.end(who)
    (pending,) = bench.markers.sent
    bench.coordinator.on_resignation(0, bench.leader_epoch + 1)
    assert (await ended).error == ErrorCode.NOT_COORDINATOR
    assert pending.is_cancelled and pending.coordinator_epoch() is None
    report_written([(pending, {A})])
    bench.time.pass_ms(60_000)
    assert now(bench.init()).error == ErrorCode.NOT_COORDINATOR


async def test_leading_on_in_another_epoch_changes_that_of_the_markers() -> None:
    bench = await started()
    bench.end(bench.begun(A))
    (pending,) = bench.markers.sent
    bench.log.partition(PARTITION).leader_epoch = 9
    bench.coordinator.on_election(0, 9)
    assert pending.coordinator_epoch() == 9 and not pending.is_cancelled
    bench.complete()
    assert bench.transaction().state is COMPLETE_COMMIT


# ---- failover


@pytest.mark.parametrize("is_commit", [True, False])
async def test_another_coordinator_completes_a_decided_transaction(is_commit: bool) -> None:
    bench = await started()
    who = bench.begun(A, B)
    bench.end(who, is_commit)
    await bench.fail_over()
    (pending,) = bench.markers.sent
    assert (pending.producer_id, pending.epoch, pending.is_commit) == (P, 1, is_commit)
    assert pending.remaining == {A, B} and pending.coordinator_epoch() == 4
    assert now(bench.end(who, is_commit)).error == ErrorCode.CONCURRENT_TRANSACTIONS
    bench.complete()
    assert bench.transaction().state is (COMPLETE_COMMIT if is_commit else COMPLETE_ABORT)
    assert now(bench.end(who, is_commit)) == ProducerReply(ErrorCode.NONE, P, 1)
    bench.assert_log_says_the_same()


async def test_another_coordinator_does_not_carry_out_an_uncommitted_decision() -> None:
    bench = await started()
    who = bench.begun(A)
    bench.log.is_held = True
    bench.end(who)
    await bench.fail_over()
    bench.time.pass_ms(60_000)
    assert bench.markers.sent == []
    bench.log.advance(PARTITION)
    bench.time.pass_ms(RETRY_MS)
    assert len(bench.markers.sent) == 1


async def test_a_truncated_change_has_no_effect() -> None:
    bench = await started()
    who = bench.begun(A)
    bench.log.is_held = True
    bench.end(who)
    bench.coordinator.on_resignation(0, 4)
    bench.log.truncate(PARTITION, 2)
    bench.log.is_held = False
    bench.leader_epoch = 4
    await bench.start()
    assert bench.transaction().state is ONGOING and bench.markers.sent == []
    assert now(bench.end(who, is_commit=False)) == ProducerReply(ErrorCode.NONE, P, 1)


async def test_an_open_transaction_outlives_its_coordinator() -> None:
    bench = await started()
    who = bench.begun(A)
    await bench.fail_over()
    assert bench.transaction().state is ONGOING
    assert now(bench.add(who, B)) == ErrorCode.NONE
    assert now(bench.end(who)).error == ErrorCode.NONE
    assert [each.remaining for each in bench.markers.sent] == [{A, B}]


async def test_a_completed_transaction_stays_complete() -> None:
    bench = await started()
    who = bench.begun(A)
    bench.end(who)
    bench.complete()
    await bench.fail_over()
    assert bench.markers.sent == [] and bench.transaction().state is COMPLETE_COMMIT
    assert now(bench.end(who)) == ProducerReply(ErrorCode.NONE, P, 1)
    assert now(bench.init()) == ProducerReply(ErrorCode.NONE, P, 2)


async def test_a_repeated_epoch_bump_is_recognized_after_a_failover() -> None:
    bench = await started()
    bench.begun()
    assert now(bench.init(expected=(P, 0))) == ProducerReply(ErrorCode.NONE, P, 1)
    assert now(bench.init(expected=(P, 0))) == ProducerReply(ErrorCode.NONE, P, 1), "asked again"
    await bench.fail_over()
    assert now(bench.init(expected=(P, 0))) == ProducerReply(ErrorCode.NONE, P, 1)


# ---- time


@pytest.mark.parametrize("version", [0, 2])
async def test_a_timed_out_transaction_is_aborted_and_its_producer_fenced(version: int) -> None:
    bench = await started(transaction_version=version)
    who = bench.begun(A)
    bench.time.pass_ms(60_000)
    assert bench.transaction().state is ONGOING
    bench.time.pass_ms(10_001)
    assert bench.transaction().state is PREPARE_ABORT
    bench.complete()
    assert (bench.transaction().state, bench.transaction().epoch) == (COMPLETE_ABORT, 1)
    for decided in (True, False):
        assert now(bench.end(who, decided, version=0)).error == ErrorCode.PRODUCER_FENCED
    assert now(bench.add(who, B)) == ErrorCode.PRODUCER_FENCED
    assert bench.coordinator.counters.timed_out == 1
    bench.time.pass_ms(60_000)
    assert bench.coordinator.counters.timed_out == 1
    bench.assert_log_says_the_same()


async def test_many_transactions_time_out() -> None:
    bench = await started()
    bench.log.size_max = 3_000
    for count in range(450):
        bench.begun(A, transactional_id=str(count))
    bench.time.pass_ms(80_000)
    assert {each.state for each in bench.shard.transactions.values()} == {PREPARE_ABORT}
    assert len(bench.markers.sent) == 450
    bench.complete()
    assert {each.state for each in bench.shard.transactions.values()} == {COMPLETE_ABORT}


async def test_an_abort_that_cannot_be_recorded_comes_later() -> None:
    bench = await started()
    bench.begun(A)
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.time.pass_ms(200_000)
    assert (bench.transaction().state, bench.transaction().epoch) == (ONGOING, 0)
    bench.log.fail_with = None
    bench.time.pass_ms(10_000)
    assert (bench.transaction().state, bench.transaction().epoch) == (PREPARE_ABORT, 1)


async def test_ids_that_nobody_uses_are_forgotten() -> None:
    bench = await started(id_expiration_ms=100_000, expiry_interval_ms=10_000, max_timeout_ms=10**9)
    for count in range(450):
        bench.begun(transactional_id=str(count))
    now(bench.init("used", timeout_ms=10**9))
    now(bench.add((P + 450, 0), A, transactional_id="used"))
    bench.time.pass_ms(99_999)
    assert len(bench.shard.transactions) == 451
    bench.time.pass_ms(10_001)
    assert list(bench.shard.transactions) == ["used"]
    assert now(bench.add((P, 0), A, transactional_id="0")) == ErrorCode.INVALID_PRODUCER_ID_MAPPING
    bench.assert_log_says_the_same()
    assert now(bench.init("0")) == ProducerReply(ErrorCode.NONE, P + 451, 0)


# ---- describing and listing


async def test_describing_transactions() -> None:
    bench = await started()
    bench.begun(B, A, TopicPartition("s", 7))
    described = now(bench.coordinator.describe(ID))
    assert (described.error_code, described.transactional_id, described.transaction_state) == (0, ID, "Ongoing")
    assert (described.producer_id, described.producer_epoch) == (P, 0)
    assert (described.transaction_timeout_ms, described.transaction_start_time_ms) == (60_000, bench.time.wall_ms())
    assert [(topic.topic, topic.partitions) for topic in described.topics] == [("s", [7]), ("t", [0, 1])]
    assert now(bench.coordinator.describe("?")).error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
    bench.end((P, 0))
    report_written([(bench.markers.sent[0], {A})])
    described = now(bench.coordinator.describe(ID))
    assert described.transaction_state == "PrepareCommit"
    assert [(topic.topic, topic.partitions) for topic in described.topics] == [("s", [7]), ("t", [1])]


async def test_listing_transactions() -> None:
    bench = await started()
    bench.begun(A, transactional_id="old")
    bench.time.pass_ms(5_000)
    bench.begun(A, transactional_id="young")
    bench.begun(transactional_id="idle")

    async def listed(wanted: ListFilter) -> list[str]:
        answer = bench.coordinator.list_transactions(wanted)
        response = await answer if isinstance(answer, asyncio.Future) else answer
        assert response.error_code == ErrorCode.NONE
        return [each.transactional_id for each in response.transaction_states]

    assert await listed(ListFilter()) == ["old", "young", "idle"]
    assert await listed(ListFilter(states=frozenset({ONGOING}))) == ["old", "young"]
    assert await listed(ListFilter(states=frozenset())) == []
    assert await listed(ListFilter(producer_ids=frozenset({P + 1, 5}))) == ["young"]
    assert await listed(ListFilter(duration_ms=4_999)) == ["old", "idle"], "what never began is very old"
    assert await listed(ListFilter(duration_ms=5_000)) == ["idle"]
    assert await listed(ListFilter(matches=lambda text: "o" in text)) == ["old", "young"]
    bench.coordinator.on_resignation(0, 4)
    bench.log.partition(PARTITION).leader_epoch = 4
    bench.coordinator.on_election(0, 4)
    bench.time.pass_ms(LOAD_WAIT_MAX_S * 1000)
    answer = bench.coordinator.list_transactions(ListFilter())
    assert isinstance(answer, asyncio.Future)
    assert (await answer).error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS


def test_state_names_in_a_filter() -> None:
    assert states_of([]) == (None, [])
    assert states_of(["Ongoing", "ongoing", "Dead", "?", "?"]) == (frozenset({ONGOING}), ["ongoing", "?"])
    assert states_of(["Dead"]) == (frozenset(), [])


# ---- the next transaction


async def committing() -> Bench:
    bench = await started()
    now(bench.init())
    now(bench.add((P, 0), A))
    now(bench.end((P, 0)))
    return bench


async def test_the_next_transaction_waits_for_the_markers() -> None:
    bench = await committing()
    waiting = [bench.add((P, 1), B) for _ in range(MARKER_WAITERS_MAX)]
    assert now(bench.add((P, 1), B)) == ErrorCode.CONCURRENT_TRANSACTIONS
    await asyncio.sleep(0)
    assert not any(each.done() for each in waiting)
    bench.complete()
    assert set(await asyncio.gather(*waiting)) == {ErrorCode.NONE}
    assert (bench.transaction().state, bench.transaction().partitions) == (ONGOING, {B})


async def test_late_markers_are_waited_for_only_once() -> None:
    bench = await committing()
    waiting = bench.add((P, 1), B)
    bench.time.pass_ms(round(MARKER_WAIT_S * 1000) + 1)
    assert await waiting == now(bench.add((P, 1), B)) == ErrorCode.CONCURRENT_TRANSACTIONS


async def test_the_wait_for_markers_ends_with_the_shard() -> None:
    bench = await committing()
    waiting = bench.add((P, 1), B)
    bench.coordinator.shutdown()
    assert await waiting == ErrorCode.NOT_COORDINATOR
