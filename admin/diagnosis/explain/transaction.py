"""Explains a transaction: why it has not ended, and which consumers it blocks."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from admin.diagnosis.finding import some
from client.client import Client
from client.errors import ClientError, RefusedError
from client.offsets import leaders
from client.transactions import describe_transaction, open_at
from common.quantities import duration_text
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

ENDED = {
    "Empty": "It has no open transaction, and has had none since its producer started.",
    "CompleteCommit": "It has no open transaction: the last one was committed.",
    "CompleteAbort": "It has no open transaction: the last one was aborted.",
}


class TransactionFacts(msgspec.Struct, kw_only=True):
    transactional_id: str
    asked_ms: int
    state: str
    producer_id: int
    producer_epoch: int
    coordinator: int
    started_ms: int
    timeout_ms: int
    partitions: list[str]
    open_in: list[str] = []
    """The partitions whose leaders have not yet written the transaction's marker."""
    without_leader: list[str] = []
    last_write_ms: int | None = None


def collect_facts(client: Client, transactional_id: str, asked_ms: int) -> TransactionFacts:
    try:
        found = describe_transaction(client, transactional_id)
    except RefusedError as error:
        if error.code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
            raise ClientError(
                f"No coordinator knows the transactional id {transactional_id}: it was never used, or has expired "
                "(transactional.id.expiration.ms, by default 7 days)"
            ) from None
        raise
    facts = TransactionFacts(
        transactional_id=transactional_id,
        asked_ms=asked_ms,
        state=found.state,
        producer_id=found.producer_id,
        producer_epoch=found.producer_epoch,
        coordinator=found.coordinator.id,
        started_ms=-1 if found.started_ms is None else found.started_ms,
        timeout_ms=found.timeout_ms,
        partitions=[str(each) for each in found.partitions],
    )
    by_leader: dict[int, list[TopicPartition]] = {}
    there = leaders(client, {each.topic for each in found.partitions})
    for partition in found.partitions:
        leader = there.get(partition)
        if leader is None:
            facts.without_leader.append(str(partition))
        else:
            by_leader.setdefault(leader, []).append(partition)
    for leader, partitions in by_leader.items():
        for each in open_at(client, leader, partitions):
            if each.producer_id == found.producer_id:
                facts.open_in.append(str(each.partition))
                facts.last_write_ms = max(facts.last_write_ms or 0, each.last_ms)
    return facts


def sentences(facts: TransactionFacts) -> Iterator[str]:
    yield (
        f"{facts.transactional_id} is producer {facts.producer_id} in epoch {facts.producer_epoch}. Its state is "
        f"{facts.state}, and its coordinator is broker {facts.coordinator}."
    )
    if facts.state in ENDED:
        yield ENDED[facts.state]
        return
    age = duration_text(max(0, facts.asked_ms - facts.started_ms) // 1000)
    parts = some(facts.partitions) or "no partition yet"
    if facts.state == "Ongoing":
        yield f"Its transaction is {age} old, and has written to {parts}."
        left_s = (facts.started_ms + facts.timeout_ms - facts.asked_ms) // 1000
        if left_s > 0:
            yield (
                f"Its producer has not committed or aborted it yet. It times out in {duration_text(left_s)} "
                f"(transaction.timeout.ms={facts.timeout_ms})."
            )
        else:
            yield "It has timed out: its coordinator is about to abort it."
        if facts.last_write_ms is not None and facts.last_write_ms > 0:
            silent = duration_text(max(0, facts.asked_ms - facts.last_write_ms) // 1000)
            yield f"The timestamp of its last record is {silent} old."
    else:
        decided = "commit" if "Commit" in facts.state else "abort"
        yield f"It began {age} ago, and its {decided} marker must still be written to {parts}."
        if facts.without_leader:
            yield f"It is waiting for partitions without a leader: {some(facts.without_leader)}."
        elif facts.open_in:
            yield f"The leaders of {some(facts.open_in)} have not written it yet."
    if facts.open_in:
        yield f"Meanwhile consumers with isolation.level=read_committed cannot read past it in {some(facts.open_in)}."
