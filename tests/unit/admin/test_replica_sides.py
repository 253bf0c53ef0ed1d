"""The finding about different replicas, and the plan of `cluster keep-replica`."""

import re

import pytest
from msgspec.structs import replace

from admin.diagnosis.finding import Severity
from admin.diagnosis.findings import findings
from admin.replica_sides import CannotKeepError, describe_other_holders, plan_keep
from client.topics import Partition
from protocol.extensions.node_status import DIFFERENCES
from protocol.extensions.replica_differences import ReplicaDifference
from protocol.extensions.safeguards import Safeguard
from tests.unit.admin.diagnosis.healthy import healthy

PARTITION = Partition(0, leader=2, replicas=[1, 2, 3], isr=[1, 2, 3])


def report(sides, offset=4, topic="orders"):
    groups = tuple(tuple(map(int, each)) for each in sides.split("|"))
    return ReplicaDifference(topic=topic, partition=0, topic_id="id", offset=offset, sides=groups)


def plan(reports, chosen, running=(1, 2, 3), **changes):
    return plan_keep([report(each) for each in reports.split()], PARTITION._replace(**changes), chosen, running)


@pytest.mark.parametrize(
    ("reports", "chosen", "changes", "order", "copied"),
    [
        ("12|3", 1, {}, [2, 1, 3], [3]),  # The leader is on the kept side.
        ("12|3", 3, {}, [3, 1, 2], [1, 2]),
        ("13|2", 3, {}, [3, 1, 2], [2]),
        ("13|2", 3, {"isr": [1, 2]}, [1, 2, 3], [2]),
        ("1|2|3", 1, {}, [1, 2, 3], [2, 3]),
        ("1|2", 1, {}, [1, 2, 3], [3, 2]),  # A replica that was not compared comes first.
        ("12|3 1|23", 1, {}, [1, 2, 3], [2, 3]),
        ("12|3 1|3", 2, {}, [2, 1, 3], [1, 3]),
    ],
)
def test_every_replica_that_is_not_known_to_be_equal_is_copied(reports, chosen, changes, order, copied):
    found = plan(reports, chosen, **changes)
    assert (found.source, found.order, found.copied) == (order[0], order, copied)


@pytest.mark.parametrize(
    ("reports", "chosen", "changes", "words"),
    [
        ("12|3", 4, {}, "no replica of it: choose among brokers 1, 2 and 3"),
        ("1|2", 3, {}, "has not been compared"),
        ("12|3", 1, {"running": [1, 3]}, "start broker 2"),
        ("12|3", 3, {"isr": [1, 2]}, "not in sync"),
    ],
)
def test_refusals(reports, chosen, changes, words):
    with pytest.raises(CannotKeepError, match=words):
        plan(reports, chosen, **changes)


def test_the_owner_learns_what_else_may_have_the_other_records():
    def describe(topic, **facts):
        return " ".join(describe_other_holders(topic, **{"is_tiered": False, "has_backup": False} | facts))

    assert "Consumers" in describe("orders") and "backup" not in describe("orders")
    assert "tiered storage" in describe("orders", is_tiered=True) and "uploads" in describe("orders", has_backup=True)
    assert "Restart each schema registry" in describe("_schemas") and "by itself" in describe("__consumer_offsets")


def test_one_finding_names_the_first_offset_and_offers_every_side():
    snapshot = healthy()
    rows = {1: [report("1|3"), report("1|2", topic="payments")], 2: [report("12|3")], 3: [report("2|3", offset=9)]}
    for broker in snapshot.brokers:
        broker.store_status(DIFFERENCES, rows[broker.id])
        broker.safeguards.append(Safeguard(reason="replicas-differ", subject="orders-0", detail="why"))
    [found] = findings(snapshot)
    assert (found.kind, found.severity) == ("replicas-differ", Severity.CRITICAL)
    assert found.text == (
        "partition orders-0 has different records at offset 4: one on brokers 1 and 2, another on broker 3. Replicas "
        "also differ in payments-0. Compaction and tiering wait for your choice, so such a log grows on the disks "
        "meanwhile"
    )
    commands = re.findall(r"  barnabas cluster (.*?) -b ", found.remedy)
    assert commands == ["differences orders:0", "keep-replica 1 orders:0", "keep-replica 3 orders:0"]


def test_no_side_is_offered_while_the_rest_of_the_log_is_compared():
    snapshot = healthy()
    for broker in snapshot.brokers:
        broker.store_status(DIFFERENCES, [replace(report("12|3"), compared_offset=70 + broker.id)])
        broker.safeguards.append(Safeguard(reason="replicas-differ", subject="orders-0", detail="why"))
    [found] = findings(snapshot)
    assert found.kind == "replicas-differ" and "from offset 71 on have not been compared" in found.text
    assert "keep-replica" not in found.remedy
    snapshot.brokers[2].store_status(DIFFERENCES, [report("13|2", offset=90)])
    [found] = findings(snapshot)
    assert "has different records at offset 90" in found.text


def test_a_difference_without_sides_is_still_reported():
    snapshot = healthy()
    snapshot.brokers[0].safeguards.append(Safeguard(reason="replicas-differ", subject="orders-0", detail="why"))
    [found] = findings(snapshot)
    assert found.severity is Severity.CRITICAL and "cluster scrub" in found.remedy
