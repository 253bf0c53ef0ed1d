"""The records of share groups (KIP-932): members acquire them, acknowledge them, and give them up."""

from __future__ import annotations

import random
import time

import pytest

from config.dead_letters import HEADER_PREFIX, original_headers
from protocol.records.batch import iter_batches
from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, Case, Cases
from tests.kafka.conformance.client import Client
from tests.kafka.conformance.records import batch, fill
from tests.kafka.conformance.share_members import ACCEPT, GAP, REJECT, RELEASE, RENEW, Member, Queue, acquired
from tests.support.waiting import poll

pytestmark = pytest.mark.extended

cases = Cases()

TEN = batch(*[b"%d" % number for number in range(10)])
NOTHING = {"max_bytes": 0, "min_bytes": 0, "max_records": 0}


@cases("ShareFetch", ALL)
def two_members(b: Client, v: int) -> None:
    queue = Queue(b)
    one, other = Member(queue, "one", v), Member(queue, "other", v)
    fill(b, queue.topic, *[TEN] * 8)
    one.fetch(max_records=15)
    other.fetch(max_records=35, batch_size=15)
    one.fetch((0, 9, ACCEPT), max_records=1)
    other.fetch((10, 19, ACCEPT), max_bytes=1)
    one.fetch((10, 19, REJECT))
    one.fetch((70, 99, ACCEPT))
    one.fetch(share_session_epoch=0)
    other.fetch((20, 29, ACCEPT), share_session_epoch=-1)


@cases("ShareFetch", ALL)
def refusals(b: Client, v: int) -> None:
    member = Member(Queue(b), "one", v)
    member.fetch(share_session_epoch=77)
    member.fetch(share_session_epoch=1, member_id="unknown")
    member.fetch(share_session_epoch=1, member_id="x" * 37)
    member.fetch((0, 0, ACCEPT), share_session_epoch=0)
    member.fetch((0, 0, ACCEPT))
    member.fetch((3, 0, ACCEPT))


@cases("ShareFetch")
def strict_limits(b: Client, v: int) -> None:
    queue = Queue(b, {"share.partition.max.record.locks": "100"})
    member = Member(queue, "one")
    fill(b, queue.topic, *[TEN] * 15)
    for count in (3, 3, 15, 500, 500):
        member.fetch(max_records=count, share_acquire_mode=1)
    member.acknowledge((0, 4, RELEASE), (5, 30, ACCEPT))
    member.fetch(max_records=2, share_acquire_mode=1)
    member.fetch()
    member.acknowledge((0, 4, ACCEPT))
    member.fetch()


@cases("ShareFetch")
def ever_smaller_portions(b: Client, v: int) -> None:
    queue = Queue(b)
    member = Member(queue, "one")
    fill(b, queue.topic, TEN, TEN)
    while offsets := acquired(member.fetch()):
        member.acknowledge(*[(offset, offset, RELEASE) for offset in offsets])


@cases("ShareFetch")
def renewals(b: Client, v: int) -> None:
    for what, enabled in (("on", "true"), ("off", "false")):
        queue = Queue(b, {"share.renew.acknowledge.enable": enabled, "share.record.lock.duration.ms": "45000"}, what)
        member = Member(queue, "one")
        fill(b, queue.topic, TEN)
        member.fetch()
        member.fetch((0, 4, RENEW), is_renew_ack=True, share_session_epoch=77)
        member.fetch((0, 4, RENEW), is_renew_ack=True, **NOTHING)
        member.acknowledge((0, 1, RENEW, ACCEPT), is_renew_ack=True)
        member.acknowledge((5, 9, RENEW))


@cases("ShareAcknowledge", ALL)
def good_and_bad(b: Client, v: int) -> None:
    queue = Queue(b)
    one, other = Member(queue, "one", v), Member(queue, "other", v)
    fill(b, queue.topic, TEN)
    one.fetch()
    for bad in ((5, 4, ACCEPT), (0, 4), (0, 4, ACCEPT, ACCEPT), (0, 0, 5), (0, 10, ACCEPT), (20, 30, ACCEPT)):
        one.acknowledge(bad)
    one.acknowledge((5, 9, ACCEPT), (0, 4, ACCEPT))
    one.acknowledge((0, 4, ACCEPT), (4, 9, ACCEPT))
    other.acknowledge((0, 9, ACCEPT))
    one.acknowledge((0, 3, GAP, ACCEPT, RELEASE, REJECT))
    one.acknowledge((0, 1, ACCEPT))
    one.acknowledge((3, 4, ACCEPT))
    other.fetch()
    for epoch in (0, 77, -1, -1):
        other.acknowledge(share_session_epoch=epoch)


@cases("ShareAcknowledge")
def drawn_steps(b: Client, v: int) -> None:
    queue, draw = Queue(b, {"share.delivery.count.limit": "2"}), random.Random(1)
    members: list[tuple[Member, list[int]]] = [(Member(queue, name), []) for name in "abc"]
    fill(b, queue.topic, *[batch(*[b"v"] * draw.randint(1, 12)) for _ in range(40)])
    for _ in range(60):
        member, held = draw.choice(members)
        if held and draw.random() < 0.6:
            some = sorted(held.pop(draw.randrange(len(held))) for _ in range(draw.randint(1, len(held))))
            member.acknowledge(*[(offset, offset, draw.choice([ACCEPT, RELEASE, REJECT])) for offset in some])
        else:
            held += acquired(member.fetch(max_records=draw.randint(1, 20), share_acquire_mode=draw.randrange(2)))


@cases("ShareAcknowledge")
def dead_letters(b: Client, v: int) -> None:
    for copies in ("false", "true"):
        name = f"dlq.{b.name(copies)}"
        allowed = [{"name": "errors.deadletterqueue.group.enable", "value": "true"}]
        b.quietly(
            "CreateTopics", topics=[{"name": name, "num_partitions": 1, "replication_factor": 1, "configs": allowed}]
        )
        topic_id = b.await_topic(name)
        settings = {"errors.deadletterqueue.topic.name": name, "errors.deadletterqueue.copy.record.enable": copies}
        queue = Queue(b, {**settings, "share.delivery.count.limit": "2"}, copies)
        member = Member(queue, "one")
        fill(b, queue.topic, batch(b"a", None, b"c", b"d", compression=1))
        member.fetch()
        member.acknowledge((0, 1, REJECT), (2, 2, RELEASE), (3, 3, ACCEPT))
        member.fetch()
        member.acknowledge((2, 2, RELEASE))
        letters = _records_of(b, topic_id, 3)
        b.note("dead letters", sorted(_describe_letter(*each) for each in letters))
        b.note("copied headers", repr([original_headers(record.headers) for _, record in letters]))


def _records_of(b: Client, topic_id: bytes, count: int) -> list:
    """Waits for so many records, and returns them as (batch, record)."""
    topics = [{"topic_id": topic_id, "partitions": [{"partition": 0, "partition_max_bytes": 1 << 20}]}]

    def fetch():
        data = b.quietly("Fetch", 13, topics=topics)["responses"][0]["partitions"][0]["records"]
        return [(each, record) for each in iter_batches(data) for record in each.records()]

    return poll(fetch, lambda found: len(found) >= count, f"{count} record(s) arrive")


def _describe_letter(batch, record) -> str:
    own_headers = [each for each in record.headers if each[0].startswith(HEADER_PREFIX)]
    is_recent = abs(record.timestamp / 1000 - time.time()) < 600
    return repr((own_headers, record.key, record.value, is_recent, batch.attributes, batch.producer_id))


@cases.parametrize()
def test_share_records(case: Case, pair: Pair) -> None:
    pair.compare(case)
