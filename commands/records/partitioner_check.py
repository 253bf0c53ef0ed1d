"""Keeps a command from writing keys to other partitions than a topic's applications choose."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache

from admin.stored_records import LARGE, OtherPartitioner, Sample, find_other_partitioner, read_sample
from client.client import Client
from commands.result_rule import ResultRule
from commands.terminal.rows import warn


class PartitionerCheck:
    """Checks each topic once, at the first key that Java's partitioner may misplace."""

    def __init__(self, client: Client, rule: ResultRule, sample: Callable[[str], Sample]) -> None:
        """`sample` returns a small sample of a topic's records."""
        self._client = client
        self._rule = rule
        self._sample = sample
        self.checked: set[str] = set()
        """The topics that need no further call of `check`."""
        self._confirmed: set[str] = set()
        """The topics of which a large sample has been read."""
        self._partitioners: dict[str, OtherPartitioner | None] = {}
        self._affects = lru_cache(1024)(OtherPartitioner.affects)  # Hashing each record in Python would be slow.

    def check(self, topic: str, count: int, key: bytes, *, is_tombstone: bool) -> None:
        """Raises ClientError if the key must not be written to this topic, which has `count` partitions."""
        if topic not in self._partitioners:
            self._partitioners[topic] = find_other_partitioner(self._sample(topic), count) if count > 1 else None
        if (found := self._partitioners[topic]) is not None:
            if not self._affects(found, key):
                return
            if not found.is_certain and topic not in self._confirmed:
                found = self._partitioners[topic] = self._confirm(topic, found)
            if not (found.is_likely or is_tombstone):
                return
            text = (
                f"the keys of {topic} {'are' if found.is_certain else 'seem to be'} in the partitions that librdkafka "
                "chooses. In another partition, a key's records are out of order, and its tombstone deletes nothing. "
                "To choose the same, add -X partitioner=consistent_random"
            )
            if found.is_certain:
                self._rule.reject(text)
            else:
                warn(text)
        self.checked.add(topic)

    def _confirm(self, topic: str, suspected: OtherPartitioner) -> OtherPartitioner:
        """Returns the finding from a large sample if that is certain, and otherwise the `suspected` one."""
        self._confirmed.add(topic)
        found = find_other_partitioner(read_sample(self._client, topic, size=LARGE), suspected.partitions)
        return found if found is not None and found.is_certain else suspected
