"""The explanations derived from the facts about a group, a partition or a transaction."""

from __future__ import annotations

from typing import Any

import pytest

from admin.diagnosis.explain import group_sentences, partition, transaction
from admin.diagnosis.explain.group import GroupFacts, Lag, MemberChange, Uncommitted
from admin.diagnosis.explain.partition import PartitionFacts, Replica
from admin.diagnosis.explain.streams import why_not_ready
from admin.diagnosis.explain.transaction import TransactionFacts
from admin.diagnosis.snapshot import OpenTransaction
from client.groups import Topology

NOW_MS = 1_800_000_000_000


def of_partition(**changes: Any) -> str:
    known: dict[str, Any] = {
        "leader": 1,
        "replicas": [Replica(broker=each, is_in_sync=True, is_there=True, log_end=100) for each in (1, 2, 3)],
        "min_isr": 2,
        "log_start": 0,
        "high_watermark": 100,
        "last_stable": 100,
    }
    facts = PartitionFacts(topic="orders", partition=0, asked_ms=NOW_MS, **(known | changes))
    return " ".join(partition.sentences(facts))


def test_a_healthy_partition_is_reported_as_healthy() -> None:
    text = of_partition()
    assert "3 of 3 replicas are in sync" in text
    assert "every in-sync replica has all records" in text
    assert "read_committed" not in text


def test_an_out_of_sync_replica_is_reported_with_its_lag_and_since_when() -> None:
    out = Replica(
        broker=3,
        is_in_sync=False,
        is_there=True,
        log_end=40,
        out_since_ms=NOW_MS - 90_000,
        last_fetch_ms=NOW_MS - 80_000,
    )
    replicas = [Replica(broker=each, is_in_sync=True, is_there=True, log_end=100) for each in (1, 2)]
    text = of_partition(replicas=[*replicas, out], has_history=True)
    assert "The replica on broker 3 has been out of sync for 1m 30s. It is 60 records behind." in text
    assert "It has not fetched from the leader for 1m 20s." in text
    assert "--metrics" not in text
    out.out_since_ms = None
    assert "--metrics" in of_partition(replicas=[*replicas, out])


def test_the_cause_of_a_stalled_high_watermark_is_named() -> None:
    replicas = [Replica(broker=each, is_in_sync=True, is_there=True, log_end=end) for each, end in ((1, 100), (2, 70))]
    assert "It is waiting for broker 2, whose log ends at 70" in of_partition(replicas=replicas, high_watermark=70)
    replicas[1].is_in_sync = False
    assert "fewer than 2 replicas are in sync" in of_partition(replicas=replicas, high_watermark=70)


def test_a_leaderless_partition_names_the_replicas_that_have_all_records() -> None:
    replicas = [Replica(broker=1, is_in_sync=False, is_there=True), Replica(broker=2, is_in_sync=False, is_there=False)]
    assert "it is waiting for broker 2," in of_partition(leader=None, replicas=replicas, heirs=[2])


def test_the_transaction_that_holds_back_the_last_stable_offset_is_named() -> None:
    held = OpenTransaction(
        topic="orders",
        partition=0,
        producer_id=7,
        start_offset=60,
        last_write_ms=NOW_MS,
        transactional_id="payments",
        state="Ongoing",
        started_ms=NOW_MS - 20_000,
        timeout_ms=60_000,
        is_part=True,
        is_confirmed=True,
    )
    text = of_partition(last_stable=60, transactions=[held])
    assert "cannot read past offset 60" in text
    assert "payments (producer 7)" in text
    assert "aborted in 40s" in text
    held.state = "CompleteCommit"
    assert "barnabas txn abort --hanging orders:0" in of_partition(last_stable=60, transactions=[held])


def of_group(**changes: Any) -> str:
    known: dict[str, Any] = {"state": "Stable", "coordinator": 2, "members": ["a at h"], "topics": ["t"]}
    return " ".join(group_sentences.sentences(GroupFacts(group="g", asked_ms=NOW_MS, **(known | changes))))


