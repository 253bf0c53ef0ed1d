"""Transactional offset commits: TxnOffsetCommit, and how other requests see those offsets."""

from __future__ import annotations

from typing import Any

import pytest

from protocol.ids import ZERO_UUID
from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, Case, Cases
from tests.kafka.conformance.client import Answer, Client
from tests.kafka.conformance.groups import alone, values_of_join
from tests.kafka.conformance.transactions import ends, producer

pytestmark = pytest.mark.extended

cases = Cases()

Producer = dict[str, Any]
Topic = tuple[str, bytes]
IMPLICIT_VERSION = 5
"""The first version of TxnOffsetCommit in which the broker adds the group's offsets to the transaction."""
MEMBERS_VERSION = 3
UNKNOWN_ID = b"u" * 16


def committed(
    b: Client,
    v: int,
    who: Producer,
    group: str,
    topic: Topic,
    *,
    index: int = 0,
    offset: int = 5,
    metadata: str | None = "m",
    **values: Any,
) -> Answer:
    row = {
        "partition_index": index,
        "committed_offset": offset,
        "committed_leader_epoch": 0,
        "committed_metadata": metadata,
    }
    topics = [{"name": topic[0], "topic_id": topic[1], "partitions": [row]}]
    return b.ask("TxnOffsetCommit", v, **{**who, "group_id": group, "topics": topics, **values})


def added(b: Client, v: int, who: Producer, group: str) -> None:
    """As clients of this version of TxnOffsetCommit do."""
    if v < IMPLICIT_VERSION:
        answer = b.quietly("AddOffsetsToTxn", **who, group_id=group)
        assert answer["error_code"] == 0, answer


def ended(b: Client, v: int, who: Producer, *, committed: bool) -> Producer:
    return ends(b, 5 if v >= IMPLICIT_VERSION else 4, who, committed=committed)


def fetched(b: Client, v: int, group: str, topic: Topic, *indexes: int) -> None:
    rows = [{"name": topic[0], "partition_indexes": list(indexes or (0,))}]
    asked = {"group_id": group, "topics": [{**rows[0], "topic_id": topic[1]}]}
    for require_stable in (False, True):
        b.ask("OffsetFetch", v, group_id=group, topics=rows, groups=[asked], require_stable=require_stable)


@cases("TxnOffsetCommit", ALL)
def offsets_of_a_transaction(b: Client, v: int) -> None:
    topic, group, who = b.create(partitions=2), b.name("g"), producer(b, b.name("x"))
    b.quietly(
        "OffsetCommit",
        8,
        group_id=group,
        topics=[{"name": topic[0], "partitions": [{"partition_index": 0, "committed_offset": 1}]}],
    )
    for is_commit in (True, False):
        added(b, v, who, group)
        committed(b, v, who, group, topic)
        committed(b, v, who, group, topic, offset=7 if is_commit else 9, metadata=None)
        committed(b, v, who, group, topic, index=1, metadata="")
        fetched(b, 8, group, topic, 0, 1)
        who = ended(b, v, who, committed=is_commit)
        fetched(b, 8, group, topic, 0, 1)


@cases("TxnOffsetCommit", ALL)
def offsets_of_no_transaction(b: Client, v: int) -> None:
    topic, group, who = b.create(), b.name("g"), producer(b, b.name("x"))
    committed(b, v, who, group, topic)
    for change in (
        {"producer_epoch": 5},
        {"producer_id": 987_654},
        {"transactional_id": b.name("unknown")},
        {"transactional_id": ""},
    ):
        committed(b, v, {**who, **change}, group, topic)
    b.ask("DescribeTransactions", 0, transactional_ids=[b.name("x")])


@cases("TxnOffsetCommit", ALL)
def offsets_that_nobody_can_commit(b: Client, v: int) -> None:
    topic, group, who = b.create(), b.name("g"), producer(b, b.name("x"))
    added(b, v, who, group)
    committed(b, v, who, "", topic)
    committed(b, v, who, group, topic, index=7)
    committed(b, v, who, group, topic, index=-1)
    committed(b, v, who, group, (b.name("unknown"), UNKNOWN_ID))
    committed(b, v, who, group, ("", ZERO_UUID))
    committed(b, v, who, group, topic, metadata="m" * 65)
    committed(b, v, who, group, topic, metadata="m" * 64)
    committed(b, v, who, group, topic, offset=-1)
    committed(b, v, who, group, topic, topics=[])
    committed(b, v, who, group, topic, topics=[{"name": topic[0], "topic_id": topic[1], "partitions": []}])
    row = {"committed_offset": 3, "committed_metadata": ""}
    several = [
        {"name": b.name("unknown"), "topic_id": UNKNOWN_ID, "partitions": [{**row, "partition_index": 0}]},
        {
            "name": topic[0],
            "topic_id": topic[1],
            "partitions": [{**row, "partition_index": index} for index in (0, 3, 0)],
        },
    ]
    committed(b, v, who, group, topic, topics=several)
    fetched(b, 8, group, topic)


