"""The two brokers under comparison, with the same settings, and the comparison of their transcripts."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.kafka.conformance.cases import Case, Cases
from tests.kafka.conformance.client import Client, Exchange
from tests.kafka.conformance.differences import excused
from tests.kafka.conformance.inventory import Finding, codes, findings, gathered, recorded
from tests.kafka.conformance.normalization import Normaliser
from tests.kafka.conformance.table import import_cases
from tests.kafka.conformance.transactions import producer
from tests.support.apache_kafka import ApacheKafka
from tests.support.node import running_node
from tests.support.waiting import poll

# Small limits, so that a case can exceed them. Time-based retention is off, because tests choose their timestamps.
PROPERTIES = {
    "node.id": "1",
    "broker.rack": "rack-1",
    "num.partitions": "2",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "group.initial.rebalance.delay.ms": "0",
    "group.min.session.timeout.ms": "500",
    "group.max.session.timeout.ms": "60000",
    "group.max.size": "3",
    "group.consumer.max.size": "3",
    "group.consumer.min.session.timeout.ms": "500",
    "group.consumer.min.heartbeat.interval.ms": "100",
    "group.consumer.assignment.interval.ms": "0",
    "group.share.assignment.interval.ms": "0",
    "group.share.max.size": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    "group.streams.max.size": "3",
    "group.streams.assignment.interval.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
    "offset.metadata.max.bytes": "64",
    "log.retention.ms": "-1",
    "log.cleaner.backoff.ms": "100",
    # The default would take half of the memory that Apache Kafka is given here.
    "log.cleaner.dedupe.buffer.size": "8388608",
    "socket.request.max.bytes": "4194304",
    "max.request.partition.size.limit": "10",
    # An internal test key, which is shown only if it is set, and an unknown key.
    "log.initial.task.delay.ms": "30000",
    "plugin.setting": "abc",
}

ABSENT = "(absent)"
COORDINATOR_LOAD_IN_PROGRESS = 14
STOPPED = "the case went wrong"
LOG_SHOWN = 4000


compared: set[str] = set()
"""The cases of this session so far."""


def has_compared_all() -> bool:
    import_cases()
    return len(compared) == len(Cases.all)


class Ports(NamedTuple):
    broker: int
    controller: int


@dataclass(frozen=True)
class Pair:
    kafka: Ports
    ours: Ports
    kafka_log: Path
    is_writing_inventory: bool = False

    def compare(self, case: Case) -> None:
        compared.add(case.id)
        with ThreadPoolExecutor(2) as threads:
            (theirs, exchanges), (mine, _) = threads.map(_run, (self.kafka, self.ours), (case, case))
        try:
            judge(case, theirs, mine)
        except pytest.fail.Exception as failure:
            errors = self.kafka_log.read_text(errors="replace")[-LOG_SHOWN:]
            pytest.fail(f"{failure}\nThe last errors of Apache Kafka:\n{errors}", pytrace=False)
        self._note_down(case, findings(exchanges))

    def _note_down(self, case: Case, found: set[Finding]) -> None:
        gathered.update(found)
        news = set() if self.is_writing_inventory else found - recorded()
        if news:
            lines = "\n".join(" ".join(map(str, each)) for each in sorted(news))
            pytest.fail(f"{case.id} is not in the inventory (make conformance-table):\n{lines}", pytrace=False)


def judge(case: Case, theirs: dict[str, Any], mine: dict[str, Any]) -> None:
    """Fails the test on an undocumented difference between the responses, or if a case failed on Apache Kafka."""
    stopped = [f"{label}: {answer}" for label, answer in theirs.items() if label.endswith(STOPPED)]
    problems = stopped + [
        f"{where}\n    Apache Kafka: {expected!r}\n    here:         {actual!r}"
        for where, expected, actual in differences(theirs, mine)
        if not excused(case, where, expected, actual)
    ]
    if problems:
        pytest.fail(f"{case.id}\n" + "\n".join(problems), pytrace=False)


def _run(ports: Ports, case: Case) -> tuple[dict[str, Any], list[Exchange]]:
    """Returns the responses by step (its number and request name), and their requests."""
    client = Client(ports.broker, case.id, controller_port=ports.controller)
    try:
        case.steps(client, case.version)
    except Exception as error:  # compared, too, so that the answers before it are seen
        client.note(STOPPED, repr(error))
    finally:
        client.close()
    steps = Normaliser(ports).transcript(client.transcript)
    return {f"{number}: {label}": answer for number, (label, answer) in enumerate(steps, 1)}, client.compared


def differences(expected: Any, actual: Any, where: str = "") -> Iterator[tuple[str, Any, Any]]:
    """The places where two values differ."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        for key in (*expected, *(actual.keys() - expected.keys())):
            place = f"{where}.{key}" if where else key
            yield from differences(expected.get(key, ABSENT), actual.get(key, ABSENT), place)
    elif isinstance(expected, list | tuple) and isinstance(actual, list | tuple) and len(expected) == len(actual):
        for index, (one, other) in enumerate(zip(expected, actual, strict=True)):
            yield from differences(one, other, f"{where}[{index}]")
    elif expected != actual:
        yield where, expected, actual


