"""Eligible leader replicas across changes of min.insync.replicas, and in metadata that earlier versions wrote.

`tests/faults/elections` explores sequences of events on one partition.
"""

from __future__ import annotations

from typing import Any

import pytest

from broker.controller import eligibility
from broker.controller.brokers import fencing_records, unfencing_records
from broker.controller.configs import ConfigOperation, incremental_alter_configs
from broker.environment.time_slicing import run_to_completion
from broker.metadata.image import ConfigResourceType
from protocol.constants import NO_LEADER
from protocol.metadata.configs import ConfigRecord
from tests.support.config_requests import alteration, altering
from tests.support.controller import (
    broker_record,
    cluster,
    config_record,
    level_record,
    messages,
    partition_record,
    topic_records,
    view_of,
)

MIN_ISR = "min.insync.replicas"


def view_with(*partitions, min_isr=2, fenced=()):
    return view_of(
        level_record("eligible.leader.replicas.version", 1),
        config_record(ConfigResourceType.BROKER, "", MIN_ISR, str(min_isr)),
        *cluster(1, 2, 3),
        *(broker_record(each, fenced=True) for each in fenced),
        *topic_records("t", 1, partitions),
    )


def partitions_of(view):
    return list(view.image.topics.by_name["t"].partitions.values())


def set_min_isr(view, value, resource=(ConfigResourceType.BROKER, "")):
    request = altering(alteration(*resource, (MIN_ISR, ConfigOperation.SET, str(value))))
    return run_to_completion(incremental_alter_configs(view, request))


@pytest.mark.parametrize("resource", [(ConfigResourceType.BROKER, ""), (ConfigResourceType.TOPIC, "t")])
@pytest.mark.parametrize(("value", "elrs"), [(1, [(), (1, 2)]), (2, [(2,), (1, 2)]), (3, [(2,), (1, 2)])])
def test_a_new_minimum_empties_the_elr_only_where_the_leader_can_acknowledge(resource, value, elrs):
    view = view_with(
        partition_record([3, 2, 1], isr=[3], elr=[2]),
        partition_record([1, 2, 3], isr=[], leader=NO_LEADER, elr=[1, 2], last_known_elr=[2]),
        fenced=(1, 2),
    )
    after = partitions_of(view.after(set_min_isr(view, value, resource).records))
    assert [each.elr for each in after] == elrs
    assert after[1].last_known_elr == (2,)


def test_a_higher_minimum_raises_the_partition_epochs_that_it_affects():
    view = view_with(partition_record([1, 2, 3]), partition_record([1, 2]))
    result = set_min_isr(view, 3)
    assert result.is_atomic
    assert [(each.partition_epoch, each.leader_epoch) for each in partitions_of(view.after(result.records))] == [
        (1, 0),
        (0, 0),
    ]


def test_more_changes_than_fit_into_a_batch_are_in_a_safe_order(monkeypatch):
    monkeypatch.setattr(eligibility, "MAX_RECORDS_PER_BATCH", 1)
    view = view_with(partition_record([1, 2, 3], isr=[1], elr=[2]))
    lower, higher = set_min_isr(view, 1), set_min_isr(view, 3)
    assert not lower.is_atomic and not higher.is_atomic
    assert [isinstance(each, ConfigRecord) for each in messages(lower.records)] == [False, True]
    assert [isinstance(each, ConfigRecord) for each in messages(higher.records)] == [True, False]


def test_the_replication_factor_of_another_partition_does_not_matter():
    view = view_with(partition_record([3]), partition_record([1, 2]))
    after = view.after(run_to_completion(fencing_records(view, view.image.cluster.brokers[2])))
    assert (partitions_of(after)[1].isr, partitions_of(after)[1].elr) == ((1,), (2,))


LEADERLESS: dict[str, Any] = {"isr": [], "leader": NO_LEADER, "last_known_elr": [2]}


@pytest.mark.parametrize(
    ("partition", "elr"),
    [
        (partition_record([2], elr=[1, 2], **LEADERLESS), (2,)),
        (partition_record([1, 2], elr=[1, 2], adding=[1], removing=[2], **LEADERLESS), (2,)),
        (partition_record([3, 2, 1], isr=[3], elr=[1], adding=[1]), ()),
        (partition_record([3, 1, 2], isr=[3], elr=[1, 2], adding=[1]), (2,)),
    ],
    ids=["removed", "added again", "added again under a leader", "beside a correct one"],
)
def test_a_new_controller_removes_stale_replicas(partition, elr):
    view = view_with(partition, fenced=(1, 2))
    view = view.after(run_to_completion(eligibility.remove_stale_replicas(view)))
    assert partitions_of(view)[0].elr == elr
    view = view.after(run_to_completion(unfencing_records(view, view.image.cluster.brokers[1])))
    assert partitions_of(view)[0].leader != 1


def test_a_new_controller_keeps_correct_elrs():
    view = view_with(
        partition_record([1, 2], elr=[1, 2], **LEADERLESS),
        partition_record([2, 3, 1], elr=[1, 2], adding=[2, 3], removing=[1], **LEADERLESS),
        partition_record([3, 1], isr=[3], elr=[1]),
        fenced=(1, 2),
    )
    assert run_to_completion(eligibility.remove_stale_replicas(view)) == []
