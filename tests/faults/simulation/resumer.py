"""A client whose group resumes at its committed offset, in a topic that is trimmed and re-created on request.

The group may get an earlier offset than it committed, but never one beyond the records that it has read of this topic.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any, Final, cast

from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.records.batch import iter_batches
from tests.faults.simulation.group_client import GROUP, OF_ONE_GROUP, CoordinatorOf
from tests.faults.simulation.recreator import FETCH, PASSING, Recreator
from tests.faults.simulation.register import Violation

RESUMING_GROUP: Final = "resuming"
RECORD_BYTES: Final = 600
SEGMENT_BYTES: Final = 4096
DELETE_RECORDS: Final = 2


class Resumer(Recreator):
    def __init__(
        self, *arguments: Any, configs: dict[str, str], is_known: Callable[[Uuid], bool], **options: Any
    ) -> None:
        """`is_known` tells whether the metadata of some broker still has a topic."""
        super().__init__(*arguments, configs={**configs, "internal.segment.bytes": str(SEGMENT_BYTES)}, **options)
        self.life.lingers = False
        self.request_timeout_s = 4.0
        self.trimmed: dict[Uuid, int] = {}
        """By topic id, the highest log start offset that it has asked for. A deletion allows any."""
        self.is_trim_due = False
        self.before_deletion: Callable[[], object] | None = None
        """Setting this requests a re-creation. It is called just before the topic is deleted."""
        self._is_known = is_known
        self._coordinator = CoordinatorOf(self, RESUMING_GROUP, GROUP)
        self._written = 0
        self._values: list[bytes] = []
        """The values that the group has read from the current topic, by offset."""

    async def run(self) -> None:
        while not self.is_stopping:
            topic_id = await self._create()
            self.trimmed[topic_id], self._values = 0, []
            # OffsetFetch names the topic, so a coordinator with old metadata rightly answers for the old one.
            while any(map(self._is_known, self._deleted)):
                await self.pause(0.3)
            await self._use(topic_id)
            await self._read_from(topic_id, self.trimmed[topic_id], set())
            if self.before_deletion is not None:
                self.before_deletion()
                self.before_deletion = None
                self.trimmed[topic_id] = sys.maxsize
                await self._delete(topic_id)

    async def _use(self, topic_id: Uuid) -> None:
        while True:
            written = await self._write(topic_id)
            position = await self._committed()
            if position > len(self._values):
                read = len(self._values)
                raise Violation(f"skipped: the group resumes {PASSING} at {position}, and has read {read} records")
            await self._read_from(topic_id, max(position, self.trimmed[topic_id]), set(written))
            await self._commit(len(self._values))
            if self.is_trim_due:
                self.is_trim_due = False
                await self._trim(topic_id, self.rng.randint(self.trimmed[topic_id], len(self._values)))
            if self.is_stopping or self.before_deletion is not None:
                return
            await self.pause(1.5)

    def _value(self, topic_id: Uuid, number: int) -> bytes:
        self._written += 1
        return (b"%s:%d:" % (topic_id.hex().encode(), self._written)).ljust(RECORD_BYTES, b"y")

    async def _read_from(self, topic_id: Uuid, position: int, missing: set[bytes]) -> None:
        """Reads all that it has read before, and further until it has found the missing values."""
        while missing or position < len(self._values):
            part = FetchRequest.FetchPartition(partition=0, fetch_offset=position, partition_max_bytes=20_000)
            topic = FetchRequest.FetchTopic(topic_id=topic_id, partitions=[part])
            request = FetchRequest(max_wait_ms=300, min_bytes=1, session_epoch=-1, topics=[topic])
            answer = cast(FetchResponse | None, await self._ask_its_leader(topic_id, request, FETCH))
            data = None if answer is None or not answer.responses else answer.responses[0].partitions[0]
            if data is not None and data.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
                raise Violation(f"destroyed: offset {position} of {PASSING} is out of range")
            records = b"" if data is None or data.error_code else self.intact(data.records)
            if not records:
                await self.pause(0.5)
            for batch in iter_batches(records, partial_tail=True):
                (record,) = batch.records()
                value = bytes(record.value or b"")
                self._take(topic_id, position, record.offset, value)
                missing.discard(value)
                position += 1

    def _take(self, topic_id: Uuid, position: int, offset: int, value: bytes) -> None:
        if offset != position:
            raise Violation(f"skipped: {self.name} reads offset {offset} of {PASSING} where {position} was due")
        if position == len(self._values):
            self._values.append(value)
        if value != self._values[position] or not value.startswith(topic_id.hex().encode()):
            raise Violation(f"{self.name} reads another record at offset {offset} of {PASSING}: {value[:40]!r}")

    async def _committed(self) -> int:
        topic = OffsetFetchRequest.OffsetFetchRequestTopic(name=PASSING, partition_indexes=[0])
        request = OffsetFetchRequest(group_id=RESUMING_GROUP, topics=[topic])
        while True:
            answer = await self._coordinator.ask(request, OffsetFetchResponse, OF_ONE_GROUP)
            if answer is not None and self._coordinator.is_good(answer.error_code):
                (found,) = answer.topics[0].partitions
                if self._coordinator.is_good(found.error_code):
                    return found.committed_offset
            await self.pause(0.5)

    async def _commit(self, offset: int) -> None:
        part = OffsetCommitRequest.OffsetCommitRequestPartition(partition_index=0, committed_offset=offset)
        topic = OffsetCommitRequest.OffsetCommitRequestTopic(name=PASSING, partitions=[part])
        request = OffsetCommitRequest(group_id=RESUMING_GROUP, topics=[topic])
        while True:
            answer = await self._coordinator.ask(request, OffsetCommitResponse, OF_ONE_GROUP)
            if answer is not None and self._coordinator.is_good(answer.topics[0].partitions[0].error_code):
                return
            await self.pause(0.5)

    async def _trim(self, topic_id: Uuid, offset: int) -> None:
        self.trimmed[topic_id] = offset
        part = DeleteRecordsRequest.DeleteRecordsPartition(partition_index=0, offset=offset)
        topic = DeleteRecordsRequest.DeleteRecordsTopic(name=PASSING, partitions=[part])
        request = DeleteRecordsRequest(topics=[topic], timeout_ms=2000)
        while True:
            answer = cast(DeleteRecordsResponse | None, await self._ask_its_leader(topic_id, request, DELETE_RECORDS))
            if answer is not None and not answer.topics[0].partitions[0].error_code:
                return
            await self.pause(0.5)
