"""Small depths of the exploration, and planted bugs that it must find."""

from __future__ import annotations

import pytest

from broker.controller import brokers, configs, eligibility, leadership, longest_log
from broker.controller.candidates import Restart
from broker.controller.partition_change import PartitionChange
from protocol.metadata.topics import ClearElrRecord, PartitionChangeRecord
from tests.faults.elections import invariants
from tests.faults.elections.longest_log import explore_logs
from tests.faults.elections.search import explore

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    ("brokers", "directories", "depth"), [(2, 1, 4), pytest.param(4, 2, 2, marks=pytest.mark.long)]
)
def test_no_sequence_of_events_breaks_a_rule(brokers, directories, depth):
    result = explore(brokers, directories, depth)
    assert result.violation is None
    assert result.states > 2000


def test_no_sequence_of_any_length_breaks_a_rule_on_one_broker():
    result = explore(1, 2, depth=30)
    assert result.violation is None and result.is_complete


@pytest.mark.parametrize(
    ("brokers", "depth"),
    [(1, 30), (2, 7), *(pytest.param(*each, marks=pytest.mark.long) for each in ((2, 60), (3, 7)))],
)
def test_no_sequence_of_events_breaks_an_election_by_the_longest_log(brokers, depth):
    result = explore_logs(brokers, depth)
    assert result.violation is None
    assert result.is_complete or result.states > 2000


@pytest.mark.parametrize(
    ("owner", "name", "result", "expected"),
    [
        (Restart, "has_kept", True, "without a stored loss"),
        (Restart, "has_kept", False, "only processes have died"),
        (longest_log, "_log_end", (0, 0), "erases acknowledged records"),
        *(pytest.param(longest_log, "_extends", each, "erases", marks=pytest.mark.long) for each in (True, False)),
    ],
)
def test_finds_bugs_planted_in_the_election_by_the_longest_log(monkeypatch, owner, name, result, expected):
    monkeypatch.setattr(owner, name, lambda *_: result)
    assert expected in str(explore_logs(2, depth=16).violation)


def test_finds_the_election_of_a_replica_that_was_removed_and_added_again(monkeypatch):
    monkeypatch.setattr(PartitionChange, "_keeps_log", lambda change, replica: True)
    assert "the leader lacks" in str(explore(2, 1, depth=4, checks=[invariants.check_leader]).violation)


def keep_replicas_without_directory(monkeypatch):
    monkeypatch.setattr(PartitionChange, "_keeps_log", lambda change, replica: replica in change.replicas)


def keep_last_leader_without_disk(monkeypatch):
    def last_known_leader(change):
        before = change._partition
        return (before.leader,) if before.has_leader else before.isr[:1] or before.last_known_elr

    monkeypatch.setattr(PartitionChange, "_last_known_leader", last_known_leader)


def ignore_in_registration(argument):
    def plant(monkeypatch):
        def records(*arguments, **options):
            options.pop(argument, None)
            return leadership.leader_and_isr_records(*arguments, **options)

        monkeypatch.setattr(brokers, "leader_and_isr_records", records)

    return plant


def change_min_isr_records(change):
    def plant(monkeypatch):
        def add_changes(view, result):
            result = yield from eligibility.add_min_isr_changes(view, result)
            return result._replace(records=change(result.records))

        monkeypatch.setattr(configs, "add_min_isr_changes", add_changes)

    return plant


def drop_changes(elr):
    return change_min_isr_records(
        lambda records: [
            (record, version)
            for record, version in records
            if not isinstance(record, PartitionChangeRecord) or record.eligible_leader_replicas != elr
        ]
    )


PLANTED = {
    "a replica without its directory stays eligible": (keep_replicas_without_directory, 2, "could be elected"),
    "the last leader is elected with an empty disk": (keep_last_leader_without_disk, 1, "could be elected"),
    "an unclean stop is ignored": (ignore_in_registration("restart"), 1, "could be elected"),
    "a move is assumed to be reported": (ignore_in_registration("lost_directories"), 2, "could be elected"),
    "a lower minimum keeps the ELR": (drop_changes([]), 1, "could be elected"),
    "the leader does not know a higher minimum": (drop_changes(None), 1, "could be elected"),
    "a new minimum empties every ELR": (
        change_min_isr_records(lambda records: [*records, (ClearElrRecord(topic_name=""), 0)]),
        1,
        "waits for a replica",
    ),
}


@pytest.mark.parametrize("name", PLANTED)
def test_finds_planted_bugs(name, monkeypatch):
    plant, directories, expected = PLANTED[name]
    plant(monkeypatch)
    assert expected in str(explore(2, directories, depth=4).violation)
