"""Finds the partitions that were added to existing topics, by comparing each metadata image with the previous one.

The metadata does not say when a partition was created. So only a broker that was running when the topic grew knows
which partitions are new. The broker forgets this when it restarts.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.environment.environment import Clock
from broker.metadata.image import TopicsImage
from protocol.ids import Uuid

RECENT_S: Final = 900.0
"""How long this broker remembers that partitions were added to a topic.

The broker may later become the coordinator of a group that reads the topic. As coordinator, the broker must know which
partitions are new.
"""
RECENT_MAX: Final = 10_000


class AddedPartitions(NamedTuple):
    topic: str
    topic_id: Uuid
    indexes: range


class TopicGrowth:
    """Finds partitions that were added to existing topics, and reports each of them once to the callback `on_added`."""

    def __init__(
        self, topics: TopicMetadataCache, clock: Clock, on_added: Callable[[Sequence[AddedPartitions]], None]
    ) -> None:
        self._topics = topics
        self._clock = clock
        self._on_added = on_added
        self._known = TopicsImage()
        self._recent: deque[tuple[float, AddedPartitions]] = deque(maxlen=RECENT_MAX)

    def refresh(self) -> None:
        """Finds the partitions that were added to topics since the previous call, and passes them to `on_added`.

        The coordinator calls this when it is notified of new metadata. A request can see that metadata before the
        notification, so request handling calls this too.
        """
        image, known = self._topics.image, self._known.by_id
        if image is self._known:
            return
        self._known = image
        added = [
            AddedPartitions(topic.name, topic_id, range(len(before.partitions), len(topic.partitions)))
            for topic_id, topic in image.by_id.items()
            if (before := known.get(topic_id, topic)) is not topic and len(topic.partitions) > len(before.partitions)
        ]
        if added:
            now_s = self._clock.monotonic()
            self._recent.extend((now_s, each) for each in added)
            self._on_added(added)

    def list_recent(self) -> list[AddedPartitions]:
        """Returns the partitions that were added to topics in the last RECENT_S seconds, the oldest first."""
        since_s = self._clock.monotonic() - RECENT_S
        return [added for time_s, added in self._recent if time_s >= since_s]
