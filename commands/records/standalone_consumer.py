"""A consumer that reads partitions without a group.

librdkafka's consumer always looks up a group coordinator, which makes the cluster create `__consumer_offsets`.
`StandaloneConsumer` avoids that lookup. It has the part of librdkafka's consumer interface that `ReadLoop` uses, and
takes the same settings.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import deque
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from admin.columns import FetchedRecords, Records
from client.client import Client
from client.errors import ClientError, RefusedError
from client.reader import FetchConfig, Reader
from client.settings import Settings
from commands.connecting.librdkafka import library, warn
from common.escaping import escape
from protocol.constants import EARLIEST, LATEST
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.records.fetched import Fetched, batches_of

TIMES: Final = Settings(request_timeout_s=5, keeps_trying=True)
"""The client settings for reading without a group: retry forever, in short attempts so that Ctrl-C is noticed."""
INT_MAX: Final = 2**31 - 1
_RESETS: Final = {
    "latest": LATEST,
    "earliest": EARLIEST,
    "none": None,
    # The library's other names for them.
    **dict.fromkeys(("largest", "end"), LATEST),
    **dict.fromkeys(("smallest", "beginning"), EARLIEST),
    "error": None,
}


class ReadRefusedError(RefusedError):
    """The client is not authorized to read."""


class Failure(NamedTuple):
    """An error or an end-of-partition event, with the same methods as librdkafka's `Message`."""

    partition_of: TopicPartition
    offset_of: int
    error_of: Any

    def error(self) -> Any:
        return self.error_of

    def topic(self) -> str:
        return self.partition_of.topic

    def partition(self) -> int:
        return self.partition_of.partition

    def offset(self) -> int:
        return self.offset_of


class StandaloneConsumer:
    def __init__(self, client: Client, settings: Mapping[str, Any]) -> None:
        """Creates a consumer that reads through `client`. `settings` is a librdkafka consumer configuration."""
        self._reader = Reader(client, _fetch_config(settings), warn)
        self._checks_crc = settings.get("check.crcs") == "true"
        self._reset = _choice(settings, "auto.offset.reset", _RESETS)
        self._ends: dict[TopicPartition, Fetched] = {}
        """The latest result of each partition that has been read to its end."""
        self._fetched: deque[Fetched] = deque()
        self._found: Iterator[Records | Failure] = iter(())
        self._left: set[TopicPartition] = set()
        self._errors = library().KafkaError

    def incremental_assign(self, partitions: list[Any]) -> None:
        starts = {TopicPartition(each.topic, each.partition): each.offset for each in partitions}
        self._left -= starts.keys()
        self._ends = {each: end for each, end in self._ends.items() if each not in starts}
        self._reader.add(starts)

    def pause(self, partitions: list[Any]) -> None:
        """Stops reading the partitions."""
        for each in partitions:
            partition = TopicPartition(each.topic, each.partition)
            self._left.add(partition)
            self._reader.drop(partition)

    def store_offsets(self, offsets: list[Any]) -> None:
        """Does nothing, since there is no group."""

    def get_watermark_offsets(self, partition: Any, *, cached: bool) -> tuple[int, int]:
        """Returns -1 for the log start offset, and the high watermark if the partition has been read to its end."""
        end = self._ends.get(TopicPartition(partition.topic, partition.partition))
        return -1, -1 if end is None else end.high_watermark

    def poll(self, timeout_s: float) -> Records | Failure | None:
        """Returns the next records or the next error event, or None if nothing arrives in time.

        Raises ReadRefusedError if reading cannot continue.
        """
        if (found := self._next_found()) is not None:
            return found
        try:
            self._fetched.extend(self._reader.read(timeout_s))
        except ClientError as error:
            raise ReadRefusedError(ErrorCode.UNKNOWN_SERVER_ERROR, escape(str(error))) from None
        return self._next_found()

    def _next_found(self) -> Records | Failure | None:
        while (found := next(self._found, None)) is None and self._fetched:
            self._found = self._found_in(self._fetched.popleft())
        return found

    def partitions(self) -> list[TopicPartition]:
        """Returns all partitions of the cluster. Raises ClientError."""
        return self._reader.partitions()

    def close(self) -> None:
        self._reader.close()

    def _found_in(self, fetched: Fetched) -> Iterator[Records | Failure]:
        partition = fetched.partition
        if partition in self._left:
            return
        if fetched.error_code == ErrorCode.OFFSET_OUT_OF_RANGE and self._reset is not None:
            warn(
                f"{partition} has no offset {fetched.start} any more: reading continues according to auto.offset.reset"
            )
            self._reader.add({partition: self._reset})
        elif fetched.is_truncated:
            why = f"The log of {partition} was truncated to offset {fetched.start}, and has lost records that were read"
            if self._reset is None:
                self._reader.drop(partition)
                yield self._failure(fetched, self._errors._LOG_TRUNCATION, why)
            else:
                warn(f"{why}: it continues there")
        elif fetched.error_code:
            why = str(RefusedError(fetched.error_code, None, "read", topic=partition.topic))
            yield self._failure(fetched, fetched.error_code, why)
        elif fetched.is_at_end:
            previous, self._ends[partition] = self._ends.get(partition), fetched
            if previous is None or previous.start != fetched.start:
                yield self._failure(fetched, self._errors._PARTITION_EOF, "")
        else:
            self._ends.pop(partition, None)
            try:
                for batch in batches_of(fetched, checks_crc=self._checks_crc):
                    if partition in self._left:
                        return
                    records = FetchedRecords.of(partition, batch)
                    if batch.base_offset < fetched.start:
                        records = records.part(bisect_left(records.offsets(), fetched.start))
                    if records:
                        yield records
            except DecodeError as error:
                self._reader.drop(partition)
                self._left.add(partition)
                yield self._failure(fetched, self._errors._BAD_MSG, str(error))

    def _failure(self, fetched: Fetched, code: int, text: str) -> Failure:
        return Failure(fetched.partition, fetched.start, self._errors(code, text))


def _fetch_config(settings: Mapping[str, Any]) -> FetchConfig:
    def number(key: str, usual: int) -> int:
        text = str(settings.get(key, usual))
        if not text.isascii() or not text.isdigit() or int(text) > INT_MAX:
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
