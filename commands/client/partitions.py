"""Resolves TOPIC and TOPIC:0,1 arguments to partitions."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from client.client import Client
from client.errors import ClientError
from client.name_matching import unknown_name_error
from client.offsets import leaders
from client.topics import topic_names
from common.quantities import is_whole_number
from protocol.ids import TopicPartition


def partitions_in(client: Client, topics: Sequence[str]) -> list[TopicPartition]:
    """Returns the partitions named by arguments such as `orders` or `orders:0,1`.

    Raises ClientError for an unknown topic or partition.
    """
    wanted = [topic.partition(":") for topic in topics]
    there = leaders(client, {name for name, _, _ in wanted})
    found: set[TopicPartition] = set()
    for name, colon, numbers in wanted:
        of_topic = {each for each in there if each.topic == name}
        if not of_topic:
            raise unknown_name_error(name, topic_names(client), "topic")
        found |= _parse_partition_list(name, numbers.split(","), of_topic) if colon else of_topic
    return sorted(found)


def _parse_partition_list(topic: str, numbers: Sequence[str], there: Collection[TopicPartition]) -> set[TopicPartition]:
    found = {TopicPartition(topic, int(number)) for number in numbers if is_whole_number(number)}
    if len(found) != len(numbers) or not found <= set(there):
        raise ClientError(f"{topic}:{','.join(numbers)}: {topic} has partitions 0 to {len(there) - 1}")
    return found
