"""Predicts what deleting, trimming or emptying topics does."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from admin.effects.deletions import Cause, DeletedRange, Deletions, Rule, count_deletions
from admin.effects.logs import LogReader
from admin.effects.readers import TIMEOUT_S, Readers, find_readers
from admin.effects.usage import list_usage
from admin.protection import check_segment_list, describe_protection, list_protected
from admin.topic_activity import find_activity
from client.advice import command
from client.client import Client
from client.cluster import has_cluster_permission
from client.configs import TOPIC, Resource, describe_broker_configs, describe_configs
from client.errors import ClientError
from client.offsets import Offsets, leaders, list_offsets
from client.topics import all_topics
from common.listing import some_of
from config.migration import SOURCE_KEY
from config.retention import COMPACT, POLICY, parse_policies
from protocol.acls import Operation
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS

TRIM_REJECTED: Final = (
    "The broker refused to trim the topic. It does so if the topic is compacted, protected or an unfinished copy, if "
    "it is tiered and the broker has no object store, or if the broker is read-only."
)
"""Explains POLICY_VIOLATION where `plan_trim` did not see the reason. A DeleteRecords response has no message."""
_AUTO_CREATE: Final = "auto.create.topics.enable"


def predict_topic_deletion(client: Client, topics: Collection[str]) -> Deletions:
    """Returns what deleting the topics loses. That needs a confirmation even if they are empty."""
    reader = LogReader(client)
    logs = reader.read_offsets(leaders(client, topics))
    losses = [DeletedRange(key, Rule(Cause.TOPIC), log.start, log.stop, log.stop) for key, log in logs.items()]
    compacted = _select_compacted(_read_settings(client, topics))
    readers = find_readers(client, topics, with_members=True)
    usage = list_usage(readers, find_activity(client, topics))
    deletions = count_deletions(losses, reader.unknown, readers, compacted).with_usage(usage)
    if not _creates_topics(client):
        return deletions
    return deletions._replace(notes=[f"A running client can create a deleted topic again, because of {_AUTO_CREATE}."])


def _creates_topics(client: Client) -> bool:
    """Whether a broker is known to create the topics that clients ask for."""
    with suppress(ClientError), client.timeout(TIMEOUT_S):
        if has_cluster_permission(client, Operation.DESCRIBE_CONFIGS):
            found = describe_broker_configs(client, client.view().nodes, keys=[_AUTO_CREATE])
            return any(each.value == "true" for entries in found.values() for each in entries)
    return False


def list_confirmed_facts(client: Client, deletions: Deletions) -> set[tuple[str, str]]:
    """Returns what a confirmation of these deletions covers: each topic's name with its id, and with the rules by which
    it loses records. So it never extends to a new topic of that name, to another rule, or to a topic shown as empty.

    The numbers are no part of this, because those of a busy topic change all the time.
    """
    ids = {each.name: each.id for each in all_topics(client)}
    existing = [each for each in deletions.topics if each.topic in ids]
    return {
        *((each.topic, repr(ids[each.topic])) for each in existing),
        *((each.topic, repr(loss.rule)) for each in existing for loss in each.losses if loss.end > loss.start),
    }


class Trim(NamedTuple):
    """The partitions that are to be trimmed, as they are now."""

    starts: Offsets
    ends: Offsets
    compacted: Collection[str]
    refused: Mapping[str, str]
    """The topics that cannot be trimmed, each with the reason."""

    def select(self, before: Mapping[TopicPartition, int]) -> Offsets:
        """Returns the new start offsets of the partitions that lose records before the offsets `before`."""
        return {key: offset for key, offset in self._find_moved(before).items() if key.topic not in self.refused}

    def list_refusals(self, before: Mapping[TopicPartition, int]) -> dict[str, str]:
        """Returns those of the `refused` topics that have records before the offsets `before`."""
        return {key.topic: self.refused[key.topic] for key in self._find_moved(before) if key.topic in self.refused}

    def _find_moved(self, before: Mapping[TopicPartition, int]) -> Offsets:
        wanted = {key: min(before[key], end) for key, end in sorted(self.ends.items()) if key in before}
        return {key: offset for key, offset in wanted.items() if offset > self.starts[key]}


def plan_trim(client: Client, partitions: Collection[TopicPartition]) -> Trim:
    """Reads the partitions' offsets. Raises ClientError if one has no leader, since it could not be trimmed."""
    topics = {each.topic for each in partitions}
    settings = _read_settings(client, topics)
    refused = {topic: reason for topic, values in settings.items() if (reason := _find_obstacle(topic, values))}
    refused |= check_segment_list(client, topics, "trimmed or emptied")
    protected = list_protected(client) & topics
    refused |= {topic: describe_protection([topic], "trimmed or emptied") for topic in protected}
    starts, ends = (
        {key: each.offset for key, each in list_offsets(client, dict.fromkeys(partitions, place)).items()}
        for place in (EARLIEST, LATEST)
    )
    if leaderless := [each for each in partitions if each not in starts or each not in ends]:
        raise ClientError(f"{some_of(sorted(leaderless))} cannot be trimmed without a leader: nothing was deleted")
    return Trim(starts, ends, _select_compacted(settings), refused)


def predict_trim(
    client: Client, trim: Trim, before: Mapping[TopicPartition, int], readers: Readers | None = None
) -> Deletions:
    """Returns what deleting the records before these offsets loses. To empty topics, pass `trim.ends`.

    The `readers` are looked up unless the caller has them.
    """
    ends = trim.select(before)
    losses = [DeletedRange(key, Rule(Cause.TRIM), trim.starts[key], end, end) for key, end in ends.items()]
    if not losses:
        return Deletions()
    readers = readers or find_readers(client, {each.partition.topic for each in losses})
    return count_deletions(losses, {}, readers, trim.compacted)


def _find_obstacle(topic: str, values: Mapping[str, str | None]) -> str | None:
    if values.get(SOURCE_KEY):
        return f"An unfinished copy cannot be trimmed. Finish it first with `{command('migrate', 'topics')}`."
    if parse_policies(values.get(POLICY)) != {COMPACT}:
        return None
    if internal := INTERNAL_TOPICS.get(topic):
        return f"The internal topic of {internal.users} cannot be trimmed or emptied. {internal.loss}"
    allow = command("config", "set", "topic", names=[topic, f"{POLICY}=compact,delete"])
    return (
        "A compacted topic cannot be trimmed or emptied. Delete single keys with tombstones, or allow trimming, "
        f"which also turns on the topic's retention:\n  {allow}"
    )


def read_compaction(client: Client, topics: Collection[str]) -> dict[str, bool]:
    """Returns whether each topic is compacted, except for those whose settings the login may not read."""
    settings = _read_settings(client, topics)
    compacted = _select_compacted(settings)
    return {topic: topic in compacted for topic in settings}


def _read_settings(client: Client, topics: Collection[str]) -> dict[str, dict[str, str | None]]:
    """Leaves out the topics whose settings the login may not read, because deleting does not need that right."""
    resources = [Resource(TOPIC, each) for each in sorted(topics)]
    found = describe_configs(client, resources, keys=[POLICY, SOURCE_KEY], skips_deleted=True, skips_denied=True)
    return {topic.name: {each.name: each.value for each in entries} for topic, entries in found.items()}


def _select_compacted(settings: Mapping[str, Mapping[str, str | None]]) -> set[str]:
    return {topic for topic, values in settings.items() if COMPACT in parse_policies(values.get(POLICY))}
