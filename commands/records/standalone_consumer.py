"""A consumer that reads partitions without a group.

librdkafka's consumer always looks up a group coordinator, which makes the cluster create `__consumer_offsets`.
`StandaloneConsumer` avoids that lookup, and does not need the library. It takes the same settings.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Iterator, Mapping, Set
from contextlib import suppress
from typing import Any, Final

from admin.columns import FetchedRecords, Records
from client.client import Client
from client.errors import ClientError, RefusedError
from client.reader import FetchConfig, Reader
from client.settings import Settings
from commands.connecting.librdkafka import warn_of_error
from commands.records.record_source import EndOfPartition, FailureKind, Polled, ReadFailure, ReadRefusedError
from commands.records.selection import Selection
from common.escaping import escape
from common.quantities import INT_MAX, is_whole_number
from protocol.constants import EARLIEST, LATEST
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.records.fetched import Fetched, batches_of

TIMES: Final = Settings(request_timeout_s=5, keeps_trying=True)
"""The client settings for reading without a group: retry forever, in short attempts so that Ctrl-C is noticed."""
_RESETS: Final = {
    "latest": LATEST,
    "earliest": EARLIEST,
    "none": None,
    # The library's other names for them.
    **dict.fromkeys(("largest", "end"), LATEST),
    **dict.fromkeys(("smallest", "beginning"), EARLIEST),
    "error": None,
}
_FAILURES: Final[Mapping[int, FailureKind]] = {
    ErrorCode.TOPIC_AUTHORIZATION_FAILED: FailureKind.DENIED,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: FailureKind.MISSING,
}


class StandaloneConsumer:
    def __init__(
        self,
        client: Client,
        settings: Mapping[str, Any],
        starts: Mapping[TopicPartition, int],
        selection: Selection | None = None,
    ) -> None:
        """Creates a consumer that reads through `client` from the offsets in `starts`, and closes it at the end.

        `settings` is a librdkafka consumer configuration. `selection` says which new partitions to discover.
        """
        self._client = client
        self._reader = Reader(client, _fetch_config(settings), warn_of_error)
        self._checks_crc = settings.get("check.crcs") == "true"
        self._reset = _choice(settings, "auto.offset.reset", _RESETS)
        self._selection = selection
        self._ends: dict[TopicPartition, EndOfPartition] = {}
        self._fetched: deque[Fetched] = deque()
        self._found: Iterator[Polled] = iter(())
        self._assigned = set(starts)
        self._paused: set[TopicPartition] = set()
        self._reader.add(starts)

    def poll(self, timeout_s: float) -> Polled | None:
        if (found := self._next_found()) is not None:
            return found
        try:
            self._fetched.extend(self._reader.read(timeout_s))
        except ClientError as error:
            raise ReadRefusedError(ErrorCode.UNKNOWN_SERVER_ERROR, escape(str(error))) from None
        return self._next_found()

    def store_offsets(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Does nothing, since there is no group."""

    def close(self) -> None:
        self._reader.close()
        self._client.close()

    def assignment(self) -> Set[TopicPartition]:
        return self._assigned

    def ends(self) -> Mapping[TopicPartition, EndOfPartition]:
        return self._ends

    def pause(self, partition: TopicPartition) -> None:
        self._paused.add(partition)
        self._ends.pop(partition, None)
        self._reader.drop(partition)

    def discover_partitions(self) -> None:
        if self._selection is None:
            return
        with suppress(ClientError):
            everything = self._reader.partitions()
            names = {*self._selection.topics({each.topic for each in everything})}
            there = [each for each in everything if each.topic in names]
            new = [each for each in self._selection.partitions(there) if each not in self._assigned]
            self._assigned.update(new)
            self._paused.difference_update(new)
            self._reader.add(dict.fromkeys(new, EARLIEST))

    def _next_found(self) -> Polled | None:
        while (found := next(self._found, None)) is None and self._fetched:
            self._found = self._found_in(self._fetched.popleft())
        return found

    def _found_in(self, fetched: Fetched) -> Iterator[Polled]:
        partition = fetched.partition
        if partition in self._paused:
            return
        previous_end = self._ends.pop(partition, None)
        if fetched.error_code or fetched.is_truncated:
            yield self._handle_failure(fetched)
        elif fetched.is_at_end:
            self._ends[partition] = EndOfPartition(partition, fetched.start, fetched.high_watermark)
            if previous_end is None or previous_end.offset != fetched.start:
                yield self._ends[partition]
        else:
            try:
                yield from self._records_in(fetched)
            except DecodeError as error:
                self.pause(partition)
                yield ReadFailure(partition, FailureKind.CORRUPT, str(error))

    def _records_in(self, fetched: Fetched) -> Iterator[Records]:
        for batch in batches_of(fetched, checks_crc=self._checks_crc):
            if fetched.partition in self._paused:
                return
            records = FetchedRecords.of(fetched.partition, batch)
            if batch.base_offset < fetched.start:
                records = records.part(bisect_left(records.offsets(), fetched.start))
            if records:
                yield records

    def _handle_failure(self, fetched: Fetched) -> ReadFailure:
        partition = fetched.partition
        if fetched.is_truncated:
            why = f"The log of {partition} was truncated to offset {fetched.start}, and has lost records that were read"
            if self._reset is None:
                self.pause(partition)
                return ReadFailure(partition, FailureKind.STOPPED, why)
            return ReadFailure(partition, FailureKind.SKIPPED, f"{why}: it continues there")
        if fetched.error_code == ErrorCode.OFFSET_OUT_OF_RANGE and self._reset is not None:
            self._reader.add({partition: self._reset})
            why = f"{partition} has no offset {fetched.start} any more"
            return ReadFailure(
                partition, FailureKind.SKIPPED, f"{why}: reading continues according to auto.offset.reset"
            )
        kind = _FAILURES.get(fetched.error_code, FailureKind.STOPPED)
        if kind is FailureKind.MISSING:
            self._assigned.discard(partition)  # If it is recreated, it is discovered as a new partition.
        return ReadFailure(partition, kind, str(RefusedError(fetched.error_code, None, "read", topic=partition.topic)))


def _fetch_config(settings: Mapping[str, Any]) -> FetchConfig:
    def number(key: str, usual: int) -> int:
        text = str(settings.get(key, usual))
        if not is_whole_number(text, INT_MAX):
            raise ClientError(f"{key}={escape(text)} must be a number from 0 to {INT_MAX}")
        return int(text)

    usual = FetchConfig()
    return FetchConfig(
        number("fetch.wait.max.ms", usual.max_wait_ms),
        number("fetch.min.bytes", usual.min_bytes),
        number("fetch.max.bytes", usual.max_bytes),
        number("max.partition.fetch.bytes", usual.partition_bytes),
        _choice(settings, "isolation.level", {"read_committed": True, "read_uncommitted": False}),
        settings.get("client.rack", usual.rack),
        settings.get("allow.auto.create.topics") == "true",
    )


def _choice[T](settings: Mapping[str, Any], key: str, choices: Mapping[str, T]) -> T:
    """Looks up the value of the setting `key` in `choices`, and returns the result.

    If the setting is absent, the first choice applies. Raises ClientError if the value is not among the choices.
    """
    text = settings.get(key, next(iter(choices)))
    if text not in choices:
        raise ClientError(f"{key}={escape(text)} must be one of {', '.join(choices)}")
    return choices[text]
