"""Collects details about topics that have several replicas of a partition on one machine.

`doctor` needs these details to decide whether such a topic would survive the loss of that machine.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import batched

from admin.diagnosis.findings.machines import find_topics_sharing_machines
from admin.diagnosis.snapshot import Snapshot
from admin.diagnosis.topic_durability import TOPICS_PER_REQUEST
from client.availability.admin_source import MIN_ISR
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import UnsupportedApiError
from client.reassignments import reassignments
from client.topics import all_topics
from protocol.ids import TopicPartition


def collect_shared_machines(client: Client, snapshot: Snapshot) -> None:
    topics = find_topics_sharing_machines(snapshot)
    for batch in batched(topics, TOPICS_PER_REQUEST, strict=False):
        portion = {Resource(TOPIC, each.name): each for each in batch}
        for resource, entries in describe_configs(client, list(portion), keys=[MIN_ISR], skips_deleted=True).items():
            portion[resource].min_isr = next((int(each.value) for each in entries if each.value), None)
    targets = _ask_targets(client) if topics and not snapshot.no_quorum else {}
    for topic in topics:
        for each in topic.partitions:
            target = targets.get(TopicPartition(topic.name, each.number), each.replicas)
            each.target_replicas = [] if target == each.replicas else target


def _ask_targets(client: Client) -> dict[TopicPartition, list[int]]:
    """Returns the replicas that each partition will have once running reassignments finish.

    The replica lists are fetched again instead of being taken from `doctor`'s snapshot of the cluster. A reassignment
    may have ended since the snapshot got its replica lists, and the snapshot would then still list the removed
    replicas.
    """
    moving = {}
    with suppress(UnsupportedApiError):
        moving = reassignments(client)
    present = {
        TopicPartition(topic.name, each.number): each.replicas
        for topic in all_topics(client)
        for each in topic.partitions
    }
    return present | {name: [one for one in each.replicas if one not in each.removing] for name, each in moving.items()}
