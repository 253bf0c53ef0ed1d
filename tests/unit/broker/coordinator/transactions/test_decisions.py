"""The decision on each request in each state, as a table: KIP-98, KIP-360, and both ways to end a transaction
(KIP-890)."""

from __future__ import annotations

import msgspec
import pytest

from broker.coordinator.transactions.decisions import (
    Decision,
    abort_without_client,
    add_partitions,
    end_transaction,
    init_producer_id,
    verify_partitions,
)
from broker.coordinator.transactions.transaction import (
    EPOCH_MAX,
    NO_TIMEOUT_MS,
    ProducerIdAndEpoch,
    Transaction,
    TransactionState,
    complete_end,
    identity_when_complete,
)
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

NOW, BEFORE = 5_000, 1_000
ID, PREVIOUS_ID, OTHER_ID, NEXT_ID = 10, 9, 77, 11
A, B, C = (TopicPartition("t", each) for each in range(3))
AB = frozenset({A, B})

EMPTY, ONGOING = TransactionState.EMPTY, TransactionState.ONGOING
PREPARE_COMMIT, PREPARE_ABORT = TransactionState.PREPARE_COMMIT, TransactionState.PREPARE_ABORT
COMPLETE_COMMIT, COMPLETE_ABORT = TransactionState.COMPLETE_COMMIT, TransactionState.COMPLETE_ABORT
AT_REST = (EMPTY, COMPLETE_COMMIT, COMPLETE_ABORT)
PREPARED = (PREPARE_COMMIT, PREPARE_ABORT)

NONE, FENCED = ErrorCode.NONE, ErrorCode.PRODUCER_FENCED
MAPPING, INVALID = ErrorCode.INVALID_PRODUCER_ID_MAPPING, ErrorCode.INVALID_TXN_STATE
CONCURRENT, LOADING = ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS


def transaction(state: TransactionState = EMPTY, epoch: int = 5, **fields: object) -> Transaction:
    is_open = state in (ONGOING, *PREPARED)
    made = Transaction(
        transactional_id="x",
        producer_id=ID,
        previous_producer_id=ID,
        epoch=epoch,
        timeout_ms=60_000,
        state=state,
        partitions=AB if is_open else frozenset(),
        start_ms=-1 if state is EMPTY else BEFORE,
        last_update_ms=BEFORE,
    )
    return msgspec.structs.replace(made, **fields)


def changed(decision: Decision) -> Transaction:
    assert isinstance(decision, Transaction), decision
    return decision


def no_ids() -> int | None:
    return None


def next_id() -> int | None:
    return NEXT_ID


def begin(
    present: Transaction | None,
    expected: tuple[int, int] | None = None,
    *,
    version: int = 2,
    ids: object = next_id,
) -> Decision:
    who = None if expected is None else ProducerIdAndEpoch(*expected)
    return init_producer_id("x", present, who, 7_000, version, ids, NOW)  # type: ignore[arg-type]


# ---- InitProducerId


@pytest.mark.parametrize("expected", [None, (ID, 5)])
def test_a_new_id_begins_with_epoch_0(expected: tuple[int, int] | None) -> None:
    new = changed(begin(None, expected))
    assert (new.producer_id, new.epoch, new.last_epoch, new.state) == (NEXT_ID, 0, -1, EMPTY)
    assert (new.timeout_ms, new.start_ms, new.last_update_ms, new.partitions) == (7_000, -1, NOW, frozenset())
    assert begin(None, expected, ids=no_ids) == LOADING


@pytest.mark.parametrize("state", AT_REST)
def test_a_producer_begins_in_the_next_epoch(state: TransactionState) -> None:
    new = changed(begin(transaction(state, last_epoch=4)))
    assert (new.producer_id, new.epoch, new.last_epoch, new.state) == (ID, 6, -1, EMPTY)
    assert (new.timeout_ms, new.start_ms, new.last_update_ms) == (7_000, -1, NOW)


