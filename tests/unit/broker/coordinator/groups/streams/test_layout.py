"""The tasks and internal topics that follow from a topology."""

from __future__ import annotations

import pytest

from broker.coordinator.groups.streams.layout import TASKS_MAX, TopologyLayout, layout_of
from broker.coordinator.groups.streams.statuses import StatusCode
from broker.coordinator.groups.streams.topology import SUBTOPOLOGIES_MAX, Topology, check_names, check_topology
from protocol.errors import ApiError, ErrorCode
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest as Request
from tests.unit.broker.coordinator.groups.streams.member import subtopology, topology

EXISTING = {"two": 2, "five": 5, "wide": TASKS_MAX}


def laid_out(subtopologies: list[Request.Subtopology], **existing: int) -> TopologyLayout:
    sent = topology(*subtopologies)
    check_topology(sent)
    return layout_of(Topology.of_request(sent), EXISTING | existing)


@pytest.mark.parametrize(
    ("subtopologies", "tasks", "partitions"),
    [
        ([subtopology("0", "two", "five", logs=["c"])], [5], {"c": 5}),
        (
            [
                subtopology("0", reads={"s": 0}, logs=["c"]),
                subtopology("1", reads={"r": 0}, writes=["s"]),
                subtopology("2", "five", writes=["r"]),
            ],
            [5, 5, 5],
            {"c": 5, "r": 5, "s": 5},
        ),
        (
            [subtopology("0", "two", writes=["r"]), subtopology("1", reads={"r": 7}, logs=["c"])],
            [2, 7],
            {"c": 7, "r": 7},
        ),
        (
            [subtopology("0", "five", writes=["r"]), subtopology("1", "two", reads={"r": 0}, is_join=True)],
            [5, 2],
            {"r": 2},
        ),
        (
            [
                subtopology("0", "two", writes=["r"]),
                subtopology("1", "five", writes=["s"]),
                subtopology("2", reads={"r": 0, "s": 0}, is_join=True),
            ],
            [2, 5, 5],
            {"r": 5, "s": 5},
        ),
        (
            [subtopology("0", "five", writes=["r", "s"]), subtopology("1", reads={"r": 3, "s": 0}, is_join=True)],
            [5, 3],
            {"r": 3, "s": 3},
        ),
    ],
)
def test_internal_topics_get_the_partitions_of_their_inputs(
    subtopologies: list[Request.Subtopology], tasks: list[int], partitions: dict[str, int]
) -> None:
    missing = laid_out(subtopologies)
    assert {each.name: each.num_partitions for each in missing.to_create} == partitions
    ready = laid_out(subtopologies, **partitions)
    assert (ready.problem, ready.to_create, list(ready.task_counts.values())) == (None, (), tasks)


def test_an_internal_topic_gets_the_settings_of_the_application() -> None:
    logged = subtopology("0", "two", logs=["c", "d"])
    logged.state_changelog_topics[1].replication_factor = 3
    first, second = laid_out([logged]).to_create
    assert (first.replication_factor, second.replication_factor) == (-1, 3)
    assert [(each.name, each.value) for each in first.configs] == [("cleanup.policy", "compact")]


def test_subtopologies_come_in_the_order_of_a_java_hash_map() -> None:
    sent = topology(*(subtopology(str(number), "two") for number in range(12)))
    assert " ".join(Topology.of_request(sent).subtopologies) == "0 11 1 2 3 4 5 6 7 8 9 10"


@pytest.mark.parametrize(
    ("subtopologies", "words"),
    [
        ([subtopology("0", "two", "five", is_join=True)], "[{five=5, two=2}]"),
        ([subtopology("0", "two", reads={"r": 3}, is_join=True)], "[3] of repartition topic [r]"),
        ([subtopology("0", reads={"r": 3, "s": 4}, is_join=True)], "[{r=3, s=4}]"),
        ([subtopology("0", "two", logs=["five"])], "five has different number of partitions: expected 2, found 5"),
    ],
)
def test_topics_that_do_not_go_together_are_named(subtopologies: list[Request.Subtopology], words: str) -> None:
    layout = laid_out(subtopologies)
    assert layout.problem is not None and layout.to_create == ()
    assert layout.problem.code is StatusCode.INCORRECTLY_PARTITIONED_TOPICS
    assert words in layout.problem.detail


