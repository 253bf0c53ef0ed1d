"""Finds the records of a batch that match a search. Records are searched in the decoded form that the console shows.

Nearly all batches have no match. So two cheap checks first try to rule out a whole batch, before its records are
searched one by one. The first check searches the batch's undecoded bytes. The second searches all of the batch's keys
together, and likewise its values and its headers.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from operator import itemgetter
from typing import Final, NamedTuple

from client.errors import ClientError
from client.schemas.wire import HEADERS, MAGIC
from gateway.console.records.conditions import parse_conditions
from gateway.console.records.formatting import RecordFormatter
from gateway.console.records.matchers import Matcher, UnescapingMatcher, expression_matcher, text_matcher
from protocol.records.batch import CURRENT_MAGIC, RecordBatch
from protocol.records.record import Header, RawRecord, Record
from protocol.records.walk import decode_records

TEXT_MAX: Final = 1000
NO_END: Final = 1 << 63
"""The end of `Search.times` if the search has only a start time."""
PARTS: Final = ("value", "key", "headers")
_MATCHERS: Final[dict[str, Callable[[str], Matcher]]] = {"regex": expression_matcher, "field": parse_conditions}
_HEADER_SUFFIX: Final = HEADERS["key"].removeprefix("__key").encode()
"""The suffix shared by the names of two record headers: one carries the key's schema id, and the other the value's."""
_COLUMNS: Final = {"key": itemgetter(2), "value": itemgetter(3), "headers": itemgetter(4)}


class Search(NamedTuple):
    matcher: Matcher | None = None
    """The matcher that records must satisfy. None matches all records."""
    parts: tuple[str, ...] = PARTS
    formatter: RecordFormatter | None = None
    """The formatter that decodes records before they are searched. None leaves them as stored."""
    times: range | None = None
    """The range of timestamps that a record must be in to match. None means no restriction."""

    @property
    def until_ms(self) -> int | None:
        return None if self.times is None or self.times.stop == NO_END else self.times.stop

    def ends_before(self, batch: RecordBatch) -> bool:
        """Whether neither this batch nor a later one can match. Only the broker's own timestamps are in order."""
        is_log_append_time = bool(batch.timestamp_type)
        return is_log_append_time and self.until_ms is not None and batch.max_timestamp >= self.until_ms

    def among(self, batch: RecordBatch, start: int, end: int) -> Iterable[Record]:
        """Returns the matching records of `batch` whose offsets are at least `start` and less than `end`."""
        matcher, times = self.matcher, self.times
        if times is not None and batch.max_timestamp < times.start:
            return ()
        if matcher is not None and batch.magic == CURRENT_MAGIC and not self._may_be_in(matcher, batch):
            return ()
        records: Iterable[Record] = (each for each in batch.records() if start <= each.offset < end)
        if times is not None:
            records = (each for each in records if each.timestamp in times)
        if self.formatter is not None:
            records = map(self.formatter.format, records)
        if matcher is None:
            return records
        return (each for each in records if self._has_match(matcher, [(0, 0, each.key, each.value, each.headers)]))

    def _may_be_in(self, matcher: Matcher, batch: RecordBatch) -> bool:
        if self.formatter is not None and any(self.formatter.formats):
            return True
        payload = bytes(batch.payload())
        is_possible = matcher.may_be_in(payload)
        if not is_possible and self.formatter is None:
            return False
        records = decode_records(payload, max(batch.records_count, 0))
        if self.formatter is not None and _may_have_schemas(payload, records):
            return True
        return is_possible and self._has_match(matcher, records)

    def _has_match(self, matcher: Matcher, records: Sequence[RawRecord]) -> bool:
        for part in self.parts:
            column = list(map(_COLUMNS[part], records))
            if part == "headers":
                column = list(_of_headers(chain.from_iterable(column)))
            values = [each for each in column if each is not None]
            if len(records) > 1 and isinstance(matcher, UnescapingMatcher) and not matcher.may_be_among(values):
                continue
            if any(map(matcher.matches, values)):
                return True
        return False


def _may_have_schemas(payload: bytes, records: Sequence[RawRecord]) -> bool:
    """Whether any record in a batch may carry a schema id.

    A schema id is stored in a record header, or at the start of a key or value. In a key or value, the id follows a
    zero byte (Confluent's magic byte). Byte strings that begin with zero sort before all others. So if any key or value
    has the magic byte, the smallest one has it too. It is therefore enough to check the smallest key and the smallest
    value.
    """
    smallest = (min(filter(None, map(_COLUMNS[part], records)), default=b"") for part in ("value", "key"))
    return any(each.startswith(MAGIC) for each in smallest) or _HEADER_SUFFIX in payload


def _of_headers(headers: Iterable[Header]) -> Iterator[bytes | None]:
    for name, value in headers:
        yield name.encode(errors="surrogateescape")
        yield value


def search_of(text: str, by: str = "", part: str = "") -> Search:
    """Parses a user's search text. Raises ClientError.

    `by` selects the kind of search: "regex", "field" for JSON fields, or anything else for plain text.
    """
    if not text:
        return Search()
    if len(text) > TEXT_MAX:
        raise ClientError(f"A search can have at most {TEXT_MAX} characters")
    return Search(_MATCHERS.get(by, text_matcher)(text), (part,) if part in PARTS else PARTS)
