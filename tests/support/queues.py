"""A worker of a share group that holds its records until a test acknowledges them."""

from __future__ import annotations

from collections.abc import Sequence

from client.client import Client
from client.configs import GROUP, Resource, alter_configs
from client.offsets import leaders, list_offsets, offsets_at
from client.producer import NewRecord, Producer
from client.share_consumer import Acknowledgement, ShareConsumer
from client.share_groups import alter_start_offsets
from client.topics import NewTopic, create_topic
from config.dead_letters import ENABLE, TOPIC_NAME
from protocol.constants import LATEST
from protocol.ids import TopicPartition
from tests.support.waiting import wait_until

PATIENT = {
    **{f"group.{kind}.{key}session.timeout.ms": "1800000" for kind in ("share", "streams") for key in ("", "max.")},
    **{f"group.share.{key}record.lock.duration.ms": "1800000" for key in ("", "max.")},
    "group.streams.initial.rebalance.delay.ms": "0",
}
"""Settings of a node at which members keep their places and locks without heartbeats."""


def new_queue(client: Client, group: str, topic: str) -> None:
    """Creates a share group that begins with the first record of a topic."""
    alter_start_offsets(client, group, dict.fromkeys(leaders(client, [topic]), 0))


def holding(client: Client, group: str, topic: str, count: int) -> ShareConsumer:
    """Returns a new member that has acquired up to `count` records. Its session lives as long as the client."""
    worker = ShareConsumer(client, group, [topic])
    wait_until(lambda: worker.poll(0.2, count), "records of the queue")
    return worker


def reject_all(client: Client, group: str, topic: str, records: Sequence[NewRecord]) -> None:
    """Writes records to partition 0 of a queue, rejects them, and waits for their dead letters in `dlq.TOPIC`."""
    letters = TopicPartition(f"dlq.{topic}", 0)
    end = offsets_at(client, [letters], LATEST)[letters]
    offsets = [each.offset for each in Producer().write(client, topic, [one._replace(partition=0) for one in records])]
    worker = holding(client, group, topic, len(records))
    worker.acknowledge(TopicPartition(topic, 0), dict.fromkeys(offsets, Acknowledgement.REJECT))
    worker.close()
    wait_until(lambda: offsets_at(client, [letters], LATEST)[letters] >= end + len(records), "dead letters")


def busy_queue(client: Client, group: str, topic: str, note: str = "", **settings: str) -> None:
    """Makes a queue on a compacted topic, with 2 dead letters, 3 jobs in flight, 1 released, and 4 never delivered."""
    create_topic(client, NewTopic(topic, 1, configs={"cleanup.policy": "compact"}))
    partition = TopicPartition(topic, 0)
    wait_until(lambda: list_offsets(client, {partition: LATEST}))
    queue_with_dead_letters(client, group, topic)
    if settings:
        alter_configs(client, Resource(GROUP, group), settings, [])
    jobs = [NewRecord(b"job-%d" % n, b'{"page": %d, "note": "%b"}' % (n, note.encode()), 0) for n in range(10)]
    reject_all(client, group, topic, jobs[:2])
    Producer().write(client, topic, jobs[2:6])
    worker = holding(client, group, topic, 4)
    worker.acknowledge(partition, {5: Acknowledgement.RELEASE})
    Producer().write(client, topic, jobs[6:])


def queue_with_dead_letters(client: Client, group: str, topic: str, *, copies: bool = True) -> None:
    """Creates a share group, and its topic and `dlq.TOPIC` if they are missing."""
    for new in (NewTopic(topic, 1), NewTopic(f"dlq.{topic}", 1, configs={ENABLE: "true"})):
        if not leaders(client, [new.name]):
            create_topic(client, new)
            wait_until(lambda new=new: list_offsets(client, {TopicPartition(new.name, 0): LATEST}))
    settings = {TOPIC_NAME: f"dlq.{topic}", "errors.deadletterqueue.copy.record.enable": str(copies).lower()}
    alter_configs(client, Resource(GROUP, group), settings, [])
    alter_start_offsets(client, group, offsets_at(client, leaders(client, [topic]), LATEST))