@pytest.mark.parametrize("state", AT_REST)
def test_a_producer_that_sends_its_id_and_epoch(state: TransactionState) -> None:
    present = transaction(state, last_epoch=4, previous_producer_id=PREVIOUS_ID)
    bumped = changed(begin(present, (ID, 5)))
    assert (bumped.epoch, bumped.last_epoch) == (6, 5)
    again = changed(begin(bumped, (ID, 5)))
    assert (again.epoch, again.last_epoch) == (6, 5), "its answer was lost"
    assert begin(present, (ID, 3)) == FENCED
    assert begin(present, (ID, 6)) == FENCED
    assert begin(present, (OTHER_ID, 5)) == FENCED
    assert begin(present, (PREVIOUS_ID, 5)) == FENCED
    assert begin(changed(begin(bumped)), (ID, 5)) == FENCED, "another has begun in between"


@pytest.mark.parametrize("state", PREPARED)
def test_a_producer_waits_for_a_decided_transaction_to_complete(state: TransactionState) -> None:
    assert begin(transaction(state)) == CONCURRENT
    assert begin(transaction(state), (ID, 5)) == CONCURRENT
    assert begin(transaction(state), (OTHER_ID, 5)) == FENCED


@pytest.mark.parametrize("version", [0, 1, 2])
def test_a_new_producer_aborts_the_ongoing_transaction(version: int) -> None:
    aborted = changed(begin(transaction(ONGOING, last_epoch=4), version=version))
    assert (aborted.state, aborted.producer_id, aborted.epoch) == (PREPARE_ABORT, ID, 6)
    assert aborted.last_epoch == (5 if version == 2 else -1)
    assert (aborted.partitions, aborted.start_ms, aborted.timeout_ms) == (AB, BEFORE, 60_000)
    assert begin(transaction(ONGOING), (OTHER_ID, 5), version=version) == FENCED
    assert changed(begin(transaction(ONGOING, last_epoch=4), (ID, 5), version=version)) == aborted


@pytest.mark.parametrize("version", [0, 2])
@pytest.mark.parametrize("epoch", [3, 4, 6])
def test_a_replaced_producer_does_not_abort_the_transaction_of_its_successor(epoch: int, version: int) -> None:
    assert begin(transaction(ONGOING, last_epoch=4), (ID, epoch), version=version) == FENCED


def test_a_used_up_producer_id_is_replaced() -> None:
    last = transaction(COMPLETE_COMMIT, epoch=EPOCH_MAX - 1)
    new = changed(begin(last))
    assert (new.producer_id, new.previous_producer_id, new.epoch, new.last_epoch) == (NEXT_ID, ID, 0, -1)
    new = changed(begin(last, (ID, EPOCH_MAX - 1)))
    assert (new.producer_id, new.epoch, new.last_epoch) == (NEXT_ID, 0, EPOCH_MAX - 1)
    again = changed(begin(new, (ID, EPOCH_MAX - 1)))
    assert (again.producer_id, again.epoch, again.last_epoch) == (NEXT_ID, 0, EPOCH_MAX - 1)
    assert begin(last, (ID, 3)) == FENCED
    assert begin(last, ids=no_ids) == LOADING
    beyond = transaction(COMPLETE_ABORT, epoch=EPOCH_MAX)
    assert changed(begin(beyond)).producer_id == NEXT_ID
    retried = changed(begin(transaction(EMPTY, epoch=EPOCH_MAX - 1, last_epoch=EPOCH_MAX - 2), (ID, EPOCH_MAX - 2)))
    assert (retried.producer_id, retried.epoch) == (ID, EPOCH_MAX - 1)


# ---- partitions


@pytest.mark.parametrize("state", AT_REST)
@pytest.mark.parametrize("version", [0, 2])
def test_the_first_partition_begins_a_transaction(state: TransactionState, version: int) -> None:
    begun = changed(add_partitions(transaction(state), ProducerIdAndEpoch(ID, 5), frozenset({C}), version, NOW))
    assert (begun.state, begun.partitions, begun.start_ms, begun.last_update_ms) == (ONGOING, frozenset({C}), NOW, NOW)
    assert (begun.epoch, begun.client_version) == (5, version)