def test_only_the_first_missing_topics_are_named() -> None:
    problem = laid_out([subtopology("0", *"edcba")]).problem
    assert problem == (StatusCode.MISSING_SOURCE_TOPICS, "Source topics a, b, c and 2 additional topics are missing.")


@pytest.mark.parametrize(
    ("subtopologies", "words"),
    [
        ([subtopology("0")], "No source topics"),
        ([subtopology("0", reads={"r": 0})], "No subtopology writes"),
        ([subtopology("0", reads={"r": -1})], "-1 partitions"),
        ([subtopology("0", reads={"r": 0}, writes=["s"]), subtopology("1", reads={"s": 0}, writes=["r"])], "loop"),
        ([subtopology("0", "two"), subtopology("0", "five")], "same id"),
        ([subtopology("0", "wide"), subtopology("1", "two")], f"limit is {TASKS_MAX}"),
        ([subtopology("0", "two")] * (SUBTOPOLOGIES_MAX + 1), f"limit is {SUBTOPOLOGIES_MAX}"),
        ([Request.Subtopology(state_changelog_topics=[Request.TopicInfo(name="c", partitions=1)])], "Changelog"),
        ([Request.Subtopology(copartition_groups=[Request.CopartitionGroup(source_topics=[-1])])], "copartition"),
    ],
)
def test_a_topology_that_cannot_work_is_refused(subtopologies: list[Request.Subtopology], words: str) -> None:
    with pytest.raises(ApiError, match=words) as refused:
        laid_out(subtopologies)
    assert refused.value.code == ErrorCode.STREAMS_INVALID_TOPOLOGY


@pytest.mark.parametrize("name", ["__consumer_offsets", "a b", ""])
def test_topics_that_no_application_may_use_are_refused(name: str) -> None:
    with pytest.raises(ApiError, match=name or "not valid"):
        check_names(["fine", name])


def join_beside(*fixed: int) -> list[Request.Subtopology]:
    """A join of two repartition topics, and other repartition topics with given numbers of partitions."""
    others = {f"other{count}": count for count in fixed}
    return [
        subtopology("0", "five", writes=["r", "s", *others]),
        subtopology("1", reads={"r": 0, "s": 0}, logs=["c"], is_join=True),
        subtopology("2", reads=others),
    ]


@pytest.mark.parametrize(
    ("fixed", "existing", "count"),
    [
        pytest.param((3,), {}, 3, id="new topics get Kafka's number"),
        pytest.param((3,), {"r": 3}, 3, id="Kafka has created some"),
        pytest.param((3, 4), {}, 5, id="Kafka finds no number"),
        pytest.param((3,), {"r": 5, "s": 5, "c": 5}, 5, id="the classic protocol has created them"),
        pytest.param((3,), {"c": 5}, 5, id="only its changelog is left"),
        pytest.param((3, 4), {"r": 3, "s": 3, "c": 3}, 3, id="Kafka has created them for an earlier topology"),
    ],
)
def test_a_join_does_not_fail_because_of_topics_that_it_does_not_read(fixed, existing, count) -> None:
    first = laid_out(join_beside(*fixed), **existing)
    created = {each.name: each.num_partitions for each in first.to_create}
    ready = laid_out(join_beside(*fixed), **existing, **created)
    assert ready.problem is None and ready.partition_counts == first.partition_counts
    assert [ready.partition_counts[name] for name in "rsc"] == [count] * 3


def test_a_join_that_fails_by_itself_names_only_its_own_topics() -> None:
    problem = laid_out(join_beside(3, 4), r=5, s=2).problem
    assert problem.detail == "Existing topic s has different number of partitions: expected 5, found 2"
