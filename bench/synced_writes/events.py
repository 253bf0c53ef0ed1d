"""The loads during which something happens to the nodes. Their main figure is the longest wait of a client."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final

from confluent_kafka import ElectionType, Producer
from confluent_kafka.admin import AdminClient, NewTopic, PartitionMetadata

from bench.long_requests import Requests
from bench.synced_writes.loads import LONGEST, RECORD_BYTES, Outcome, select_latencies, send_steadily
from bench.synced_writes.setups import Deployment
from tests.support.waiting import DEADLINE_S, poll, wait_until

RATE: Final = 1000
"""Records per second. Three nodes and their volumes must have CPU time left for the event."""
UNTIL_WRITTEN: Final = "until it takes writes, ms"
RECREATED_PARTITIONS: Final = 12
NEW_TOPICS: Final = 10


def warm_up(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    """The first write to a partition costs more. An event itself needs no warm-up, and takes long."""
    _write_to_each(nodes, nodes.ensure_topic(partitions), partitions)
    return send_steadily(nodes, partitions, seconds, RATE)


def fail_over(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    """A node is killed, and returns after `seconds`. The producer writes until that node leads its partitions again."""

    def kill_and_start() -> None:
        node = nodes.cluster.nodes[1]
        node.kill()
        time.sleep(seconds)
        node.start()
        _wait_until_balanced(nodes)

    return Outcome(_send_during(kill_and_start, nodes, partitions, seconds))


def restart_each(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    def restart() -> None:
        for node in nodes.cluster.nodes.values():
            node.stop()
            node.start()
            _wait_until_balanced(nodes)

    return Outcome(_send_during(restart, nodes, partitions, seconds))


def recreate_topic(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    """Beside the busy partitions, a topic with new records is deleted, created again and written to."""
    topic, admin = nodes.ensure_topic(RECREATED_PARTITIONS), _connect(nodes)
    figures = {}

    def recreate() -> None:
        _write_to_each(nodes, topic, RECREATED_PARTITIONS)
        began_s = time.monotonic()
        admin.delete_topics([topic])[topic].result()
        admin.create_topics([NewTopic(topic, RECREATED_PARTITIONS, nodes.cluster.replicas)])[topic].result()
        _write_to_each(nodes, topic, RECREATED_PARTITIONS)
        figures[UNTIL_WRITTEN] = (time.monotonic() - began_s) * 1000

    figures[LONGEST] = _send_during(recreate, nodes, partitions, seconds)[LONGEST]
    return Outcome(figures)


def start_after_crash(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    """The time runs from the start of the process until each partition has acknowledged a record."""
    nodes.run_java("steady", partitions, seconds, 5000, 0)
    (node,) = nodes.cluster.nodes.values()
    node.kill()
    began_s = time.monotonic()
    node.start()
    _write_to_each(nodes, nodes.ensure_topic(partitions), partitions)
    return Outcome({UNTIL_WRITTEN: (time.monotonic() - began_s) * 1000})


def write_to_new_partitions(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    """One request brings the first record of each partition, while another producer writes to an older topic."""
    requests = Requests(nodes.cluster.bootstrap)
    topics = [f"new-{time.monotonic_ns()}-{number}" for number in range(NEW_TOPICS)]
    for topic in topics:  # One request may not create so many partitions.
        requests.create_topics([topic], partitions // NEW_TOPICS)
    figures = {}

    def write() -> None:
        began_s = time.monotonic()
        requests.produce(topics, partitions // NEW_TOPICS, b"value")
        figures["the first write, ms"] = (time.monotonic() - began_s) * 1000

    figures[LONGEST] = _send_during(write, nodes, 1, seconds)[LONGEST]
    admin = _connect(nodes)
    for deletion in admin.delete_topics(topics).values():
        deletion.result()
    return Outcome(figures)


def _send_during(event: Callable[[], None], nodes: Deployment, partitions: int, seconds: float) -> dict[str, float]:
    """Sends steadily from `seconds` before the event until its end, and returns the latencies."""
    end_file = nodes.cluster.directory / "end-of-load"
    end_file.unlink(missing_ok=True)
    nodes.ensure_topic(partitions)
    with ThreadPoolExecutor(1) as thread:
        sending = thread.submit(nodes.run_java, "steady until", partitions, 5 * DEADLINE_S, RATE, end_file)
        try:
            time.sleep(seconds)
            event()
        finally:
            end_file.touch()
        return select_latencies(sending.result())


def _connect(nodes: Deployment) -> AdminClient:
    return AdminClient({"bootstrap.servers": nodes.cluster.bootstrap, "log_level": 0})


def _write_to_each(nodes: Deployment, topic: str, partitions: int) -> None:
    # The usual pauses of librdkafka would hide the node's time.
    pauses = {"retry.backoff.ms": 20, "retry.backoff.max.ms": 20, "reconnect.backoff.max.ms": 100}
    producer = Producer({"bootstrap.servers": nodes.cluster.bootstrap, "log_level": 0} | pauses)
    errors = []
    for partition in range(partitions):
        producer.produce(topic, bytes(RECORD_BYTES), None, partition, lambda error, _: errors.append(error))
    if producer.flush(DEADLINE_S) or any(errors):
        raise RuntimeError(f"{topic} has not taken all records: {set(errors)}")


def _wait_until_balanced(nodes: Deployment) -> None:
    """Waits until all replicas are in sync, and the preferred ones lead."""
    admin = _connect(nodes)

    def holds_for_all(condition: Callable[[PartitionMetadata], bool]) -> bool:
        topics = admin.list_topics(timeout=DEADLINE_S).topics.values()
        return all(condition(partition) for topic in topics for partition in topic.partitions.values())

    is_in_sync = partial(holds_for_all, lambda partition: len(partition.isrs) == len(partition.replicas))
    poll(is_in_sync, bool, "all replicas are in sync", pause_s=0.5)
    admin.elect_leaders(ElectionType.PREFERRED).result()
    is_preferred = partial(holds_for_all, lambda partition: partition.leader == partition.replicas[0])
    wait_until(is_preferred, "the preferred replicas lead")
