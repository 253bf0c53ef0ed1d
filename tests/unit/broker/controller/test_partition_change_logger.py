"""The active controller's log lines about partitions: elections with their reasons, and replica moves."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Any

import pytest

from broker.controller.partition_change_logger import LINES_MAX, PartitionChangeLogger, reason_of
from broker.environment.time_slicing import run_to_completion
from broker.metadata.image import MetadataImage
from broker.metadata.image_records import VersionedRecord
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.metadata.topics import PartitionChangeRecord
from tests.support.controller import cluster, image_of, partition_record, replayed, topic_records, uuid
from tests.unit.broker.controller.test_controller import Node, heartbeat


class Bench:
    def __init__(self, caplog: pytest.LogCaptureFixture, partitions: int = 1) -> None:
        caplog.set_level(logging.INFO)
        self._caplog = caplog
        self.news = PartitionChangeLogger()
        self.image: MetadataImage = image_of(
            *cluster(1, 2, 3), *topic_records("t", 1, [partition_record([1, 2]) for _ in range(partitions)])
        )

    def change(self, *partitions: int, reason: str = "why", **values: Any) -> list[str]:
        """Changes partitions, and returns the log lines about it."""
        self._caplog.clear()
        if "replicas" in values:
            values["directories"] = [uuid(100 + each) for each in values["replicas"]]
        records: Sequence[VersionedRecord] = [
            (PartitionChangeRecord(topic_id=uuid(1), partition_id=each, **values), 2) for each in partitions or (0,)
        ]
        run_to_completion(self.news.on_records(self.image, records, reason))
        self.image = replayed(self.image, records)
        return list(self._caplog.messages)

    def close(self) -> list[str]:
        self._caplog.clear()
        self.news.close()
        return list(self._caplog.messages)


@pytest.fixture
async def bench(caplog: pytest.LogCaptureFixture) -> Bench:
    return Bench(caplog)


async def test_changes_of_leaders_with_their_reason(bench: Bench) -> None:
    said = bench.change(leader=2, reason="broker 1 is fenced")
    assert said == ["The leader of t-0 has changed from broker 1 to broker 2: broker 1 is fenced."]
    assert bench.change(leader=2) == [], "a new epoch of the same leader"
    assert bench.change(leader=-1) == ["The leader of t-0 has changed from broker 2 to nobody: why."]
    assert bench.change(isr=[1]) == []


async def test_unclean_elections_are_warnings(bench: Bench, caplog: pytest.LogCaptureFixture) -> None:
    bench.change(leader=-1, isr=[1])
    [line] = bench.change(leader=2, isr=[2], leader_recovery_state=1)
    assert line == "t-0 is led by broker 2, which was not in sync, after nobody: why. Records that it lacks are lost."
    assert caplog.records[-1].levelno == logging.WARNING


async def test_the_last_leader_is_back(bench: Bench, caplog: pytest.LogCaptureFixture) -> None:
    """With eligible leader replicas, the last leader is elected if no in-sync replica has stopped cleanly."""
    again: dict[str, Any] = {"leader": 1, "isr": [1], "leader_recovery_state": 1}
    bench.change(leader=-1, isr=[], last_known_elr=[1])
    [line] = bench.change(**again)
    assert "led again by broker 1, its last leader" in line and caplog.records[-1].levelno == logging.WARNING
    bench.change(leader=-1, isr=[], replicas=[1], last_known_elr=[1])
    assert bench.change(**again) == ["The leader of t-0 has changed from nobody to broker 1: why."], "the only replica"


async def test_a_move_ends_with_a_leader_that_has_just_come_into_sync(bench: Bench) -> None:
    bench.change(replicas=[3, 1, 2], adding_replicas=[3], removing_replicas=[1, 2])
    lines = bench.change(replicas=[3], isr=[3], adding_replicas=[], removing_replicas=[], leader=3)
    assert lines == [
        "The leader of t-0 has changed from broker 1 to broker 3: why.",
        "t-0 has been moved from 1, 2 to 3.",
    ]


async def test_a_cancelled_move_may_lose_records(bench: Bench) -> None:
    """Only the new replica is in sync, and the old one that leads again may lack its records."""
    bench.change(replicas=[3, 1, 2], adding_replicas=[3], removing_replicas=[1, 2])
    bench.change(isr=[3], leader=3, leader_recovery_state=0)
    bench.change(leader=-1)
    said = bench.change(replicas=[1, 2], isr=[1], adding_replicas=[], removing_replicas=[], leader=1)
    assert said == [
        "t-0 is led by broker 1, which was not in sync, after nobody: why. Records that it lacks are lost.",
        "The move of t-0 is cancelled: it stays on 1, 2.",
    ]


async def test_a_recovering_partition_can_lose_records_again(bench: Bench) -> None:
    bench.change(leader=2, isr=[2], leader_recovery_state=1)
    [line] = bench.change(leader=1, isr=[1])
    assert line == "t-0 is led by broker 1, which was not in sync, after broker 2: why. Records that it lacks are lost."


async def test_reassignments_begin_and_end(bench: Bench) -> None:
    begun = bench.change(replicas=[2, 3, 1], adding_replicas=[3], removing_replicas=[1])
    assert begun == ["t-0 is being moved from 1, 2 to 2, 3."]
    assert bench.change(isr=[1, 2, 3]) == []
    lines = bench.change(replicas=[2, 3], isr=[2, 3], adding_replicas=[], removing_replicas=[], leader=2)
    assert lines == [
        "The leader of t-0 has changed from broker 1 to broker 2: why.",
        "t-0 has been moved from 1, 2 to 2, 3.",
    ]
    bench.change(replicas=[1, 2, 3], adding_replicas=[1], removing_replicas=[3])
    cancelled = bench.change(replicas=[2, 3], adding_replicas=[], removing_replicas=[])
    assert cancelled == ["The move of t-0 is cancelled: it stays on 2, 3."]
    assert bench.change(replicas=[3, 2]) == ["t-0 has been moved from 2, 3 to 3, 2."]


async def test_thousands_of_changes_are_mostly_counted_instead_of_listed(caplog: pytest.LogCaptureFixture) -> None:
    bench = Bench(caplog, partitions=3000)
    assert len(bench.change(*range(2000), leader=2)) == LINES_MAX
    assert bench.change(*range(2000, 3000), leader=-1) == []
    assert bench.close() == [
        "The leaders of 2990 more partitions have changed: 1990 from broker 1 to broker 2 (why); 1000 from broker 1 to "
        "nobody (why)"
    ]
    assert bench.close() == []


async def test_the_active_controller_logs_the_changes(caplog: pytest.LogCaptureFixture) -> None:
    node = Node()
    node.quorum.elect()
    epochs = {broker_id: await node.register(broker_id, broker_id) for broker_id in (1, 2)}
    topic = CreateTopicsRequest.CreatableTopic(name="t", num_partitions=1, replication_factor=2)
    await node.ask(CreateTopicsRequest(topics=[topic], timeout_ms=1000))
    leader = node.cache.image.topics.by_name["t"].partitions[0].leader
    caplog.set_level(logging.INFO)
    await node.ask(heartbeat(leader, epochs[leader], node.loader.published_offset, want_shut_down=True))
    line = (
        f"The leader of t-0 has changed from broker {leader} to broker {3 - leader}: broker {leader} is about to stop."
    )
    assert line in caplog.messages


def test_the_reason_of_a_change_is_derived_from_its_request() -> None:
    assert reason_of(BrokerHeartbeatRequest(broker_id=2)) == "broker 2 is back"
    assert reason_of(AlterPartitionReassignmentsRequest()) == "its replicas are reassigned"
