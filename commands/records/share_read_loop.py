"""Reads records as a member of a share group. A record is acknowledged only after it has been written to the output."""

from __future__ import annotations

import time
from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping
from copy import copy
from typing import Final, NamedTuple

from admin.columns import FetchedRecords, Records
from admin.offsets import OffsetSpec, move_offsets, resolve_offsets
from client.any_group import find_group, positions_of
from client.client import Client
from client.configs import DEFAULT, GROUP, Resource, describe_configs
from client.errors import ClientError, RefusedError
from client.groups import SHARE
from client.offsets import offsets_at
from client.reader import waiting_text
from client.share_consumer import Acknowledgement, AcquiredRecords, ShareConsumer
from commands.connecting.librdkafka import warn_of_error
from commands.records.printer import Print
from commands.records.read_loop import ReadLoop
from protocol.constants import EARLIEST, EARLIEST_LOCAL, LATEST
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.records.fetched import Fetched, batches_of

RECORDS_MAX: Final = 500
"""The most records acquired in one poll, like Java's max.poll.records."""
DRAINED_S: Final = 2.0
"""How long fetches must keep returning nothing before the command assumes that no records are left.

One empty response is not enough, because a leader also returns nothing while it loads a partition's state.
"""

type IsStopping = Callable[[], bool]


class QueueOptions(NamedTuple):
    group: str
    topics: Collection[str]
    outcome: Acknowledgement = Acknowledgement.ACCEPT
    """The acknowledgement to send for each record that was written to the output."""
    ends_when_drained: bool = False
    rejects_unprintable: bool = False
    """Whether an unprintable record is rejected. If False, such a record ends the command."""
    is_aborted: Callable[[Records], bool] | None = None
    """A function that tells the batches to leave out, if the share group also delivers aborted ones."""
    await_held_records: Callable[[IsStopping], bool] | None = None
    """A function that waits for open transactions when the queue seems drained, and returns whether to read on."""


