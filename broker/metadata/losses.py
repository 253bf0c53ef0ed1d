"""Tracks the partitions that may have lost acknowledged records, and reports the corrections that this node has made as
a result.

Sometimes the controller must elect a leader that may lack records. Together with that election, it stores a *loss* in
the partition's metadata. The loss has the offset at which the new leader's log ended. New records reuse the offsets
from there on. Committed offsets and transactions may still refer to the lost records at these offsets, so the
coordinators must correct them.

This module's metadata publisher gets each metadata change before the replicas and the coordinators do. So a node always
knows about a loss before it appends a record at a reused offset.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Set
from enum import Enum
from typing import Final

from broker.environment.environment import Clock
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from protocol.extensions.log_recovery import Loss
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS

logger = logging.getLogger(__name__)

RECENT_MS: Final = 86_400_000
"""How long a partition's data loss counts as recent.

During this time, a consumer may still commit a position from before the loss. So group coordinators move a newly
committed offset back if it points to lost records.

The same duration applies to the node's report of corrections, such as rewound offsets. The report is cleared once the
newest correction is this old.
"""
LOG_DELAY_S: Final = 3.0
"""After a data loss, the node collects its corrections for this long, and then logs them in one line.

An example of a correction is a committed offset that was moved back.
"""
NAMED_MAX: Final = 3
NAME_LENGTH_MAX: Final = 300


class Adjustment(Enum):
    LOG = "partitions that may have lost their newest records"
    OFFSET = "group offsets moved back"
    PRODUCER = "transactional producers fenced"
    ABORT = "open transactions aborted"
    COMMIT = "lost commit markers written again"


class Losses:
    """Keeps each partition's possible data losses, as listed in the cluster metadata.

    When partitions get a new loss, each function in `listeners` is called with these partitions.
    """

    def __init__(self, node_id: int, clock: Clock) -> None:
        self._node_id = node_id
        self._clock = clock
        self.by_topic: dict[str, dict[int, tuple[Loss, ...]]] = {}
        self.latest_ms = -1
        """The time of the latest possible data loss in any partition, or -1 if there is none."""
        self.listeners: list[Callable[[Set[TopicPartition]], None]] = []
        self._counts: Counter[Adjustment] = Counter()
        self._examples: dict[Adjustment, list[str]] = {}
        self._until_s = 0.0
        self._timer: asyncio.TimerHandle | None = None

    def of(self, topic: str, partition: int) -> tuple[Loss, ...]:
        """Returns a partition's possible data losses, oldest first."""
        partitions = self.by_topic.get(topic)
        return partitions.get(partition, ()) if partitions else ()

    def choose_commit_time(self, now_ms: int) -> int:
        """Returns the timestamp to store with an offset commit: `now_ms`, but always later than every known data loss.

        After a loss, coordinators rewind the consumer offsets that were committed before the loss. They recognize these
        offsets by comparing the commit's timestamp with the time of the loss. That time comes from the controller's
        clock. If this node's clock is behind, a new commit at `now_ms` would look older than the loss. The commit could
        then be rewound by mistake.
        """
        return max(now_ms, self.latest_ms + 1)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        topics = delta.topics_delta
        if topics is None:
            return
        for topic_id in topics.deleted_topic_ids:
            self.by_topic.pop(topics.image.by_id[topic_id].name, None)
        changed = set()
        for topic in topics.changed.values():
            for index, partition in topic.partition_changes.items():
                if not partition.losses or partition.losses == self.of(topic.name, index):
                    continue
                self.by_topic.setdefault(topic.name, {})[index] = partition.losses
                changed.add(name := TopicPartition(topic.name, index))
                last = partition.losses[-1]
                self.latest_ms = max(self.latest_ms, last.time_ms)
                if partition.leader == self._node_id and last.end_offset >= 0:
                    example = None if topic.name in INTERNAL_TOPICS else f"{name} continues at {last.end_offset}"
                    self.report(Adjustment.LOG, example)
        for listener in self.listeners if changed else ():
            listener(changed)

    def report(self, adjustment: Adjustment, example: str | None) -> None:
        """Counts a correction that was made after a data loss, such as an offset that was moved back.

        The counts appear in the node's log output and in `doctor`, with the first few examples of each kind.
        """
        now_s = self._clock.monotonic()
        if now_s >= self._until_s:
            self._counts.clear()
            self._examples.clear()
        self._until_s = now_s + RECENT_MS / 1000
        self._counts[adjustment] += 1
        examples = self._examples.setdefault(adjustment, [])
        if example is not None and len(examples) < NAMED_MAX:
            examples.append(example[:NAME_LENGTH_MAX])
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(LOG_DELAY_S, self.flush)

    def describe_adjustments(self) -> str:
        if self._clock.monotonic() >= self._until_s:
            return ""
        return "; ".join(self._describe(each) for each in Adjustment if self._counts[each])

    def _describe(self, adjustment: Adjustment) -> str:
        count, examples = self._counts[adjustment], self._examples[adjustment]
        named = ", ".join(examples if count == len(examples) else [*examples, "..."])
        return f"{adjustment.value}: {count}" + (f" ({named})" if examples else "")

    def flush(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            logger.warning("recovered from a power failure or an unclean election: %s", self.describe_adjustments())
