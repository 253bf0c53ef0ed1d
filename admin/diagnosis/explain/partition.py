"""Explains a partition: why its high watermark and last stable offset lag, and which replicas are out of the ISR."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from admin.diagnosis.findings.clients import abort_command, is_hanging
from admin.diagnosis.node_pages import NodePages
from admin.diagnosis.open_transactions import add_coordinator_state, confirm, find_open_transactions
from admin.diagnosis.snapshot import OpenTransaction
from client.advice import command
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import ClientError
from client.offsets import ANY_REPLICA, offsets_from
from client.topics import describe_topics
from common.quantities import count_text, duration_text, pluralize
from protocol.constants import EARLIEST, LATEST, READ_COMMITTED
from protocol.ids import TopicPartition


class Replica(msgspec.Struct, kw_only=True):
    broker: int
    is_in_sync: bool
    is_there: bool
    """Whether the replica's broker is online."""
    log_end: int | None = None
    out_since_ms: int | None = None
    is_out_longer: bool = False
    """Whether the replica was already out of the ISR when the leader was elected."""
    last_fetch_ms: int | None = None


class PartitionFacts(msgspec.Struct, kw_only=True):
    topic: str
    partition: int
    asked_ms: int
    leader: int | None
    replicas: list[Replica]
    heirs: list[int] = []
    """The eligible leader replicas (ELR), which can lead without losing records."""
    min_isr: int | None = None
    log_start: int | None = None
    high_watermark: int | None = None
    last_stable: int | None = None
    transactions: list[OpenTransaction] = []
    """The partition's open transactions. The first in the list holds back the last stable offset."""
    has_history: bool = False
    """Whether the leader reports when replicas left the ISR."""


def collect_facts(client: Client, partition: TopicPartition, asked_ms: int, pages: NodePages) -> PartitionFacts:
    (topic,) = describe_topics(client, [partition.topic])
    found = next((each for each in topic.partitions if each.number == partition.partition), None)
    if found is None:
        raise ClientError(f"{partition.topic} has {len(topic.partitions)} partitions, numbered from 0")
    brokers = client.retry(client.view).nodes
    facts = PartitionFacts(
        topic=partition.topic,
        partition=partition.partition,
        asked_ms=asked_ms,
        leader=found.leader,
        replicas=[
            Replica(broker=each, is_in_sync=each in found.isr, is_there=each in brokers) for each in found.replicas
        ],
        heirs=found.heirs,
    )
    resource = Resource(TOPIC, partition.topic)
    settings = {each.name: each.value for each in describe_configs(client, [resource]).get(resource, [])}
    facts.min_isr = int(settings.get("min.insync.replicas") or 0) or None
    _ask_ends(client, partition, facts)
    if found.leader is not None and facts.last_stable != facts.high_watermark:
        by_leader = {found.leader: [partition]}
        facts.transactions = add_coordinator_state(client, find_open_transactions(client, by_leader))
        confirm(client, facts.transactions, by_leader)
        facts.transactions = [each for each in facts.transactions if each.is_confirmed]
    _add_history(facts, pages)
    return facts


def _ask_ends(client: Client, partition: TopicPartition, facts: PartitionFacts) -> None:
    latest = {partition: LATEST}
    for replica in facts.replicas:
        if replica.is_there:
            try:
                reported = offsets_from(client, replica.broker, latest, replica_id=ANY_REPLICA).get(partition)
            except ClientError:
                reported = None  # The other facts are useful without it.
            replica.log_end = None if reported is None else reported.offset
    if facts.leader is None:
        return
    for field, wanted, isolation in (
        ("log_start", {partition: EARLIEST}, 0),
        ("high_watermark", latest, 0),
        ("last_stable", latest, READ_COMMITTED),
    ):
        answer = offsets_from(client, facts.leader, wanted, isolation=isolation).get(partition)
        setattr(facts, field, None if answer is None else answer.offset)


def _add_history(facts: PartitionFacts, pages: NodePages) -> None:
    page = {} if facts.leader is None else pages.of(facts.leader)
    facts.has_history = bool(page)
    reported = {
        each["replica"]: each
        for each in page.get("replicas", ())
        if (each["topic"], each["partition"]) == (facts.topic, facts.partition)
    }
    for replica in facts.replicas:
        known = reported.get(replica.broker)
        if known is not None:
            replica.out_since_ms, replica.is_out_longer = known["out_since_ms"], known["or_earlier"]
            replica.last_fetch_ms = known["last_fetch_ms"]


def sentences(facts: PartitionFacts) -> Iterator[str]:
    in_sync = [each.broker for each in facts.replicas if each.is_in_sync]
    if facts.leader is None:
        yield _without_leader(facts)
        return
    yield (
        f"Broker {facts.leader} leads {facts.topic}-{facts.partition}; "
        f"{len(in_sync)} of {len(facts.replicas)} replicas are in sync."
    )
    for replica in facts.replicas:
        if not replica.is_in_sync:
            yield _out_of_sync(replica, facts)
    yield _high_watermark(facts, len(in_sync))
    yield from _last_stable(facts)