def test_more_partitions() -> None:
    present, who = transaction(ONGOING), ProducerIdAndEpoch(ID, 5)
    more = changed(add_partitions(present, who, frozenset({A, C}), 0, NOW))
    assert (more.partitions, more.start_ms, more.last_update_ms) == (AB | {C}, BEFORE, NOW)
    assert add_partitions(present, who, frozenset({A}), 0, NOW) == NONE


@pytest.mark.parametrize(
    ("present", "who", "error"),
    [
        (None, (ID, 5), MAPPING),
        (transaction(ONGOING), (OTHER_ID, 5), MAPPING),
        (transaction(ONGOING), (ID, 4), FENCED),
        (transaction(ONGOING), (ID, 6), FENCED),
        (transaction(PREPARE_COMMIT), (ID, 5), CONCURRENT),
        (transaction(PREPARE_ABORT), (ID, 5), CONCURRENT),
        (transaction(PREPARE_ABORT), (ID, 4), FENCED),
    ],
)
def test_partitions_that_are_refused(present: Transaction | None, who: tuple[int, int], error: ErrorCode) -> None:
    assert add_partitions(present, ProducerIdAndEpoch(*who), frozenset({A}), 0, NOW) == error
    assert verify_partitions(present, ProducerIdAndEpoch(*who), {A}) == error


def test_partitions_are_verified() -> None:
    who = ProducerIdAndEpoch(ID, 5)
    abortable = ErrorCode.TRANSACTION_ABORTABLE
    assert verify_partitions(transaction(ONGOING), who, {A, C}) == {A: NONE, C: abortable}
    assert verify_partitions(transaction(EMPTY), who, {A}) == {A: abortable}


# ---- EndTxn

# The client's request in each state has the transaction's epoch, or the previous one.
BEFORE_VERSION_2 = [
    (EMPTY, True, 5, INVALID),
    (EMPTY, False, 5, INVALID),
    (ONGOING, True, 5, PREPARE_COMMIT),
    (ONGOING, False, 5, PREPARE_ABORT),
    (PREPARE_COMMIT, True, 5, CONCURRENT),
    (PREPARE_COMMIT, False, 5, INVALID),
    (PREPARE_ABORT, True, 5, INVALID),
    (PREPARE_ABORT, False, 5, CONCURRENT),
    (COMPLETE_COMMIT, True, 5, NONE),
    (COMPLETE_COMMIT, False, 5, INVALID),
    (COMPLETE_ABORT, True, 5, INVALID),
    (COMPLETE_ABORT, False, 5, NONE),
    *((state, is_commit, epoch, FENCED) for state in TransactionState for is_commit in (0, 1) for epoch in (4, 6)),
]
VERSION_2 = [
    (EMPTY, True, 5, INVALID),
    (EMPTY, False, 5, PREPARE_ABORT),
    (EMPTY, True, 4, FENCED),
    (EMPTY, False, 4, FENCED),
    (ONGOING, True, 5, PREPARE_COMMIT),
    (ONGOING, False, 5, PREPARE_ABORT),
    (ONGOING, True, 4, FENCED),
    (ONGOING, False, 4, FENCED),
    (PREPARE_COMMIT, True, 5, CONCURRENT),
    (PREPARE_COMMIT, False, 5, CONCURRENT),
    (PREPARE_COMMIT, True, 4, CONCURRENT),
    (PREPARE_COMMIT, False, 4, INVALID),
    (PREPARE_ABORT, False, 5, CONCURRENT),
    (PREPARE_ABORT, True, 5, CONCURRENT),
    (PREPARE_ABORT, False, 4, CONCURRENT),
    (PREPARE_ABORT, True, 4, FENCED),
    (COMPLETE_COMMIT, True, 5, INVALID),
    (COMPLETE_COMMIT, False, 5, PREPARE_ABORT),
    (COMPLETE_COMMIT, True, 4, NONE),
    (COMPLETE_COMMIT, False, 4, INVALID),
    (COMPLETE_ABORT, True, 5, INVALID),
    (COMPLETE_ABORT, False, 5, PREPARE_ABORT),
    (COMPLETE_ABORT, True, 4, FENCED),
    (COMPLETE_ABORT, False, 4, NONE),
    *((state, is_commit, epoch, FENCED) for state in TransactionState for is_commit in (0, 1) for epoch in (3, 6)),
]


