"""Collects the topic settings that affect durability."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import batched
from typing import Final

from admin.diagnosis.findings.weak_topics import DURABILITY_KEYS
from admin.diagnosis.setups import is_generated
from admin.diagnosis.snapshot import Snapshot
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from config.dynamic import ConfigSource
from config.retention import POLICY, RETENTION_BYTES, RETENTION_MS
from protocol.messages.describe_configs import DescribeConfigsResponse

TOPICS_PER_REQUEST: Final = 500


def collect_topic_durability(client: Client, snapshot: Snapshot) -> None:
    """Does nothing unless `barnabas init` set up the cluster."""
    if not is_generated(snapshot):
        return
    for batch in batched(snapshot.topics, TOPICS_PER_REQUEST, strict=False):
        topics = {Resource(TOPIC, each.name): each for each in batch}
        found = describe_configs(client, list(topics), keys=DURABILITY_KEYS, skips_deleted=True)
        for resource, entries in found.items():
            topics[resource].durability = {
                each.name: each.value
                for each in entries
                if each.value is not None and each.config_source == ConfigSource.DYNAMIC_TOPIC
            }


def read_expiry(entries: Iterable[DescribeConfigsResponse.DescribeConfigsResourceResult]) -> dict[str, str]:
    """Returns `Topic.expiry`. Inherited limits are left out, because a Barnabas broker does not apply them to the
    internal topics that are not compacted.
    """
    expiry = {}
    for each in entries:
        is_own_limit = each.name in (RETENTION_MS, RETENTION_BYTES) and each.config_source == ConfigSource.DYNAMIC_TOPIC
        if each.value is not None and (is_own_limit or each.name == POLICY):
            expiry[each.name] = each.value
    return expiry
