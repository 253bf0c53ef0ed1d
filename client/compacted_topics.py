"""Finds out which topics are compacted, and which of them hold the state of the group that subscribes to them."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.permissions import has_topic_permission
from common.quix_topics import is_changelog_of
from protocol.acls import Operation


def ask_compacted(client: Client, topics: Collection[str]) -> dict[str, bool]:
    """Returns whether each topic is compacted. Leaves out missing topics, and those whose settings the login may not
    read. It sends no request that would be denied, because `doctor` would report that.
    """
    allowed = client.map_by_key(lambda topic: has_topic_permission(client, topic, Operation.DESCRIBE_CONFIGS), topics)
    resources = [Resource(TOPIC, topic) for topic, is_allowed in allowed.items() if is_allowed is not False]
    found = describe_configs(client, resources, keys=["cleanup.policy"], skips_deleted=True, skips_denied=True)
    return {
        resource.name: any("compact" in (each.value or "") for each in entries) for resource, entries in found.items()
    }


def find_own_changelogs(client: Client, group: str, uncommitted_topics: Iterable[str]) -> set[str]:
    """Returns the group's own changelogs, among topics in which it has no commit. It has no lag in these.

    `common/quix_topics.py` explains the rule.
    """
    named = [topic for topic in uncommitted_topics if is_changelog_of(group, topic)]
    if not named:
        return set()
    return {topic for topic, is_compacted in ask_compacted(client, named).items() if is_compacted}
