from __future__ import annotations

from admin.diagnosis.rates import OffsetSample, is_lag_whole, rates
from admin.diagnosis.snapshot import Partition, Topic
from protocol.ids import TopicPartition

A0, A1, B0 = TopicPartition("a", 0), TopicPartition("a", 1), TopicPartition("b", 0)
TOPICS = [
    Topic(
        name="a", partitions=[Partition(number=each, leader=each + 1, replicas=[1, 2], isr=[1, 2]) for each in (0, 1)]
    ),
    Topic(name="b", partitions=[Partition(number=0, leader=1, replicas=[1], isr=[1])]),
]


def look(at_s: float, ends: dict[TopicPartition, int], positions: dict[str, dict[TopicPartition, int]]) -> OffsetSample:
    return OffsetSample(at_s, ends, positions, {"g": "Stable"}, {})


def test_rates_are_the_difference_between_two_samples() -> None:
    before = look(10.0, {A0: 100, A1: 50, B0: 7}, {"g": {A0: 80, B0: 7}})
    now = look(12.0, {A0: 140, A1: 60, B0: 7}, {"g": {A0: 90, B0: 7}})
    found = rates(before, now, TOPICS)
    assert found.records_per_s == 25.0
    assert [(each.topic, each.records_per_s) for each in found.topics] == [("a", 25.0), ("b", 0.0)]
    assert [(each.broker, each.leads, each.records_per_s) for each in found.brokers] == [(1, 2, 20.0), (2, 1, 5.0)]
    assert found.groups == [("g", "Stable", 50, 15.0, False)]
    found = rates(before, now, TOPICS, hidden={"a"})
    assert (found.records_per_s, [each.topic for each in found.topics]) == (0.0, ["b"])
    assert found.brokers[0].records_per_s == 20.0


def test_the_first_sample_has_lag_and_no_rates() -> None:
    found = rates(None, look(10.0, {A0: 100, A1: 0}, {"g": {A0: 80}}), TOPICS)
    assert found.records_per_s == 0
    assert found.groups == [("g", "Stable", 20, 0.0, True)]


def test_a_recreated_topic_and_a_silent_leader_have_no_rates() -> None:
    before = look(10.0, {A0: 100, A1: 50}, {})
    assert rates(before, look(11.0, {A0: 3}, {}), TOPICS).records_per_s == 0


def test_the_lag_does_not_change_when_a_leader_fails_or_returns() -> None:
    positions = {"g": {A0: 80, A1: 10}}
    whole, partial = {A0: 100, A1: 50}, {A0: 100}
    for before, now in ((whole, partial), (partial, whole)):
        assert rates(look(10.0, before, positions), look(11.0, now, positions), TOPICS).groups[0].change_per_s == 0


def test_a_lag_is_whole_where_the_group_has_committed_in_all_partitions_with_records() -> None:
    ends = {"a": {0: 10, 1: 5}, "b": {0: 7}}
    assert is_lag_whole({A0: 1, A1: 1}, ends)
    assert not is_lag_whole({A0: 1}, ends)
    assert is_lag_whole({A0: 1}, {"a": {0: 10, 1: 0}})
    assert not is_lag_whole({A0: 1, A1: 1}, {"a": {0: 10, 1: None}})  # A leader is silent.
    assert not is_lag_whole({A0: 1}, {"a": {0: 10, 1: None}})
    assert not is_lag_whole({A0: 1, A1: 1}, ends, ["a", "b"])
    assert is_lag_whole({}, {"b": {0: 0}}, ["b", "missing"])
    assert not is_lag_whole({}, ends)
