"""Recognizes the internal topics of stream jobs by their names. Pure.

    library         changelog                repartition topic
    Kafka Streams   GROUP-STORE-changelog    GROUP-NAME-repartition
    Quix Streams    changelog__GROUP--REST   repartition__GROUP--REST

A changelog holds a job's state. A repartition topic carries records from one step of the job to the next. Anyone can
give a topic such a name, so a match is a reason for caution, and never proves that data may be deleted.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final, Literal, NamedTuple

from common import quix_topics

KAFKA_STREAMS: Final = "Kafka Streams"
QUIX_STREAMS: Final = "Quix Streams"


class StreamTopic(NamedTuple):
    """What the name of an internal topic says about it."""

    library: str
    role: Literal["changelog", "repartition"]


class _Pattern(NamedTuple):
    """A name that consists of `prefix`, the group's id, `separator`, any text, and `suffix`."""

    kind: StreamTopic
    prefix: str
    separator: str
    suffix: str

    def matches(self, topic: str) -> bool:
        has_ends = topic.startswith(self.prefix) and topic.endswith(self.suffix)
        return has_ends and self.separator in self._strip(topic)

    def names_group(self, topic: str, group: str) -> bool:
        return self._strip(topic).startswith(f"{group}{self.separator}")

    def _strip(self, topic: str) -> str:
        return topic.removeprefix(self.prefix).removesuffix(self.suffix)


_PATTERNS: Final = (
    _Pattern(StreamTopic(QUIX_STREAMS, "changelog"), quix_topics.CHANGELOG_PREFIX, quix_topics.GROUP_END, ""),
    _Pattern(StreamTopic(QUIX_STREAMS, "repartition"), quix_topics.REPARTITION_PREFIX, quix_topics.GROUP_END, ""),
    _Pattern(StreamTopic(KAFKA_STREAMS, "changelog"), "", "-", "-changelog"),
    _Pattern(StreamTopic(KAFKA_STREAMS, "repartition"), "", "-", "-repartition"),
)


def classify(topic: str) -> StreamTopic | None:
    """Returns the kind of internal topic that this is for any job, or None for an ordinary topic."""
    pattern = _find_pattern(topic)
    return pattern.kind if pattern else None


def classify_for_group(topic: str, group: str, all_groups: Collection[str] = ()) -> StreamTopic | None:
    """Returns the kind of internal topic that this is for the job `group`, or None if it is not one of that job's.

    Pass the ids of `all_groups` if they are known: `shop-eu-sums-changelog` belongs to `shop-eu` if that group exists,
    and otherwise to `shop`.
    """
    pattern = _find_pattern(topic)
    if pattern is None or not pattern.names_group(topic, group):
        return None
    if any(len(other) > len(group) and pattern.names_group(topic, other) for other in all_groups):
        return None
    return pattern.kind


def find_for_group(topics: Iterable[str], group: str, all_groups: Collection[str] = ()) -> dict[str, StreamTopic]:
    """Returns the internal topics of the job `group` among `topics`."""
    kinds = {topic: classify_for_group(topic, group, all_groups) for topic in topics}
    return {topic: kind for topic, kind in kinds.items() if kind}


def _find_pattern(topic: str) -> _Pattern | None:
    return next((pattern for pattern in _PATTERNS if pattern.matches(topic)), None)
