"""Collects the topic settings that affect durability. Does nothing unless `barnabas init` set up the cluster."""

from __future__ import annotations

from typing import Final

from admin.diagnosis.findings.weak_topics import DURABILITY_KEYS
from admin.diagnosis.setups import is_generated
from admin.diagnosis.snapshot import Snapshot
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from config.dynamic import ConfigSource

TOPICS_PER_REQUEST: Final = 500


def collect_topic_durability(client: Client, snapshot: Snapshot) -> None:
    if not is_generated(snapshot):
        return
    for start in range(0, len(snapshot.topics), TOPICS_PER_REQUEST):
        topics = {Resource(TOPIC, each.name): each for each in snapshot.topics[start : start + TOPICS_PER_REQUEST]}
        found = describe_configs(client, list(topics), keys=DURABILITY_KEYS, skips_deleted=True)
        for resource, entries in found.items():
            topics[resource].durability = {
                each.name: each.value
                for each in entries
                if each.value is not None and each.config_source == ConfigSource.DYNAMIC_TOPIC
            }
