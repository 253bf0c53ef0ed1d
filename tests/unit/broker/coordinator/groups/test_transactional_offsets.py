"""TxnOffsetCommit and transaction markers: which members may commit, and how long offsets stay pending."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Mapping
from typing import Any, cast

import pytest

from broker.coordinator.runtime.results import ResultOrFuture
from broker.coordinator.runtime.shard import TransactionMarker
from broker.coordinator.transactions.transaction_verification import (
    ProducerTransaction,
    SupportedOperation,
    VerificationResult,
    Verifying,
)
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, Uuid
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse
from protocol.records.batch import RecordBatch
from storage.producer_entry import VerificationGuard
from tests.unit.broker.coordinator.groups.bench import GROUP, PARTITION, T0, T1, WEEK_MS, Bench, consumer, now, started

PRODUCER = 4711
ADD = SupportedOperation.ADD


class FixedVerifier:
    def __init__(self, error: ErrorCode | None = None, *, waits: bool = False) -> None:
        self.verified = VerificationResult({PARTITION: error} if error else {}, {PARTITION: VerificationGuard()})
        self.waits = waits
        self.asked: list[tuple[ProducerTransaction, dict[TopicPartition, int], SupportedOperation]] = []

    def verify(
        self,
        transaction: ProducerTransaction,
        sequences: Mapping[TopicPartition, int],
        operation: SupportedOperation,
        *,
        asks_again: bool = False,
    ) -> Verifying:
        assert not asks_again
        self.asked.append((transaction, dict(sequences), operation))
        return self._later() if self.waits else self.verified

    async def _later(self) -> VerificationResult:
        await asyncio.sleep(0)
        return self.verified


def request_of(
    offsets: Mapping[tuple[str, int], int],
    member_id: str = "",
    generation_id: int = -1,
    *,
    instance_id: str | None = None,
    group_id: str = GROUP,
    producer_id: int = PRODUCER,
    metadata: str | None = "",
) -> TxnOffsetCommitRequest:
    return TxnOffsetCommitRequest(
        transactional_id="id",
        group_id=group_id,
        producer_id=producer_id,
        producer_epoch=2,
        generation_id_or_member_epoch=generation_id,
        member_id=member_id,
        group_instance_id=instance_id,
        topics=[
            TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic(
                name=topic,
                partitions=[
                    TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition(
                        partition_index=partition, committed_offset=offset, committed_metadata=metadata
                    )
                ],
            )
            for (topic, partition), offset in offsets.items()
        ],
    )


def ask(
    bench: Bench, request: TxnOffsetCommitRequest, verifier: FixedVerifier | None = None
) -> ResultOrFuture[TxnOffsetCommitResponse]:
    answer = bench.coordinator.commit_transactional_offsets(request, ADD, verifier or FixedVerifier())
    assert not isinstance(answer, Coroutine)
    return answer


def commit(bench: Bench, *arguments: Any, **more: Any) -> ErrorCode:
    """Commits offsets in a transaction, and returns the error of the first partition."""
    return code_of(now(ask(bench, request_of(*arguments, **more))))


def code_of(response: TxnOffsetCommitResponse) -> ErrorCode:
    return ErrorCode(response.topics[0].partitions[0].error_code)


def end(bench: Bench, *, is_commit: bool = True, producer_id: int = PRODUCER) -> ResultOrFuture[ErrorCode]:
    return bench.coordinator.complete_transaction(0, TransactionMarker(producer_id, 2, 5, is_commit, 2))


def stable(bench: Bench) -> list[tuple[int, ErrorCode]]:
    response = now(bench.fetch({"t": [0]}, require_stable=True))
    return [(each.committed_offset, ErrorCode(each.error_code)) for each in response.topics[0].partitions]


async def test_only_a_confirmed_coordinator_returns_stable_offsets() -> None:
    bench = await started()
    bench.log.is_cut_off = True
    fetched = bench.fetch({"t": [0]}, require_stable=True)
    assert isinstance(fetched, asyncio.Future)
    assert (await fetched).error_code == ErrorCode.NOT_COORDINATOR
    assert now(bench.fetch({"t": [0]})).error_code == ErrorCode.NONE


async def test_a_silent_follower_does_not_keep_stable_positions_back() -> None:
    bench = await started()
    bench.commit({T0: 1})
    bench.log.has_silent_follower = True
    fetched = bench.fetch({"t": [0]}, require_stable=True)
    assert isinstance(fetched, asyncio.Future)
    assert (await fetched).topics[0].partitions[0].committed_offset == 1


# ---- pending until the marker


@pytest.mark.parametrize("is_commit", [True, False])
async def test_offsets_are_pending_until_the_transaction_ends(is_commit: bool) -> None:
    bench = await started()
    bench.commit({T0: 1})
    assert commit(bench, {T0: 5, T1: 6}) == ErrorCode.NONE
    assert bench.offsets() == {T0: 1}
    assert stable(bench) == [(-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)]
    bench.assert_log_says_the_same()
    assert now(end(bench, is_commit=is_commit)) == ErrorCode.NONE
    assert bench.offsets() == ({T0: 5, T1: 6} if is_commit else {T0: 1})
    assert stable(bench) == [(5 if is_commit else 1, ErrorCode.NONE)]
    bench.assert_log_says_the_same()


async def test_records_are_one_batch_of_the_producer() -> None:
    bench = await started()
    commit(bench, {T0: 5, T1: 6})
    now(end(bench))
    records, marker = (RecordBatch(memoryview(each)) for each in bench.log.partition(PARTITION).batches)
    assert (records.producer_id, records.producer_epoch, records.records_count) == (PRODUCER, 2, 2)
    assert records.is_transactional and not records.is_control
    assert (marker.producer_id, marker.producer_epoch, marker.is_control) == (PRODUCER, 2, True)


async def test_all_offsets_of_a_transaction_become_visible_at_once_and_only_when_committed() -> None:
    bench = await started()
    bench.commit({T0: 1})
    commit(bench, {T0: 5, T1: 6})
    bench.log.is_held = True
    ended = end(bench)
    fetched = bench.fetch()
    assert isinstance(ended, asyncio.Future) and not ended.done()
    assert isinstance(fetched, asyncio.Future) and not fetched.done(), "what it would show is not committed"
    bench.log.advance(PARTITION)
    assert ended.result() == ErrorCode.NONE
    response = fetched.result()
    assert [each.committed_offset for topic in response.topics for each in topic.partitions] == [5, 6]


async def test_open_transactions_outlive_the_coordinator() -> None:
    bench = await started()
    bench.commit({T0: 1})
    commit(bench, {T0: 5})
    await bench.fail_over()
    assert stable(bench) == [(-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)]
    assert commit(bench, {T1: 7}) == ErrorCode.NONE
    now(end(bench))
    assert bench.offsets() == {T0: 5, T1: 7}
    await bench.fail_over()
    assert bench.offsets() == {T0: 5, T1: 7}


async def test_later_commit_outside_of_the_transaction_wins() -> None:
    bench = await started()
    commit(bench, {T0: 5})
    bench.commit({T0: 9})
    now(end(bench))
    assert bench.offsets() == {T0: 9}
    await bench.fail_over()
    assert bench.offsets() == {T0: 9}


async def test_last_commit_of_a_transaction_wins() -> None:
    bench = await started()
    commit(bench, {T0: 5})
    commit(bench, {T0: 6})
    now(end(bench))
    assert bench.offsets() == {T0: 6}


async def test_markers_that_come_twice_or_for_nothing() -> None:
    bench = await started()
    commit(bench, {T0: 5})
    commit(bench, {T0: 8}, producer_id=2)
    for _ in range(2):
        assert now(end(bench)) == ErrorCode.NONE
    assert bench.offsets() == {T0: 5}
    assert stable(bench) == [(-1, ErrorCode.UNSTABLE_OFFSET_COMMIT)], "the other is open"
    now(end(bench, producer_id=2, is_commit=False))
    assert stable(bench) == [(5, ErrorCode.NONE)]


# ---- groups and topics that are deleted while a transaction is open


async def test_deleted_group_is_not_brought_back() -> None:
    """KAFKA-14505"""
    bench = await started()
    bench.commit({T1: 1})
    commit(bench, {T0: 5})
    assert bench.delete(GROUP) == {GROUP: ErrorCode.NONE}
    now(end(bench))
    assert bench.offsets() == {} and not bench.shard.classic.groups
    await bench.fail_over()
    assert bench.offsets() == {} and not bench.shard.classic.groups


async def test_offsets_and_groups_with_something_pending_do_not_expire() -> None:
    bench = await started()
    bench.commit({T0: 1})
    commit(bench, {T0: 5})
    commit(bench, {T0: 5}, group_id="new")
    bench.time.pass_ms(2 * WEEK_MS)
    assert bench.offsets() == {T0: 1}
    assert set(bench.shard.classic.groups) == {GROUP, "new"}
    now(end(bench, is_commit=False))
    bench.time.pass_ms(WEEK_MS)
    assert not bench.shard.classic.groups
    bench.assert_log_says_the_same()


async def test_pending_offsets_are_deleted_with_their_topic() -> None:
    bench = await started()
    commit(bench, {T0: 5, ("u", 0): 6})
    bench.coordinator.on_topics_deleted([("t", Uuid(b"t" * 16))])
    bench.time.pass_ms(0)
    now(end(bench))
    assert bench.offsets() == {("u", 0): 6}


def delete_topic_in_vain(bench: Bench) -> None:
    """The first attempt to remove its offsets fails; the next one comes later."""
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    bench.coordinator.on_topics_deleted([("t", Uuid(b"t" * 16))])
    bench.time.pass_ms(0)
    bench.log.fail_with = None


async def test_pending_offsets_of_a_later_topic_of_the_name_stay() -> None:
    bench = await started()
    bench.commit({T0: 1, T1: 1})
    delete_topic_in_vain(bench)
    commit(bench, {T0: 5})
    bench.time.pass_ms(1000)
    now(end(bench))
    assert bench.offsets() == {T0: 5}
    bench.assert_log_says_the_same()


@pytest.mark.parametrize("is_commit", [True, False])
async def test_offsets_of_a_deleted_topic_go_though_a_transaction_has_later_ones(is_commit: bool) -> None:
    bench = await started()
    bench.commit({T0: 1})
    delete_topic_in_vain(bench)
    commit(bench, {T0: 5})
    bench.time.pass_ms(1000)
    now(end(bench, is_commit=is_commit))
    bench.time.pass_ms(1000)
    assert bench.offsets() == ({T0: 5} if is_commit else {})


# ---- validation of the committing member


async def test_members_are_validated_by_the_fields_that_they_send() -> None:
    bench = await started()
    (member_id,), generation_id = bench.stable(protocols=consumer("t"))
    assert commit(bench, {T0: 1}, member_id, generation_id) == ErrorCode.NONE
    assert commit(bench, {T0: 1}, member_id, generation_id - 1) == ErrorCode.ILLEGAL_GENERATION
    assert commit(bench, {T0: 1}, member_id, -1) == ErrorCode.ILLEGAL_GENERATION
    assert commit(bench, {T0: 1}, "stranger", generation_id) == ErrorCode.UNKNOWN_MEMBER_ID
    assert commit(bench, {T0: 1}, "", generation_id) == ErrorCode.UNKNOWN_MEMBER_ID
    assert commit(bench, {T0: 1}, "", -1, instance_id="nobody") == ErrorCode.UNKNOWN_MEMBER_ID
    assert commit(bench, {T0: 2}) == ErrorCode.NONE, "as of versions that know no members"


async def test_replaced_static_members_are_fenced() -> None:
    bench = await started()
    (member_id,), generation_id = bench.stable(static=True)
    (instance_id,) = bench.group().static_members
    assert commit(bench, {T0: 1}, member_id, generation_id, instance_id=instance_id) == ErrorCode.NONE
    fenced = commit(bench, {T0: 1}, "old", generation_id, instance_id=instance_id)
    assert fenced == ErrorCode.FENCED_INSTANCE_ID


async def test_rebalance_does_not_hold_up_transactions() -> None:
    bench = await started()
    (member_id,), generation_id = bench.stable()
    bench.join_known()
    assert commit(bench, {T0: 1}, member_id, generation_id) == ErrorCode.NONE
    assert bench.commit_error({T0: 1}, member_id, generation_id) == ErrorCode.NONE


async def test_unknown_groups() -> None:
    bench = await started()
    assert commit(bench, {T0: 1}, "m", 3) == ErrorCode.GROUP_ID_NOT_FOUND
    assert not bench.shard.classic.groups
    assert commit(bench, {T0: 1}, "m", -1) == ErrorCode.NONE
    assert list(bench.shard.classic.groups) == [GROUP]


async def test_metadata_that_is_too_long() -> None:
    bench = await started()
    assert commit(bench, {T0: 1}, metadata="x" * 5000) == ErrorCode.OFFSET_METADATA_TOO_LARGE
    assert not bench.shard.store.pending


# ---- verification


async def test_partition_of_the_group_is_verified() -> None:
    bench = await started()
    verifier = FixedVerifier(waits=True)
    answer = bench.coordinator.commit_transactional_offsets(request_of({T0: 5}), ADD, verifier)
    assert isinstance(answer, Coroutine)
    assert not bench.shard.store.pending
    assert code_of(cast(TxnOffsetCommitResponse, await answer)) == ErrorCode.NONE
    assert verifier.asked == [(ProducerTransaction("id", PRODUCER, 2), {PARTITION: -1}, ADD)]
    assert bench.log.guards == [verifier.verified.guards[PARTITION]]


@pytest.mark.parametrize(
    ("error", "told"),
    [
        ("NETWORK_EXCEPTION", "COORDINATOR_LOAD_IN_PROGRESS"),
        ("NOT_LEADER_OR_FOLLOWER", "NOT_COORDINATOR"),
        ("UNKNOWN_TOPIC_OR_PARTITION", "COORDINATOR_NOT_AVAILABLE"),
        ("CONCURRENT_TRANSACTIONS", "CONCURRENT_TRANSACTIONS"),
        ("INVALID_TXN_STATE", "INVALID_TXN_STATE"),
        ("TRANSACTION_ABORTABLE", "TRANSACTION_ABORTABLE"),
        ("INVALID_PRODUCER_EPOCH", "INVALID_PRODUCER_EPOCH"),
    ],
)
async def test_errors_of_verification(error: str, told: str) -> None:
    bench = await started()
    answer = ask(bench, request_of({T0: 5}), FixedVerifier(ErrorCode[error]))
    assert code_of(now(answer)).name == told
    assert not bench.shard.store.pending


async def test_a_commit_that_is_too_large_for_the_log_says_so() -> None:
    bench = await started()
    bench.log.fail_with = ErrorCode.MESSAGE_TOO_LARGE
    answer = ask(bench, request_of({T0: 5}), FixedVerifier())
    assert code_of(now(answer)) == ErrorCode.INVALID_COMMIT_OFFSET_SIZE


async def test_log_may_refuse_a_verified_commit() -> None:
    bench = await started()
    bench.log.fail_with = ErrorCode.INVALID_TXN_STATE
    assert commit(bench, {T0: 5}) == ErrorCode.INVALID_TXN_STATE
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    assert commit(bench, {T0: 5}) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert not bench.shard.store.pending


async def test_coordinators_that_are_not_ready() -> None:
    bench = Bench()
    assert commit(bench, {T0: 1}) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert now(end(bench)) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    bench.coordinator.startup(1)
    assert commit(bench, {T0: 1}) == ErrorCode.NOT_COORDINATOR
    assert commit(bench, {T0: 1}, group_id="") == ErrorCode.INVALID_GROUP_ID
    assert now(end(bench)) == ErrorCode.NOT_COORDINATOR