def end(
    present: Transaction | None, who: tuple[int, int], is_commit: bool, version: int, ids: object = next_id
) -> Decision:
    return end_transaction(present, ProducerIdAndEpoch(*who), is_commit, version, ids, NOW)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("version", "state", "is_commit", "epoch", "outcome"),
    [*((0, *row) for row in BEFORE_VERSION_2), *((2, *row) for row in VERSION_2)],
)
def test_ending_a_transaction_in_each_state(
    version: int, state: TransactionState, is_commit: bool, epoch: int, outcome: ErrorCode | TransactionState
) -> None:
    present = transaction(state, client_version=version)
    decision = end(present, (ID, epoch), is_commit, version)
    if isinstance(outcome, ErrorCode):
        assert decision == outcome
    else:
        decided = changed(decision)
        assert decided.state is outcome
        assert (decided.epoch, decided.last_epoch) == ((6, 5) if version == 2 else (5, -1))
        assert decided.partitions == present.partitions
        assert decided.start_ms == (BEFORE if state is ONGOING else NOW)
        assert (decided.client_version, decided.last_update_ms) == (version, NOW)
    assert end(present, (OTHER_ID, epoch), is_commit, version) == MAPPING


@pytest.mark.parametrize("state", [*PREPARED, COMPLETE_COMMIT, COMPLETE_ABORT])
@pytest.mark.parametrize("is_commit", [False, True])
def test_a_producer_replaced_by_an_older_client_does_not_get_its_epoch(
    state: TransactionState, is_commit: bool
) -> None:
    """Its transaction was ended in the epoch that it began with: no retry can come from the one before."""
    assert end(transaction(state, epoch=5, client_version=0), (ID, 4), is_commit, 2) == FENCED


@pytest.mark.parametrize("version", [0, 2])
def test_ending_an_unknown_transaction(version: int) -> None:
    assert end(None, (ID, 5), True, version) == MAPPING


@pytest.mark.parametrize("version", [0, 2])
@pytest.mark.parametrize("is_commit", [True, False])
def test_completion_sets_the_final_state(version: int, is_commit: bool) -> None:
    decided = changed(end(transaction(ONGOING), (ID, 5), is_commit, version))
    complete = complete_end(decided, NOW + 1)
    assert complete.state is (COMPLETE_COMMIT if is_commit else COMPLETE_ABORT)
    assert (complete.producer_id, complete.epoch) == identity_when_complete(decided) == (ID, 6 if version == 2 else 5)
    assert (complete.partitions, complete.start_ms, complete.last_update_ms) == (frozenset(), BEFORE, NOW + 1)


@pytest.mark.parametrize("is_commit", [True, False])
def test_the_last_epoch_is_followed_by_another_producer_id(is_commit: bool) -> None:
    present = transaction(ONGOING, epoch=EPOCH_MAX - 1)
    assert end(present, (ID, EPOCH_MAX - 1), is_commit, 2, no_ids) == LOADING
    decided = changed(end(present, (ID, EPOCH_MAX - 1), is_commit, 2))
    assert (decided.producer_id, decided.epoch, decided.next_producer_id) == (ID, EPOCH_MAX, NEXT_ID)
    assert identity_when_complete(decided) == (NEXT_ID, 0)
    assert end(decided, (ID, EPOCH_MAX - 1), is_commit, 2) == CONCURRENT, "a retry"
    complete = complete_end(decided, NOW)
    assert (complete.producer_id, complete.previous_producer_id, complete.next_producer_id) == (NEXT_ID, ID, -1)
    assert (complete.epoch, complete.last_epoch) == (0, EPOCH_MAX - 1)
    assert end(complete, (ID, EPOCH_MAX - 1), is_commit, 2) == NONE, "a retry, later"
    assert end(complete, (ID, EPOCH_MAX - 1), not is_commit, 2) == (INVALID if is_commit else FENCED)
    assert end(complete, (ID, EPOCH_MAX - 2), is_commit, 2) == MAPPING


