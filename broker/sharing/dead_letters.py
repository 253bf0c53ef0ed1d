"""Writes to a share group's dead letter topic when the group archives records (KIP-1191).

Each archived record produces a *dead letter*: a record whose headers say where the original came from and why it was
archived. The original's key and value are copied if the group is configured for that. Dead letters from partition P go
to partition P modulo the dead letter topic's partition count. They are written at least once, with acks=all.

No dead letter is written if the log shows that the offset has no record, for example after compaction. A record that
retention has deleted does get a dead letter.

If a write fails:

- While the dead letter topic is unavailable, the records stay in flight and the write is retried.
- If the topic rejects a batch, its dead letters are written again one by one. If the topic rejects one of these, that
  record is archived without a dead letter.
- If the group may not use the topic, the records are archived without dead letters.

A metric counts the records that got no dead letter, and the broker logs the reason. Counterpart:
ShareGroupDLQStateManager.
"""

from __future__ import annotations

import asyncio
import logging
from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from broker.environment.retry import RetryBackoff
from broker.sharing.batch_search import BatchQuery, find_batches, readable_end
from broker.sharing.context import SharingContext
from broker.sharing.dead_letter_topics import DeadLetterTopics, Destination, RefusedBatchError, UnusableTopicError
from broker.sharing.original_records import READ_BYTES, OriginalRecords
from broker.sharing.runs import Run
from broker.sharing.share_partition import SharePartition
from common.log_throttle import LogThrottle
from config.dead_letters import HEADER_PREFIX, HEADERS_MISSING, VALUE_MISSING, original_headers
from protocol.errors import ApiError, StorageError
from protocol.records.batch import HEADER_BYTES
from protocol.records.builder import RecordsBuilder
from protocol.records.record import Header, Record, encode_record

logger = logging.getLogger(__name__)

REJECTED: Final = "Offset rejected by client."
OVER_LIMIT: Final = "Offset delivery count exceeded the threshold."
TOO_LARGE: Final = "The record is too large for the dead letter topic."
RECORDS_AT_ONCE: Final = 100
LOG_INTERVAL_S: Final = 60.0


class DeadLetter(NamedTuple):
    offset: int
    delivery_count: int
    is_rejected: bool


class _Job(NamedTuple):
    runs: list[tuple[range, int, bool]]
    on_done: Callable[[], None]


class DeadLetterWriter:
    """Writes records to dead letter topics. It runs one task for each share partition that has pending dead letters.
    The limit on record locks bounds the number of pending dead letters.
    """

    def __init__(self, context: SharingContext) -> None:
        self._context = context
        self._topics = DeadLetterTopics(context)
        self._originals = OriginalRecords()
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
        self._originals.clear()

    async def _run(self, source: SharePartition) -> None:
        try:
            while jobs := self._jobs.pop(source, None):
                runs = [run for job in jobs for run in job.runs]
                letters = [DeadLetter(at, count, is_rejected) for offsets, count, is_rejected in runs for at in offsets]
                gaps = await _find_gaps(source, sorted(each.offset for each in letters))
                await self._write(source, deque(each for each in letters if each.offset not in gaps))
                for job in jobs:
                    job.on_done()
        finally:
            del self._tasks[source]

    async def _write(self, source: SharePartition, letters: deque[DeadLetter]) -> None:
        name = f"writing to the dead letter topic of share group {source.key.group_id!r}"
        retry = RetryBackoff(logger, name, first_s=0.1, longest_s=5.0)
        suspects = 0  # So many of the first letters were in a batch that the topic has refused.
        while letters and source.failure is None:
            some = list(islice(letters, 1 if suspects else RECORDS_AT_ONCE))
            try:
                count = await self._write_some(source, some)
            except UnusableTopicError as error:
                if isinstance(error, RefusedBatchError) and len(some) > 1:
                    suspects = len(some)
                    continue
                count = 1 if isinstance(error, RefusedBatchError) else len(letters)
                self._report_failure(source, count, some[0].offset, error)
            except Exception as error:  # The records stay in flight after any other failure.
                await asyncio.sleep(retry.failed(error))
                continue
            retry.succeeded()
            suspects = max(0, suspects - count)
            for _ in range(count):
                letters.popleft()
            await asyncio.sleep(0)

    def _report_failure(self, source: SharePartition, count: int, offset: int, error: UnusableTopicError) -> None:
        self._context.counters.dead_letters_failed += count
        if self._log_throttle.is_due(f"{source.key} {error}", self._context.clock.monotonic()):
            logger.error(
                "share group %r archives records of %s without dead letters (%d from offset %d on): %s",
                *(source.key.group_id, source.replica.topic_partition, count, offset, error),
            )

    async def _write_some(self, source: SharePartition, letters: list[DeadLetter]) -> int:
        """Writes as many of the dead letters as fit into one batch, and returns how many were written."""
        settings, counters = source.group.settings, self._context.counters
        destination = await self._topics.destination(settings.dead_letter_topic, source.key.partition)
        originals: Sequence[Record | str | None] = [None] * len(letters)
        if settings.copies_records:
            originals = await self._originals.read(source, [each.offset for each in letters])
        builder, missing_count = _build_batch(
            source, zip(letters, originals, strict=False), destination, self._context.clock.wall_ms()
        )
        await self._topics.produce(destination, builder.build())
        counters.dead_letters += builder.records_count
        counters.dead_letters_without_value += missing_count
        return builder.records_count


