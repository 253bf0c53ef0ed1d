"""Parses topic and partition filters. Counterparts: IncludeList, TopicPartitionFilter."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from client.errors import ClientError
from protocol.ids import TopicPartition

_RULE: Final = re.compile(r"([^:,]*)(?::(?:(\d*)|(\d*)-(\d*)))?", re.ASCII)


def topic_pattern(text: str) -> re.Pattern[str]:
    """Compiles a topic filter into a regular expression that must match a whole topic name. A comma in the filter means
    "or".
    """
    pattern = text.strip().replace(",", "|").replace(" ", "").strip("\"'")
    try:
        return re.compile(pattern)
    except re.error as error:
        raise ClientError(f"{text} is an invalid regex.: {error}") from error


def partition_rule(text: str) -> Callable[[TopicPartition], bool]:
    """Parses --topic-partitions into a predicate on partitions.

    The text is a comma-separated list of rules such as `topic`, `topic:1`, `topic:0-3` (partitions 0 to 2), `topic:5-`
    or `:0`.
    """
    rules = [_rule(part) for part in text.split(",")]
    return lambda partition: any(rule(partition) for rule in rules)


def _rule(text: str) -> Callable[[TopicPartition], bool]:
    found = _RULE.fullmatch(text)
    if found is None:
        raise ClientError(f"Invalid rule specification: {text}")
    topic, number, first, end = found.groups()
    pattern = topic_pattern(topic or ".*")
    low = int(number or first or 0)
    high = low + 1 if number else int(end) if end else None
    return lambda partition: (
        pattern.fullmatch(partition.topic) is not None
        and low <= partition.partition
        and (high is None or partition.partition < high)
    )