def warm_up(port: int, client: Client | None = None, *, with_share_state: bool = True) -> Ports:
    """Waits until producer ids and group coordinators are available: both return errors at first. Pass `client` if the
    requests need authorization."""
    client = client or Client(port, "warm-up")
    client.quietly("FindCoordinator", key_type=0, coordinator_keys=["any"])
    client.await_topic("__consumer_offsets", 3)
    client.quietly("FindCoordinator", key_type=1, coordinator_keys=["any"])
    client.await_topic("__transaction_state", 3)
    for number in range(20):
        producer(client, f"warm-up-{number}")
    poll(
        lambda: client.quietly("DescribeGroups", groups=[f"group-{number}" for number in range(20)])["groups"][0],
        lambda group: group["error_code"] != COORDINATOR_LOAD_IN_PROGRESS,
        "the group coordinator has loaded",
    )
    poll(
        lambda: client.quietly("InitProducerId", transactional_id=None, transaction_timeout_ms=1000),
        lambda answer: not answer["error_code"],
        "the broker has assigned a producer id",
    )
    if with_share_state:
        _warm_up_share_state(client)
    metadata_log = {"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}
    (controller,) = client.quietly("DescribeQuorum", topics=[metadata_log])["nodes"]
    client.close()
    return Ports(port, controller["listeners"][0]["port"])


def _warm_up_share_state(client: Client) -> None:
    client.quietly("FindCoordinator", key_type=2, coordinator_keys=[f"any:{'A' * 22}:0"])
    topics = [{"topic_id": client.await_topic("__share_group_state", 3), "partitions": [{"partition": 0}]}]
    groups = "abcdef"  # Their keys hash to all three partitions.
    poll(
        lambda: [client.quietly("ReadShareGroupStateSummary", group_id=group, topics=topics) for group in groups],
        lambda answers: not any(any(codes(answer)) for answer in answers),
        "the share coordinator has loaded",
    )


@contextmanager
def running_pair(directory: Path, *, is_writing_inventory: bool = False) -> Iterator[Pair]:
    # Without a metrics receiver, Apache Kafka does not ask clients for metrics.
    properties = {**PROPERTIES, "metric.reporters": "TelemetryReceiver"}
    kafka = ApacheKafka(directory / "kafka", properties=properties, heap="256m")
    try:
        kafka.format("--standalone")
        kafka.start()
        with running_node(directory / "ours", PROPERTIES) as node:
            yield Pair(warm_up(kafka.port), warm_up(node.port), kafka.log_file, is_writing_inventory)
    finally:
        kafka.kill()
