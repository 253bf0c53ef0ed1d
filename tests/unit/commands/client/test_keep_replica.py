"""What `cluster keep-replica` refuses, and what it reports after the copies."""

from types import SimpleNamespace

import pytest

from admin.replica_sides import CannotKeepError
from client.replica_differences import ReportedDifferences
from client.topics import Partition
from commands.client.attempts import Attempts
from commands.client.operations import keep_replica
from protocol.extensions.recopy_call import RecopyReply
from protocol.extensions.replica_differences import ReplicaDifference
from protocol.ids import TopicPartition, Uuid, uuid_to_string

NAME = TopicPartition("orders", 0)
TOPIC_ID = Uuid(bytes(range(16)))


def report(offset=5, compared_offset=None):
    fields = {"topic_id": uuid_to_string(TOPIC_ID), "sides": ((1, 2), (3,)), "compared_offset": compared_offset}
    return ReplicaDifference(topic="orders", partition=0, offset=offset, **fields)


def new_planner(monkeypatch, apache_kafka=(), moving=(), usable_bytes=1000, discards=False):
    partition = Partition(0, leader=1, replicas=[1, 2, 3], isr=[1, 2, 3])
    reply = RecopyReply(log_dir="/data", size_bytes=600, usable_bytes=usable_bytes)
    monkeypatch.setattr(keep_replica, "reassignments", lambda client: moving)
    monkeypatch.setattr(keep_replica, "describe_partition", lambda client, name: (TOPIC_ID, partition))
    monkeypatch.setattr(keep_replica, "call_recopy", lambda client, broker, call: reply)
    return keep_replica._Planner(None, ReportedDifferences([], [1, 2, 3], [], list(apache_kafka)), 1, discards=discards)


@pytest.mark.parametrize(
    ("facts", "words"),
    [
        ({"apache_kafka": [3]}, "with Barnabas on broker 3 first"),
        ({"apache_kafka": [1]}, "with Barnabas on broker 1 first"),
        ({"moving": [NAME]}, "it is being reassigned"),
        ({"usable_bytes": 599}, "broker 3 needs 600 bytes in /data"),
        ({"usable_bytes": 599}, "or let --discard delete"),
    ],
)
def test_refusals(monkeypatch, facts, words):
    with pytest.raises(CannotKeepError, match=words):
        new_planner(monkeypatch, **facts).plan(NAME, [report()])


@pytest.mark.parametrize(("usable_bytes", "discarded"), [(599, [3]), (600, []), (None, [])])
def test_only_a_log_without_room_is_discarded(monkeypatch, usable_bytes, discarded):
    planner = new_planner(monkeypatch, usable_bytes=usable_bytes, discards=True)
    assert planner.plan(NAME, [report()]).discarded == discarded


def test_the_copies_of_all_partitions_must_fit_together(monkeypatch):
    planner = new_planner(monkeypatch, apache_kafka=[2])
    assert planner.plan(NAME, [report()]).plan.copied == [3]
    with pytest.raises(CannotKeepError, match="Free some space"):
        planner.plan(TopicPartition("orders", 1), [report()])


@pytest.mark.parametrize(
    ("last", "code", "words"),
    [
        ([], 0, ""),
        ([report(compared_offset=90)], 1, "from offset 90 on have not been compared"),
        ([report(95)], 1, "still differ, at offset 95"),
    ],
)
def test_it_waits_while_the_rest_of_the_log_is_compared(monkeypatch, capsys, last, code, words):
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    clock.sleep = lambda seconds: setattr(clock, "now", clock.now + seconds)
    polls = iter([report(compared_offset=each)] for each in range(5, 90))
    monkeypatch.setattr(keep_replica, "time", clock)
    monkeypatch.setattr(keep_replica, "describe_differences", lambda client: SimpleNamespace(rows=next(polls, last)))
    attempts = Attempts()
    keep_replica._wait_until_equal(SimpleNamespace(api_timeout_s=60), {NAME: 5}, attempts)
    assert attempts.code == code and words in capsys.readouterr().err
    assert (clock.now > 99) == (last == [report(compared_offset=90)])  # Only a stuck comparison is worth the timeout.