@pytest.mark.parametrize("epoch", [5, EPOCH_MAX - 1])
@pytest.mark.parametrize("is_commit", [True, False])
def test_a_producer_that_goes_on_while_markers_are_under_way_has_to_wait(epoch: int, is_commit: bool) -> None:
    """The producer got its next epoch, or id, with the end of the transaction."""
    decided = changed(end(transaction(ONGOING, epoch=epoch), (ID, epoch), is_commit, 2))
    told = identity_when_complete(decided)
    assert told == ((ID, 6) if epoch == 5 else (NEXT_ID, 0))
    assert add_partitions(decided, ProducerIdAndEpoch(*told), frozenset({A}), 2, NOW) == CONCURRENT
    assert end(decided, told, is_commit, 2) == end(decided, told, not is_commit, 2) == CONCURRENT
    assert begin(decided, told) == CONCURRENT


def test_before_version_2_the_last_epoch_ends_like_any_other() -> None:
    decided = changed(end(transaction(ONGOING, epoch=EPOCH_MAX - 1), (ID, EPOCH_MAX - 1), True, 0, no_ids))
    assert identity_when_complete(decided) == (ID, EPOCH_MAX - 1)


# ---- without the client


@pytest.mark.parametrize("version", [0, 1, 2])
def test_an_abort_without_the_client_takes_its_epoch_away(version: int) -> None:
    aborted = changed(abort_without_client(transaction(ONGOING), version, no_ids, NOW))
    assert (aborted.state, aborted.epoch, aborted.client_version) == (PREPARE_ABORT, 6, 2 if version == 2 else 0)
    complete = complete_end(aborted, NOW)
    assert (complete.producer_id, complete.epoch) == (ID, 6)
    assert end(complete, (ID, 5), True, 0) == FENCED


@pytest.mark.parametrize("epoch", [EPOCH_MAX - 1, EPOCH_MAX])
def test_an_abort_in_the_last_epoch(epoch: int) -> None:
    old = changed(abort_without_client(transaction(ONGOING, epoch=epoch), 1, no_ids, NOW))
    assert old.epoch == EPOCH_MAX and changed(begin(complete_end(old, NOW))).producer_id == NEXT_ID
    assert abort_without_client(transaction(ONGOING, epoch=epoch), 2, no_ids, NOW) == LOADING
    new = changed(abort_without_client(transaction(ONGOING, epoch=epoch), 2, next_id, NOW))
    assert new.epoch == EPOCH_MAX and identity_when_complete(new) == (NEXT_ID, 0)


def test_transaction_timeouts_and_id_expiry() -> None:
    present = transaction(ONGOING)
    end_ms = BEFORE + present.timeout_ms
    assert not present.has_timed_out(end_ms) and present.has_timed_out(end_ms + 1)
    assert not transaction(ONGOING, timeout_ms=NO_TIMEOUT_MS).has_timed_out(2**40)
    assert not any(transaction(state).has_timed_out(end_ms + 1) for state in (*AT_REST, *PREPARED))
    assert all(transaction(state).has_expired(BEFORE + 100, 100) for state in AT_REST)
    assert not any(transaction(state).has_expired(BEFORE + 99, 100) for state in AT_REST)
    assert not any(transaction(state).has_expired(2**40, 100) for state in (ONGOING, *PREPARED))


def test_names_of_states() -> None:
    assert [state.title for state in TransactionState] == [
        "Empty",
        "Ongoing",
        "PrepareCommit",
        "PrepareAbort",
        "CompleteCommit",
        "CompleteAbort",
    ]