async def _find_gaps(source: SharePartition, offsets: Sequence[int]) -> set[int]:
    """Returns which of the sorted offsets have no record, and so need no dead letter.

    A share group can archive an offset that has no record. That happens in two ways:

    - The record was delivered, and compaction removed it afterwards.
    - The offset had no record to begin with, but Apache Kafka or an older Barnabas release counted it as delivered.
      Those brokers do not skip offsets without a record.

    If the log cannot be read at an offset, the offset is assumed to have a record.
    """
    log, is_read_committed = source.replica.log, source.group.settings.is_read_committed
    gaps: set[int] = set()
    index = bisect_left(offsets, log.local_start_offset)
    while index < len(offsets) and source.failure is None:
        search = BatchQuery(offsets[index], offsets[-1], READ_BYTES, is_read_committed)
        find = partial(find_batches, log, search, readable_end(log, is_read_committed), source.dead_letter_gap_finder)
        try:
            found = await source.read_in_thread(partial(find, True))
        except ApiError, StorageError, OSError:
            index += 1
            continue
        for gap in (range(search.first_offset, found.first_offset), *found.gaps):
            gaps.update(offsets[bisect_left(offsets, gap.start) : bisect_left(offsets, gap.stop)])
        last_offset = found.batches[-1].last_offset if found.batches else found.first_offset - 1
        index = max(index + 1, bisect_right(offsets, last_offset))
    return gaps


def headers_of(group_id: str, topic: str, partition: int, letter: DeadLetter) -> list[Header]:
    values = {
        "topic": topic,
        "partition": partition,
        "offset": letter.offset,
        "group": group_id,
        "delivery.count": letter.delivery_count,
        "message": REJECTED if letter.is_rejected else OVER_LIMIT,
    }
    return [(HEADER_PREFIX + name, str(value).encode("utf-8", "surrogateescape")) for name, value in values.items()]


class _Content(NamedTuple):
    key: bytes | None
    value: bytes | None
    headers: list[Header]


def _fit_letter(original: Record | str | None, own_headers: list[Header], size_max: int) -> _Content:
    """Returns a dead letter with as much of the original as fits into a batch. Its last headers say what is missing."""
    if original is None:
        return _Content(None, None, own_headers)
    if isinstance(original, str):
        return _Content(None, None, [*own_headers, (VALUE_MISSING, original.encode())])
    copied = original_headers(original.headers)
    all_headers = [*copied, *own_headers]
    few_headers = [*own_headers, (HEADERS_MISSING, b"The headers are too large to copy.")] if copied else own_headers
    no_value = VALUE_MISSING, TOO_LARGE.encode()
    for content in (
        _Content(original.key, original.value, all_headers),
        _Content(original.key, original.value, few_headers),
        _Content(original.key, None, [*all_headers, no_value]),
        _Content(original.key, None, [*few_headers, no_value]),
    ):
        if HEADER_BYTES + len(encode_record(0, 0, *content)) <= size_max:
            return content
    return _Content(None, None, [*few_headers, no_value])


def _build_batch(
    source: SharePartition,
    letters: Iterable[tuple[DeadLetter, Record | str | None]],
    destination: Destination,
    now_ms: int,
) -> tuple[RecordsBuilder, int]:
    """Packs as many dead letters as fit into one batch. Returns the batch's builder, and how many of the packed dead
    letters have the `VALUE_MISSING` header. That header says that the original record was unavailable, or too large to
    copy.

    In `letters`, each dead letter is paired with one of these:

    - The original record.
    - A string that says why the original is missing.
    - None, if the group does not copy records.
    """
    builder, missing_count, size_max = RecordsBuilder(), 0, destination.max_message_bytes
    for letter, original in letters:
        own_headers = headers_of(source.key.group_id, *source.replica.topic_partition, letter)
        key, value, headers = _fit_letter(original, own_headers, size_max)
        if (
            builder.records_count
            and builder.size + len(encode_record(builder.records_count, 0, key, value, headers)) > size_max
        ):
            break
        builder.append(now_ms, key, value, headers)
        missing_count += headers[-1][0] == VALUE_MISSING
    return builder, missing_count