def test_the_member_and_the_known_reason_of_the_last_rebalance_are_named() -> None:
    change = MemberChange(at_ms=NOW_MS - 125_000, joined=[], left=["b at h"])
    seen = {"rebalanced_ms": change.at_ms, "joined": [], "left": change.left, "last_change": change}
    text = of_group(**seen)
    assert "It last rebalanced 2m 5s ago: b at h left." in text
    assert "--metrics" in text
    text = of_group(**seen, reason="member b-1 missed its session timeout")
    assert "reason for the last rebalance: member b-1 missed its session timeout." in text
    assert "--metrics" not in text
    text = of_group(rebalanced_ms=NOW_MS - 5_000, joined=[], left=[], last_change=change)
    assert "It last rebalanced 5s ago. Its members last changed 2m 5s ago: b at h left." in text
    assert "rebalanced" not in of_group()


def test_the_state_of_each_lagging_partition_is_reported() -> None:
    lags = [
        Lag(partition="t-0", position=1, records=1000),
        Lag(partition="t-1", position=1, records=9, reader="a at h", is_held_back=True),
        Lag(partition="t-2", position=1, records=8, reader="a at h", has_moved=True),
        Lag(partition="t-4", position=1, records=3),
        Lag(partition="t-3", position=1, records=0, has_leader=False),
    ]
    text = of_group(lags=lags, unavailable=["t-3"])
    assert "It is at least 1,020 records behind, in 4 partitions." in text
    assert "t-0, t-4: 1,003 records; no member is assigned." in text
    assert "t-1: 9 records; all of them are behind an open transaction (`barnabas explain partition t-1`)" in text
    assert "t-2: 8 records; assigned to a at h; the committed offset is moving." in text
    assert "Its lag is unknown in t-3, because no leader is available" in text


def test_a_group_with_manual_assignment_is_not_reported_as_unread() -> None:
    lags = [Lag(partition="t-0", position=1, records=9, has_moved=True)]
    text = of_group(state="Empty", members=[], is_simple=True, lags=lags)
    assert "with no members" in text and "assign()" in text
    assert "t-0: 9 records; no member is assigned; the committed offset is moving." in text


def test_a_group_with_missing_commits_is_not_reported_as_caught_up() -> None:
    assert "It has no lag in t." in of_group()
    assert "no lag" not in of_group(topics=[]) + of_group(unavailable=["t-0"]) + of_group(past_end=["t-0"])
    new = [Uncommitted(partition="t-4", records=20), Uncommitted(partition="t-5", records=1, reader="a at h")]
    text = of_group(uncommitted=new)
    assert "It has committed no offset in 2 partitions with 21 records: t-4, t-5. Its lag there is unknown" in text
    assert "no lag" not in text
    text = of_group(uncommitted=new, lags=[Lag(partition="t-0", position=1, records=1000)])
    assert "It is at least 1,000 records behind, in 1 partition." in text


@pytest.mark.parametrize(
    ("status", "cause"),
    [
        ("Internal topics are missing: log; Creation failed: log (too few brokers)", "log (too few brokers)"),
        ("Internal topics are missing: log", "Possible causes: the application lacks permission"),
        (None, "Possible causes"),
    ],
)
def test_a_missing_changelog_topic_comes_with_its_cause(status, cause) -> None:
    assert cause in why_not_ready(Topology(1, {"0": ["t"]}, ["t"], ["log"], {"t": 1}), status)


def of_transaction(**changes: Any) -> str:
    known: dict[str, Any] = {
        "state": "Ongoing",
        "producer_id": 7,
        "producer_epoch": 0,
        "coordinator": 1,
        "started_ms": NOW_MS - 20_000,
        "timeout_ms": 60_000,
        "partitions": ["t-0"],
        "open_in": ["t-0"],
    }
    facts = TransactionFacts(transactional_id="payments", asked_ms=NOW_MS, **(known | changes))
    return " ".join(transaction.sentences(facts))


def test_the_reason_why_a_transaction_waits_is_reported() -> None:
    assert "It times out in 40s" in of_transaction()
    assert "cannot read past it in t-0" in of_transaction()
    assert "the last one was committed" in of_transaction(state="CompleteCommit", open_in=[])
    assert "waiting for partitions without a leader: t-0" in of_transaction(
        state="PrepareCommit", without_leader=["t-0"]
    )
