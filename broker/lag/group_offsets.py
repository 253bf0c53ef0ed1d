"""Reads groups' offsets, assignments and lag limits from the group coordinator.

Some functions are generators. The coordinator's state may change while such a generator is paused.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import islice
from typing import TYPE_CHECKING, Final

from broker.coordinator.groups.classic.members import subscribed_topics
from broker.coordinator.groups.offsets import is_valid_for
from broker.coordinator.share_state.values import SharePartitionKey
from broker.lag.backlog import GroupPolicy
from broker.metadata.image import ConfigResource, ConfigResourceType, MetadataImage
from common.quix_topics import is_changelog_of
from config.definition import as_int, as_list
from protocol.errors import DecodeError
from protocol.extensions.group_backlog import LIMIT_KEY
from protocol.ids import TopicPartition, Uuid
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment
from protocol.versioned import decode_versioned

if TYPE_CHECKING:
    from broker.coordinator.groups.group_coordinator import GroupCoordinator
    from broker.coordinator.groups.group_shard import GroupShard
    from config.dynamic import ConfigLayers

NO_COMMIT: Final = -1
QUEUE_TIMEOUT_S: Final = 5.0
MEMBERS_COMPARED: Final = 32
"""The maximum number of subscriptions to compare in one group. The comparison finds topics that only some members read.
The limit bounds the cost of sampling the group's lag.
"""
CONSOLE_GROUPS: Final = ("console-consumer-", "console-share-consumer")
"""The prefixes of the group ids of Kafka's console consumers. Closing a console consumer should not cause a lag
alert.
"""

Key = tuple[TopicPartition, Uuid]
"""A partition and its topic's id. The id keeps the lag samples of a recreated topic apart from those of the deleted
topic.
"""
TopicKey = tuple[str, Uuid]
TopicOffsets = dict[TopicKey, dict[int, int]]
"""Offsets by topic and partition."""


def has_members(shard: GroupShard, group_id: str, topic: str) -> bool:
    group = shard.groups.get(group_id)
    return group is not None and not group.is_empty and group.is_subscribed_to(topic)


def has_left_topic(shard: GroupShard, group_id: str, topic: str) -> bool:
    """Whether a stable group no longer subscribes to a topic. False during a rebalance, when the subscriptions are
    unknown.
    """
    group = shard.groups.get(group_id)
    return group is not None and group.state_name == "Stable" and not group.is_subscribed_to(topic)


def is_own_changelog(shard: GroupShard, group_id: str, name: str, image: MetadataImage, layers: ConfigLayers) -> bool:
    """Whether a group keeps its state in a topic, and so is not expected to read it (`common/quix_topics.py`)."""
    if not is_changelog_of(group_id, name) or (topic := image.topics.by_name.get(name)) is None:
        return False
    commits = shard.store.committed.by_group.get(group_id, {}).get(name, {})
    if any(each.committed_offset >= 0 and is_valid_for(each.topic_id, topic.id) for each in commits.values()):
        return False
    return "compact" in as_list(layers.topic_values(image.configs.of_topic(name))["cleanup.policy"])


def find_partly_subscribed(shard: GroupShard, group_id: str) -> Collection[str] | None:
    """Returns the topics to which some members subscribe, but not all. Returns None unless the group is stable."""
    group = shard.groups.get(group_id)
    if group is None or group.state_name != "Stable":
        return None
    subscriptions: list[frozenset[str]] = []
    if (consumer := shard.consumer.groups.get(group_id)) is not None:
        subscriptions = [consumer.topics_of(each) for each in islice(consumer.members.values(), MEMBERS_COMPARED)]
    elif (classic := shard.classic.groups.get(group_id)) and classic.protocol_name and len(classic.members) > 1:
        metadata = {each.metadata(classic.protocol_name) for each in islice(classic.members.values(), MEMBERS_COMPARED)}
        subscriptions = [topics for each in metadata if (topics := subscribed_topics([each])) is not None]
    return {name for name in read_subscriptions(shard, group_id) if not all(name in each for each in subscriptions)}


def read_assignments(shard: GroupShard, group_id: str, image: MetadataImage) -> Iterator[list[TopicPartition]]:
    """Yields the partitions assigned to each member. Yields nothing for a share group, whose assignments overlap."""
    if (classic := shard.classic.groups.get(group_id)) is not None:
        for each in list(classic.members.values()):
            yield _decode_assignment(each.assignment)
    elif (consumer := shard.consumer.groups.get(group_id)) is not None:
        topics = image.topics.by_id
        for member in list(consumer.members.values()):
            owned = ((topics[each].name, numbers) for each, numbers in member.assigned.items() if each in topics)
            yield [TopicPartition(name, number) for name, numbers in owned for number in numbers]
    elif (streams := shard.streams.groups.get(group_id)) is not None and streams.topology:
        readers = streams.topology.readers
        for tasks in [each.assigned.active for each in streams.members.values()]:
            yield [TopicPartition(name, number) for part, number in tasks for name in readers if readers[name] == part]


def _decode_assignment(data: bytes) -> list[TopicPartition]:
    """Decodes a classic member's assignment.

    Returns an empty list if the bytes are invalid or empty. They are empty during a rebalance.
    """
    try:
        assignment, _ = decode_versioned(ConsumerProtocolAssignment, data, allow_newer=True)
    except DecodeError:
        return []
    return [TopicPartition(each.topic, n) for each in assignment.assigned_partitions for n in each.partitions]


def read_commits(
    shard: GroupShard, group_id: str, image: Callable[[], MetadataImage]
) -> Iterator[tuple[TopicKey, dict[int, int]]]:
    """Yields each topic with the committed offsets of its partitions."""
    for name, offsets in list(shard.store.committed.by_group.get(group_id, {}).items()):
        if (topic := image().topics.by_name.get(name)) is None:
            continue
        valid = {
            number: each.committed_offset
            for number, each in offsets.items()
            if each.committed_offset >= 0 and number in topic.partitions and is_valid_for(each.topic_id, topic.id)
        }
        yield (name, topic.id), valid


def find_expected(
    shard: GroupShard, group_id: str, image: MetadataImage, layers: ConfigLayers, earlier: Mapping[str, Collection[int]]
) -> Iterator[tuple[TopicKey, dict[int, int]]]:
    """Yields the partitions that a group is expected to read, as (topic, {partition: NO_COMMIT}).

    These are all partitions of the subscribed topics, plus the partitions in `earlier`, but not those of the group's
    own changelogs.

    `earlier` lists the expected partitions that had no committed offset at the previous lag sample. If the members
    crash, the group loses its subscriptions, and only this list still names those partitions. A partition in `earlier`
    is left out if the group no longer exists, or has unsubscribed from the partition's topic.
    """
    topics = image.topics.by_name
    for name in sorted(read_subscriptions(shard, group_id)):
        if name in topics and not is_own_changelog(shard, group_id, name, image, layers):
            yield (name, topics[name].id), dict.fromkeys(topics[name].partitions, NO_COMMIT)
    if shard.groups.get(group_id) is not None:
        for name, numbers in earlier.items():
            topic = topics.get(name)
            if not numbers or topic is None or has_left_topic(shard, group_id, name):
                continue
            if not is_own_changelog(shard, group_id, name, image, layers):
                yield (name, topic.id), {each: NO_COMMIT for each in numbers if each in topic.partitions}


def read_subscriptions(shard: GroupShard, group_id: str) -> Collection[str]:
    if (classic := shard.classic.groups.get(group_id)) is not None and not classic.is_empty:
        return classic.subscribed_topics or ()
    if (consumer := shard.consumer.groups.get(group_id)) is not None:
        return consumer.topics
    if (streams := shard.streams.groups.get(group_id)) is not None and not streams.is_empty and streams.topology:
        return streams.topology.readers
    return ()


async def read_queue(
    groups: GroupCoordinator, shard: GroupShard, group_id: str, image: MetadataImage
) -> TopicOffsets | None:
    """Returns a share group's progress in each partition as one offset, comparable to a committed offset.

    A share group completes records out of order. So the offset is the group's start offset, plus the number of later
    records that need no further delivery. For example, start offset 100 and 5 acknowledged records after it give 105.
    Returns None if the share state cannot be read.
    """
    if (group := shard.share.groups.get(group_id)) is None:
        return {}
    topics = image.topics.by_id
    initialized = group.tracked.only(topics).initialized
    keys = [SharePartitionKey(group_id, topic, number) for topic in initialized for number in initialized[topic]]
    try:
        async with asyncio.timeout(QUEUE_TIMEOUT_S):
            states = await groups.share.summaries(keys)
    except TimeoutError:
        return None
    offsets: TopicOffsets = {}
    for key, state in states.items():
        if state.error:
            return None
        done = NO_COMMIT if state.start_offset < 0 else state.start_offset + max(0, state.delivery_complete_count)
        offsets.setdefault((topics[key.topic_id].name, key.topic_id), {})[key.partition] = done
    return offsets


def read_policy(group_id: str, is_queue: bool, image: MetadataImage, layers: ConfigLayers) -> GroupPolicy:
    overrides = image.configs.of(ConfigResource(ConfigResourceType.GROUP, group_id))

    def read(key: str) -> int:
        return as_int(layers.group_value(key, overrides))

    limit_ms = read(LIMIT_KEY)
    if limit_ms <= 0:
        return GroupPolicy(math.inf, is_queue=is_queue)
    if is_queue:  # The owner has asked for these waits.
        limit_ms += read("barnabas.share.delay.ms")
        if backoff_ms := read("barnabas.share.backoff.ms"):
            limit_ms += max(backoff_ms, read("barnabas.share.backoff.max.ms")) * (
                read("share.delivery.count.limit") - 1
            )
    return GroupPolicy(limit_ms / 1000, LIMIT_KEY in overrides, is_queue)
