"""Finds the records of a batch that a search wants. Keys and values with a schema are searched as their JSON."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from client.errors import ClientError
from gateway.console.records.decoding import Decoding, may_have_schemas
from gateway.console.records.matchers import Expression, Field, Matcher, text_matcher
from protocol.records.batch import CURRENT_MAGIC, RecordBatch
from protocol.records.record import Record

TEXT_MAX: Final = 1000
PARTS: Final = ("key", "value", "headers")
_MATCHERS: Final[dict[str, Callable[[str], Matcher]]] = {"regex": Expression, "field": Field}


class Search(NamedTuple):
    matcher: Matcher | None = None
    """None wants all records."""
    parts: tuple[str, ...] = PARTS
    decoding: Decoding | None = None

    def among(self, batch: RecordBatch, start: int, end: int) -> Iterable[Record]:
        """Returns the records that fit, from the offset `start` to below `end`."""
        if self.matcher is not None and not self._may_be_in(self.matcher, batch):
            return ()
        records: Iterable[Record] = (each for each in batch.records() if start <= each.offset < end)
        if self.decoding is not None:
            records = map(self.decoding.decoded, records)
        return records if self.matcher is None else self._fitting(self.matcher.matches, records)

    def _may_be_in(self, matcher: Matcher, batch: RecordBatch) -> bool:
        if batch.magic < CURRENT_MAGIC:
            return True
        payload = bytes(batch.payload())
        return matcher.may_be_in(payload) or (self.decoding is not None and may_have_schemas(payload, batch))

    def _fitting(self, matches: Callable[[bytes], bool], records: Iterable[Record]) -> Iterator[Record]:
        in_key, in_value, in_headers = (each in self.parts for each in PARTS)
        for each in records:
            if (
                (in_value and each.value is not None and matches(each.value))
                or (in_key and each.key is not None and matches(each.key))
                or (in_headers and each.headers and any(map(matches, _of_headers(each))))
            ):
                yield each


def _of_headers(record: Record) -> Iterator[bytes]:
    for name, value in record.headers:
        yield name.encode(errors="surrogateescape")
        if value is not None:
            yield value


def search_of(text: str, by: str = "", part: str = "") -> Search:
    """Returns the search that a visitor has written. `by` is regex, field, or else a text. Raises ClientError."""
    if not text:
        return Search()
    if len(text) > TEXT_MAX:
        raise ClientError(f"A search can have {TEXT_MAX} characters")
    return Search(_MATCHERS.get(by, text_matcher)(text), (part,) if part in PARTS else PARTS)