@cases("TxnOffsetCommit", ALL)
def offsets_of_members(b: Client, v: int) -> None:
    topic, group, who = b.create(), b.name("g"), producer(b, b.name("x"))
    added(b, v, who, group)
    committed(b, v, who, group, topic, generation_id_or_member_epoch=3, member_id="nobody")
    me = alone(b, group, group_instance_id="me")
    mine = {
        "member_id": me["member_id"],
        "generation_id_or_member_epoch": me["generation_id"],
        "group_instance_id": "me",
    }
    for change in (
        {},
        {"generation_id_or_member_epoch": me["generation_id"] + 1},
        {"generation_id_or_member_epoch": -1},
        {"member_id": "nobody", "group_instance_id": None},
        {"member_id": ""},
        {"group_instance_id": "somebody"},
        {"group_instance_id": None},
        {"member_id": "another"},
    ):
        committed(b, v, who, group, topic, **{**mine, **change})
    committed(b, v, who, group, topic)


@cases("TxnOffsetCommit", ALL)
def offsets_between_join_and_sync(b: Client, v: int) -> None:
    topic, group, who = b.create(), b.name("g"), producer(b, b.name("x"))
    added(b, v, who, group)
    me = b.quietly("JoinGroup", 3, **values_of_join(group))
    committed(b, v, who, group, topic, member_id=me["member_id"], generation_id_or_member_epoch=me["generation_id"])


@cases("OffsetFetch", ALL)
def offsets_that_are_not_stable(b: Client, v: int) -> None:
    topic, group, who = b.create(partitions=2), b.name("g"), producer(b, b.name("x"))
    b.quietly(
        "OffsetCommit",
        8,
        group_id=group,
        topics=[{"name": topic[0], "partitions": [{"partition_index": 0, "committed_offset": 1}]}],
    )
    row = {"partition_index": 0, "committed_offset": 5, "committed_metadata": ""}
    topics = [{"name": topic[0], "topic_id": topic[1], "partitions": [row]}]
    b.quietly("TxnOffsetCommit", **who, group_id=group, topics=topics)
    fetched(b, v, group, topic, 0, 1)
    for require_stable in (False, True):
        asked = {"group_id": group, "topics": None}
        if v >= 2:
            b.ask("OffsetFetch", v, **asked, groups=[asked], require_stable=require_stable)
    ended(b, 5, who, committed=True)
    fetched(b, v, group, topic, 0, 1)


@cases("OffsetDelete")
def what_a_transaction_has_committed(b: Client, v: int) -> None:
    topic, group, who = b.create(partitions=2), b.name("g"), producer(b, b.name("x"))
    committed(b, 5, who, group, topic)
    asked = {"topics": [{"name": topic[0], "partitions": [{"partition_index": 0}]}]}
    b.ask("OffsetDelete", v, group_id=group, **asked)
    fetched(b, 8, group, topic)
    who = ended(b, 5, who, committed=True)
    fetched(b, 8, group, topic)
    committed(b, 5, who, group, topic, offset=9)
    b.ask("OffsetDelete", v, group_id=group, **asked)
    fetched(b, 8, group, topic)
    ended(b, 5, who, committed=True)
    fetched(b, 8, group, topic)


@cases("DeleteGroups")
def with_offsets_of_a_transaction(b: Client, v: int) -> None:
    topic, group, who = b.create(), b.name("g"), producer(b, b.name("x"))
    committed(b, 5, who, group, topic)
    b.ask("DescribeGroups", 6, groups=[group])
    b.ask("DeleteGroups", v, groups_names=[group])
    fetched(b, 8, group, topic)
    ended(b, 5, who, committed=True)
    fetched(b, 8, group, topic)
    b.ask("DeleteGroups", v, groups_names=[group])
    fetched(b, 8, group, topic)


@cases.parametrize()
def test_transactional_offsets(case: Case, pair: Pair) -> None:
    pair.compare(case)
