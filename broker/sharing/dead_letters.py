"""Writes the records that a share group gives up into its dead letter topic (KIP-1191).

Each offset becomes one record, whose headers say where it came from and why. Key and value are copied if the group
asks for that. Records of partition P go to partition P modulo the topic's count, with acks=all, at least once.

While the topic's leader cannot take them, the records stay in flight and are tried again. If the topic is not allowed
or refuses them for good, they are archived without it, and the log says why. Counterpart: ShareGroupDLQStateManager,
ShareGroupDLQRecordFetcher.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from broker.environment.retry import RetryBackoff
from broker.sharing.context import SharingContext
from broker.sharing.dead_letter_topics import DeadLetterTopics, Destination, UnusableTopicError
from broker.sharing.runs import Run
from broker.sharing.share_partition import SharePartition
from protocol.errors import ApiError, DecodeError
from protocol.records.batch import HEADER_BYTES, iter_batches
from protocol.records.builder import RecordsBuilder
from protocol.records.record import Header, Record, encode_record
from raft.log_throttle import LogThrottle
from storage.log import Log

logger = logging.getLogger(__name__)

REJECTED: Final = "Offset rejected by client."
OVER_LIMIT: Final = "Offset delivery count exceeded the threshold."
RECORDS_AT_ONCE: Final = 100
READ_BYTES: Final = 1024 * 1024
LOG_INTERVAL_S: Final = 60.0


class DeadLetter(NamedTuple):
    offset: int
    delivery_count: int
    is_rejected: bool


class _Job(NamedTuple):
    runs: list[tuple[range, int, bool]]
    on_done: Callable[[], None]


class DeadLetterWriter:
    """Has one task for each share partition with work. The limit on locks bounds that work."""

    def __init__(self, context: SharingContext) -> None:
        self._context = context
        self._topics = DeadLetterTopics(context)
        self._jobs: dict[SharePartition, list[_Job]] = {}
        self._tasks: dict[SharePartition, asyncio.Task[None]] = {}
        self._log_throttle = LogThrottle(LOG_INTERVAL_S)

    def add(self, source: SharePartition, runs: Sequence[Run], on_done: Callable[[], None]) -> None:
        ranges = [(range(run.first_offset, run.last_offset + 1), run.delivery_count, run.is_rejected) for run in runs]
        self._jobs.setdefault(source, []).append(_Job(ranges, on_done))
        if source not in self._tasks:
            self._tasks[source] = asyncio.get_running_loop().create_task(self._run(source))

    def close(self) -> None:
        for task in self._tasks.values():
            task.cancel()
        self._topics.close()

    async def _run(self, source: SharePartition) -> None:
        try:
            while jobs := self._jobs.pop(source, None):
                runs = [run for job in jobs for run in job.runs]
                letters = (DeadLetter(at, count, is_rejected) for offsets, count, is_rejected in runs for at in offsets)
                await self._write(source, deque(letters))
                for job in jobs:
                    job.on_done()
        finally:
            del self._tasks[source]

    async def _write(self, source: SharePartition, letters: deque[DeadLetter]) -> None:
        what = f"the dead letter topic of share group {source.key.group_id!r}"
        retry, counters = RetryBackoff(logger, f"writing to {what}", first_s=0.1, longest_s=5.0), self._context.counters
        while letters and source.failure is None:
            try:
                count = await self._write_some(source, list(islice(letters, RECORDS_AT_ONCE)))
            except UnusableTopicError as error:
                counters.dead_letters_failed += len(letters)
                if self._log_throttle.is_due(what, self._context.clock.monotonic()):
                    logger.error(
                        "records of %s are archived without %s: %s", source.replica.topic_partition, what, error
                    )
                return
            except Exception as error:  # The records stay in flight, whatever has failed.
                await asyncio.sleep(retry.failed(error))
                continue
            retry.succeeded()
            counters.dead_letters += count
            for _ in range(count):
                letters.popleft()
            await asyncio.sleep(0)

    async def _write_some(self, source: SharePartition, letters: list[DeadLetter]) -> int:
        """Writes one batch, and returns how many of the letters it has."""
        settings, replica = source.group.settings, source.replica
        destination = await self._topics.destination(settings.dead_letter_topic, source.key.partition)
        originals: dict[int, Record | None] = {}
        if settings.copies_records:
            offsets, limit = [each.offset for each in letters], replica.settings.rules.max_decompressed_bytes
            originals = await source.read_in_thread(partial(_read, replica.log, offsets, limit))
            letters = letters[: len(originals)]
        builder = _batch(source, letters, originals, destination, self._context.clock.wall_ms())
        await self._topics.produce(destination, builder.build())
        return builder.records_count


def headers_of(group_id: str, topic: str, partition: int, letter: DeadLetter) -> list[Header]:
    values = {
        "topic": topic,
        "partition": partition,
        "offset": letter.offset,
        "group": group_id,
        "delivery.count": letter.delivery_count,
        "message": REJECTED if letter.is_rejected else OVER_LIMIT,
    }
    return [(f"__dlq.errors.{name}", str(value).encode("utf-8", "surrogateescape")) for name, value in values.items()]


def _batch(
    source: SharePartition,
    letters: Iterable[DeadLetter],
    originals: dict[int, Record | None],
    destination: Destination,
    now_ms: int,
) -> RecordsBuilder:
    """Packs as many letters as the topic takes in one batch. A record that is too large for it is not copied."""
    builder = RecordsBuilder()
    for letter in letters:
        headers = headers_of(source.key.group_id, *source.replica.topic_partition, letter)
        original = originals.get(letter.offset)
        key, value = (None, None) if original is None else (original.key, original.value)
        size = len(encode_record(builder.records_count, 0, key, value, headers))
        if builder.records_count and builder.size + size > destination.max_message_bytes:
            break
        if HEADER_BYTES + size > destination.max_message_bytes:
            key = value = None
        builder.append(now_ms, key, value, headers)
    return builder


def _read(source: Log, offsets: Sequence[int], max_decompressed_bytes: int) -> dict[int, Record | None]:
    """Returns the records at the first of the offsets, of about READ_BYTES. None is one that is gone or unreadable."""
    found: dict[int, Record | None] = {}
    batch: dict[int, Record] = {}
    covered, size = range(0), 0
    for offset in offsets:
        if offset not in covered:
            covered, batch = _batch_at(source, offset, max_decompressed_bytes)
        record = found[offset] = batch.get(offset)
        size += 0 if record is None else len(record.key or b"") + len(record.value or b"")
        if size >= READ_BYTES:
            break
    return found


def _batch_at(source: Log, offset: int, max_decompressed_bytes: int) -> tuple[range, dict[int, Record]]:
    """Returns the offsets from this one to the end of its batch, and the records that they have."""
    covered = range(offset, offset + 1)
    try:
        for batch in iter_batches(source.read(offset, 1, max_offset=source.log_end_offset).read()):
            covered = range(offset, batch.next_offset)
            if not batch.is_control:
                return covered, {record.offset: record for record in batch.records(max_decompressed_bytes)}
    except (ApiError, DecodeError):
        pass  # Retention has taken them, or they are damaged. The headers still say where they were.
    return covered, {}