class QueueConsumer:
    """The `RecordSource` of a share group. It closes `client` at the end."""

    def __init__(self, client: Client, queue: QueueOptions) -> None:
        self.records_max = RECORDS_MAX
        """The most records that the next fetch may acquire."""
        self.empty_since_s: float | None = None
        """The time since which all fetches have returned nothing."""
        self._client = client
        self._consumer = ShareConsumer(client, queue.group, queue.topics, warn_of_error)
        self._found: deque[Records] = deque()
        self._due: dict[TopicPartition, dict[int, Acknowledgement]] = {}
        """The acknowledgements to send after the next write to the output, by partition and offset."""

    def poll(self, timeout_s: float) -> Records | None:
        """Returns the next records from the share group, or None if there are none.

        If `timeout_s` is zero, the method returns only records that it has already fetched. With a positive timeout it
        may fetch, which acquires new records from the group. `ReadLoop` passes a positive timeout only after writing
        the earlier records to the output and acknowledging them.
        """
        if not self._found and timeout_s:
            for acquired in self._consumer.poll(timeout_s, self.records_max):
                self._found.extend(self._records_in(acquired))
            is_empty = self._consumer.is_reading
            self.empty_since_s = (self.empty_since_s or time.monotonic()) if is_empty else None
        return self._found.popleft() if self._found else None

    def set_outcome(self, records: Records, outcome: Acknowledgement) -> None:
        self._due.setdefault(records.partition, {}).update(dict.fromkeys(records.offsets(), outcome))

    def store_offsets(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Sends the outcomes. A share group acknowledges single records, and not positions."""
        for partition, outcomes in self._due.items():
            self._consumer.acknowledge(partition, outcomes)
        self._due.clear()

    def close(self) -> None:
        self._consumer.close()
        self._client.close()

    def _records_in(self, acquired: AcquiredRecords) -> Iterator[Records]:
        partition = acquired.partition
        gaps = {offset for run in acquired.runs for offset in range(run.first_offset, run.last_offset + 1)}
        try:
            for batch in batches_of(Fetched(partition, 0, acquired.data)):
                records = FetchedRecords.of(partition, batch)
                offsets = records.offsets()
                gaps.difference_update(offsets)
                for run in acquired.runs:
                    part = copy(
                        records.part(bisect_left(offsets, run.first_offset), bisect_right(offsets, run.last_offset))
                    )
                    part.deliveries = run.delivery_count
                    if part:
                        yield part
        except DecodeError as error:
            raise ClientError(f"{partition}: {error}") from None
        if gaps:
            self._due.setdefault(partition, {}).update(dict.fromkeys(gaps, Acknowledgement.GAP))


class ShareReadLoop(ReadLoop[QueueConsumer]):
    def __init__(
        self,
        client: Client,
        queue: QueueOptions,
        print_records: Print,
        maximum: int | None,
        timeout_s: float | None = None,
    ) -> None:
        super().__init__(QueueConsumer(client, queue), maximum, timeout_s)
        self._cluster = client
        self._queue = queue
        self._print_records = print_records
        self._drained_since_s: float | None = None
        """The source's `empty_since_s` when the queue was last found to be drained."""

    def wanted(self, records: Records) -> Records:
        if self._queue.is_aborted is None or not self._queue.is_aborted(records):
            return records
        # A rejected record could become a dead letter, which is an ordinary record.
        outcome = Acknowledgement.ACCEPT if self._queue.outcome is Acknowledgement.REJECT else self._queue.outcome
        self._source.set_outcome(records, outcome)
        return records.part(0, 0)

    def text_of(self, records: Records) -> bytes:
        try:
            text, outcome = self._print_records(records), self._queue.outcome
        except ClientError as error:
            if len(records) > 1 or not self._queue.rejects_unprintable:
                raise  # `ReadLoop` tries several records again one by one.
            warn_of_error(error)
            text, outcome = b"", Acknowledgement.REJECT
        self._source.set_outcome(records, outcome)
        return text

    def is_over(self) -> bool:
        if self._maximum is not None:
            self._source.records_max = min(self._maximum - self.count, RECORDS_MAX)
        since_s = self._source.empty_since_s
        if since_s is None or time.monotonic() - since_s < DRAINED_S or since_s == self._drained_since_s:
            return False
        if (topic := self._topic_with_remote_records()) is not None:
            warn_of_error(waiting_text(topic))
            self._source.empty_since_s = None
            return False
        if self._queue.await_held_records is not None and self._queue.await_held_records(self._is_stopping):
            self._source.empty_since_s = None
            return False
        self._drained_since_s = since_s
        return self._queue.ends_when_drained

    def _is_stopping(self) -> bool:
        return self.stopped_by is not None

    def _topic_with_remote_records(self) -> str | None:
        """Returns a topic in which the share group's next records are only in tiered storage, or None if there is no
        such topic.

        For such a topic, an empty fetch does not prove that all records have been read.
        """
        try:
            positions = positions_of(self._cluster, self._queue.group, SHARE)
            unread = {
                partition: position.offset
                for partition, position in positions.items()
                if partition.topic in self._queue.topics and position.lag != 0
            }
            starts, local_starts = (offsets_at(self._cluster, unread, each) for each in (EARLIEST, EARLIEST_LOCAL))
        except ClientError as error:
            if self._queue.ends_when_drained:
                raise ClientError(f"It is not known whether the queue is empty: {error}") from None
            return None
        return next((each.topic for each in unread if max(unread[each], starts[each]) < local_starts[each]), None)


def ensure_share_group(
    client: Client, group: str, partitions: Collection[TopicPartition], where: OffsetSpec
) -> list[str]:
    """Creates the share group if it is missing. In partitions where it has no start offset, sets one at `where`.

    Without a start offset, the group would by default begin at the end of the partition, and skip the existing records.
    An existing group can lack start offsets too, for example after its topic was deleted and created again.
    Returns a sentence for each topic whose existing records the group will skip nevertheless.
    """
    found = find_group(client, group)
    if found is not None and found.type != SHARE:
        raise ClientError(f"Group {group} is a {found.type} group: a queue needs a share group, under another name")
    known = {} if found is None else positions_of(client, group, SHARE)
    missing = [each for each in partitions if each not in known]
    if found is not None and (not missing or _has_own_start(client, group)):
        return []
    offsets = resolve_offsets(client, missing, where)
    try:
        move_offsets(client, group, SHARE, offsets)
    except RefusedError as error:
        if error.code != ErrorCode.NON_EMPTY_GROUP:
            raise
        # Another worker may have been faster.
        known, ends = positions_of(client, group, SHARE), offsets_at(client, missing, LATEST)
        skipped = {each.topic for each in missing if each not in known and offsets[each] < ends[each]}
        return [
            f"Group {group} has other workers and no offsets in {topic}, so it skips the records that are there now. "
            "To get them, stop its workers and use `barnabas group seek`"
            for topic in sorted(skipped)
        ]
    return []


def _has_own_start(client: Client, group: str) -> bool:
    """Whether the group has share.auto.offset.reset configured. False if the user may not read the group's settings."""
    resource = Resource(GROUP, group)
    try:
        entries = describe_configs(client, [resource], keys=["share.auto.offset.reset"])[resource]
    except RefusedError as error:
        if error.code != ErrorCode.GROUP_AUTHORIZATION_FAILED:
            raise
        return False  # A worker needs no DescribeConfigs.
    return any(each.config_source != DEFAULT for each in entries)