def _without_leader(facts: PartitionFacts) -> str:
    heirs = " or ".join(map(str, facts.heirs))
    return (
        f"{facts.topic}-{facts.partition} has no leader: it is waiting for broker {heirs}, "
        "which was the last in-sync replica. Clients cannot read or write it until then."
    )


def _out_of_sync(replica: Replica, facts: PartitionFacts) -> str:
    verb = "is" if replica.out_since_ms is None else "has been"
    text = f"The replica on broker {replica.broker} {verb} out of sync"
    if replica.out_since_ms is not None:
        since = duration_text(max(0, facts.asked_ms - replica.out_since_ms) // 1000)
        text += f" for {since}" + (" or longer, since before this leader was elected" if replica.is_out_longer else "")
    text += ". "
    leader_end = next((each.log_end for each in facts.replicas if each.broker == facts.leader), None)
    if not replica.is_there:
        text += f"Broker {replica.broker} is offline."
    elif replica.log_end is None:
        text += (
            f"Broker {replica.broker} has no log for it: its directory is offline, its files are damaged, or it has "
            "just started."
        )
    elif leader_end is not None and replica.log_end < leader_end:
        text += f"It is {pluralize(leader_end - replica.log_end, 'record')} behind."
    else:
        text += "It has caught up, and should rejoin the in-sync replicas shortly."
    if replica.is_there and replica.last_fetch_ms is not None:
        silent_s = (facts.asked_ms - replica.last_fetch_ms) // 1000
        if silent_s >= 10:
            text += f" It has not fetched from the leader for {duration_text(silent_s)}."
    if not facts.has_history:
        text += " To see since when, give the address of the leader's metrics (--metrics)."
    return text


def _high_watermark(facts: PartitionFacts, in_sync: int) -> str:
    ends = {each.broker: each.log_end for each in facts.replicas if each.is_in_sync and each.log_end is not None}
    end, high = ends.get(facts.leader or 0), facts.high_watermark
    if end is None:
        return f"Broker {facts.leader} does not report the end of its log: `{command('doctor')}` finds the cause."
    if high is None:
        return "The leader does not know its high watermark yet, because it has just been elected."
    if high >= end:
        return f"The high watermark is at the end of the log, {count_text(end)}: every in-sync replica has all records."
    needed = min(facts.min_isr or 1, len(facts.replicas))
    text = f"The high watermark is {count_text(high)}, {pluralize(end - high, 'record')} before the end of the log"
    if in_sync < needed:
        return f"{text}. It does not move while fewer than {needed} replicas are in sync (min.insync.replicas)."
    slowest = min(ends, key=lambda broker: ends[broker] or 0)
    if slowest == facts.leader:
        return f"{text}, and is about to move: every in-sync replica has those records."
    return f"{text}. It is waiting for broker {slowest}, whose log ends at {count_text(ends[slowest])}."


def _last_stable(facts: PartitionFacts) -> Iterator[str]:
    stable, high = facts.last_stable, facts.high_watermark
    if stable is None or high is None or stable >= high:
        return
    text = (
        f"Consumers with isolation.level=read_committed cannot read past offset {count_text(stable)}, the last "
        f"stable offset, {pluralize(high - stable, 'record')} before the high watermark."
    )
    if not facts.transactions:
        yield f"{text} The transaction that held it back has just ended."
        return
    yield f"{text} {transaction_text(facts.transactions[0], facts.asked_ms)}"
    if len(facts.transactions) > 1:
        yield f"{len(facts.transactions) - 1} more transactions are open behind that one."


def transaction_text(each: OpenTransaction, now_ms: int) -> str:
    """Describes a transaction that holds back the last stable offset, and says how the transaction will end."""
    who = f"producer {each.producer_id}"
    if each.transactional_id is not None:
        who = f"{each.transactional_id} ({who})"
    text = f"It is held back by a transaction of {who} that starts at offset {count_text(each.start_offset)}"
    if is_hanging(each):
        abort = command(*abort_command(each))
        return f"{text}. Its coordinator does not know it, so it will never complete. Abort it: {abort}"
    if each.started_ms > 0:
        text += f" and is {duration_text(max(0, now_ms - each.started_ms) // 1000)} old"
    if each.state == "Ongoing":
        left_s = (each.started_ms + each.timeout_ms - now_ms) // 1000
        if left_s > 0:
            return f"{text}. It will be aborted in {duration_text(left_s)}, unless its producer completes it first."
        return f"{text}. It has timed out, and its coordinator is about to abort it."
    return f"{text}. It is in state {each.state}: its markers are being written."
