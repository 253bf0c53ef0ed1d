"""Uses the end offsets of all partitions to find unusable logs and open transactions, with as few lookups as possible.

Each run of `doctor`'s checks asks the leaders for all high watermarks once. If a partition returns a storage error, its
log is unusable. The run then asks for the last stable offsets. If a partition's last stable offset is below its high
watermark, the partition has an open transaction.

A repeated run, as with `--watch`, can skip the second lookup for a topic. It does so if the topic had no open
transaction in the previous run, and has not changed since. "Not changed" means the same topic id, leader epochs and
high watermarks. Skipping cannot hide a transaction:

- A new transaction appends records, which raises the high watermark. A transaction that has ended never reopens.
- Truncation, an election and a restart change the leader epoch.
- Retention, compaction and DeleteRecords only remove records.

If a broker is too old to report topic ids or leader epochs, nothing is skipped.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from admin.diagnosis.broker_clients import led_by_topic
from admin.diagnosis.snapshot import Snapshot
from client.client import Client
from client.offsets import EndOffset, EndOffsets, end_offsets_from, find_blocked, find_unusable
from protocol.constants import READ_COMMITTED
from protocol.ids import ZERO_UUID, TopicPartition, Uuid

PARTITIONS_PER_REQUEST: Final = 1000
"""The maximum number of partitions in one request for end offsets. Barnabas has a fast path for requests up to this
size.

All requests to a broker are sent together, so they take only one round trip.
"""

type StableTopics = dict[tuple[int, Uuid], list[EndOffset]]
"""High watermarks by (leader, topic id), for the topics in which `doctor` has found no open transaction."""


class EndOffsetReader:
    """Reads the end offsets for one run of `doctor`'s checks. Different threads may use it for different brokers."""

    def __init__(self, snapshot: Snapshot, stable: StableTopics) -> None:
        """Creates a reader for the snapshot.

        `stable` has the topics in which the previous run of the checks found no open transaction. If one of these
        topics is unchanged, the reader does not ask for that topic's last stable offsets again. The reader replaces the
        contents of `stable` with its own results, for the next run.
        """
        self._snapshot = snapshot
        self._stable_before, self._stable = dict(stable), stable
        stable.clear()  # A broker that misses a check may come back with restored data.
        self._high_watermarks: dict[int, EndOffsets] = {}
        self.topic_ids: Mapping[str, Uuid] = {}

    def find_unusable_logs(self, client: Client, leader: int) -> list[TopicPartition]:
        return find_unusable(self._read_high_watermarks(client, leader))

    def find_blocked_partitions(self, client: Client, leader: int) -> list[TopicPartition]:
        """Returns the partitions with an open transaction, among those that the broker `leader` leads."""
        changed: EndOffsets = {}
        for topic, ends in self._read_high_watermarks(client, leader).items():
            key = leader, self.topic_ids.get(topic, ZERO_UUID)
            if self._stable_before.get(key) == ends:
                self._stable[key] = ends
            else:
                changed[topic] = ends
        wanted = {topic: [each.partition_index for each in ends] for topic, ends in changed.items()}
        stable = _read_in_portions(client, leader, wanted, READ_COMMITTED)
        for topic, ends in changed.items():
            topic_id = self.topic_ids.get(topic, ZERO_UUID)
            is_identified = topic_id != ZERO_UUID and all(each.leader_epoch >= 0 for each in ends)
            if is_identified and stable.get(topic) == ends:
                self._stable[leader, topic_id] = ends
        return find_blocked(changed, stable)

    def _read_high_watermarks(self, client: Client, leader: int) -> EndOffsets:
        if leader not in self._high_watermarks:
            self._high_watermarks[leader] = _read_in_portions(client, leader, led_by_topic(self._snapshot, leader))
        return self._high_watermarks[leader]


def _read_in_portions(
    client: Client, leader: int, wanted: Mapping[str, Sequence[int]], isolation: int = 0
) -> EndOffsets:
    found: EndOffsets = {}
    for portion in client.map(lambda some: end_offsets_from(client, leader, some, isolation), _split(wanted)):
        for topic, ends in portion.items():
            found.setdefault(topic, []).extend(ends)
    return found


def _split(wanted: Mapping[str, Sequence[int]]) -> Iterator[dict[str, Sequence[int]]]:
    portion: dict[str, Sequence[int]] = {}
    room = PARTITIONS_PER_REQUEST
    for topic, numbers in wanted.items():
        while numbers:
            portion[topic], numbers = numbers[:room], numbers[room:]
            room -= len(portion[topic])
            if not room:
                yield portion
                portion, room = {}, PARTITIONS_PER_REQUEST
    if portion:
        yield portion
