"""Decodes keys and values that have a schema id into JSON. Others pass through after a check of their first byte."""

from __future__ import annotations

import argparse
import sys
from functools import cached_property
from typing import TYPE_CHECKING, Final

from admin.columns import Data, Records
from client.errors import ClientError
from client.escaping import escape
from client.schemas.wire import schema_id_in
from commands.records.printer import Print
from commands.schemas.locator import registry_of, with_remedy
from protocol.records.record import Header

if TYPE_CHECKING:
    from client.schemas.serde import Serde

TIMEOUT_S: Final = 5.0
WARNINGS_MAX: Final = 10


class RecordDecoder:
    def __init__(self, options: argparse.Namespace) -> None:
        """Raises ClientError if `--decode` is given and no registry is known."""
        self._options = options
        self._warned: set[str] = set()
        self._registry = registry_of(options, TIMEOUT_S) if options.decode else None

    def before(self, print_records: Print) -> Print:
        return lambda records: print_records(_DecodedRecords(records, self))

    def column(self, column: list[Data], topic: str, part: str) -> list[Data]:
        return [data if not data or data[0] else self._decode(data, topic, part) for data in column]

    def _decode(self, data: bytes, topic: str, part: str) -> bytes:
        if schema_id_in(data) is None or self._serde is None:
            return data
        decoded = self._serde.decode(data, (topic, part))
        if decoded is None and self._options.decode and not self._warned:
            self._warn(f"A {part} of {topic} names schema {schema_id_in(data)}, which is unknown or does not match it")
        return data if decoded is None else decoded.json

    @cached_property
    def _serde(self) -> Serde | None:
        from client.schemas.serde import Serde

        try:
            registry = self._registry or registry_of(self._options, TIMEOUT_S)
            return Serde(registry, lambda error: self._warn(with_remedy(error)))
        except ClientError as error:
            self._warn(str(error))
            return None

    def _warn(self, cause: str) -> None:
        if cause not in self._warned and len(self._warned) < WARNINGS_MAX:
            self._warned.add(cause)
            print(f"WARN Some records are not decoded. {escape(cause)}", file=sys.stderr, flush=True)


class _DecodedRecords(Records):
    def __init__(self, records: Records, decoding: RecordDecoder) -> None:
        super().__init__(records.partition, records.timestamp_type, range(len(records)))
        self._records = records
        self._decoding = decoding

    def offsets(self) -> list[int]:
        return self._records.offsets()

    def timestamps(self) -> list[int]:
        return self._records.timestamps()

    def keys(self) -> list[Data]:
        return self._decoding.column(self._records.keys(), self.partition.topic, "key")

    def values(self) -> list[Data]:
        return self._decoding.column(self._records.values(), self.partition.topic, "value")

    def headers(self) -> list[list[Header]]:
        return self._records.headers()
