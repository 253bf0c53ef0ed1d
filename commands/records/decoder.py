"""Decodes keys, values and headers by their schemas, or in the formats that the user chose."""

from __future__ import annotations

import argparse
from collections import Counter
from functools import cached_property, lru_cache, partial
from itertools import repeat
from typing import TYPE_CHECKING, Final

import msgspec

from admin import formats
from admin.columns import Data, Records
from admin.stored_records import is_own_schema
from client.errors import ClientError
from client.schemas.decoder import SCHEMAS_MAX, DecodedJson, LenientDecoder
from client.schemas.errors import SchemaLookupError, SerializationError, UnknownSchemaError
from client.schemas.wire import Source, schema_header, schema_id_in
from commands.arguments import client_of
from commands.records.options import CSV
from commands.records.printer import Print
from commands.schemas.locator import NAME_IT, has_registry, named_url, registry_of, with_remedy
from commands.terminal.rows import warn
from common.quantities import pluralize
from protocol.records.record import Header

if TYPE_CHECKING:
    from client.schemas.serde import Decoded, Serde

TIMEOUT_S: Final = 5.0
WARNINGS_MAX: Final = 10
_WITHOUT_DIGITS: Final = str.maketrans("", "", "0123456789")
"""A translation table that removes digits.

With it, errors that differ only in their numbers get a single warning.
"""


class RecordDecoder:
    """Decodes consumed keys, values and headers for printing. Undecodable data stays as it is, with a warning.

    The result rule applies where it is certain that the data should have been decoded. Numbers can look like data with
    a schema id, so a schema id alone is only a suspicion.
    """

    def __init__(self, options: argparse.Namespace, *, uses_schemas: bool, is_copy: bool, quotes_text: bool) -> None:
        """Creates a decoder that follows the command-line `options`. Raises ClientError if `--decode` is given and no
        registry is known.

        Set `is_copy` if the user might feed the output to the `produce` command. A decoded Protobuf value then includes
        the name of its message type, because `produce` needs that name to encode the value again.

        With `quotes_text`, a key or value that decodes to plain text is returned as a quoted JSON string.
        """
        self._options = options
        self._uses_schemas = uses_schemas
        self._is_copy = is_copy
        self._quotes_text = quotes_text
        self._decoder = LenientDecoder(self._open_serde)
        self._warned: set[str] = set()
        self._registry_problem = ""
        self._are_all_unknown: dict[str, bool] = {}
        """For each topic that had values, whether each of them named a schema that the registry lacks."""
        self._parts_with_format = {
            *(part for part in ("key", "value") if getattr(options, f"{part}_format")),
            *(f"header {name}" for name, _ in options.header_format if name is not None),
        }
        """The parts whose format the user has named. A format for all headers applies only to those that it fits."""
        self._undecoded: Counter[Source] = Counter()
        """How many keys, values and headers are certain not to be in the form that the user asked for."""
        self._is_own_schema = lru_cache(SCHEMAS_MAX)(partial(is_own_schema, self._decoder))
        self._registry = registry_of(options, TIMEOUT_S) if options.decode else None

    def before(self, print_records: Print) -> Print:
        return lambda records: print_records(_DecodedRecords(records, self))

    def describe_problems(self, is_whole_read: bool) -> list[str]:
        """Returns the known problems of the output, for the result rule. Call it after reading.

        A single unknown id proves nothing, because its schema may have been deleted.
        """
        topics = [topic for topic, is_unknown in self._are_all_unknown.items() if is_unknown]
        if topics and self._options.decode and named_url(self._options):
            return [
                f"The registry knows none of the schemas that the values of {topics[0]} name. If it is the wrong one, "
                f"{NAME_IT}. If the values have no schema, use --value-format, or leave out --decode"
            ]
        if not is_whole_read:
            return []
        return [
            f"The output has {pluralize(count, source.part)} of {source.topic} that could not be decoded"
            for source, count in self._undecoded.items()
        ]

    def column(self, records: Records, part: str) -> list[Data]:
        column, source = records.keys() if part == "key" else records.values(), Source(records.partition.topic, part)
        name = getattr(self._options, f"{part}_format") or (self._uses_schemas and formats.default_for(source.topic))
        if name:
            keys = records.keys() if part == "value" else [None] * len(column)
            return [
                self._format(name, data, key, records, at, part)
                for at, (data, key) in enumerate(zip(column, keys, strict=True))
            ]
        if not self._uses_schemas:
            return column
        decoded = list(map(self._decoder.decode, column, repeat(source), records.headers()))
        if part == "value" and self._are_all_unknown.get(source.topic, True) and column.count(None) < len(column):
            unknown = sum(isinstance(each, UnknownSchemaError) for each in decoded)
            self._are_all_unknown[source.topic] = unknown + column.count(None) == len(column)
        if not any(decoded):
            return column
        return [
            data if found is None else self._json_of(found, source, records, at) or data
            for at, (data, found) in enumerate(zip(column, decoded, strict=True))
        ]

    def headers(self, records: Records) -> list[list[Header]]:
        chosen = dict(self._options.header_format)
        if not chosen:
            return records.headers()
        return [
            [
                (name, self._format(chosen.get(name, chosen.get(None)), data, None, records, at, f"header {name}"))
                for name, data in headers
            ]
            for at, headers in enumerate(records.headers())
        ]

    def _format(self, name: str | None, data: Data, key: Data, records: Records, at: int, part: str) -> Data:
        if name is None or data is None:
            return data
        try:
            value = formats.decode(name, data, key=key)
        except formats.FormatError as error:
            self._warn_about(records, at, part, f"is not {name}: {error}")
            if part in self._parts_with_format:
                self._undecoded[Source(records.partition.topic, part.partition(" ")[0])] += 1
            return data
        is_bare = isinstance(value, str) and not (self._quotes_text and part in ("key", "value"))
        return value.encode() if is_bare else msgspec.json.encode(value)

    def _json_of(self, decoded: Decoded | SerializationError, source: Source, records: Records, at: int) -> Data:
        if isinstance(decoded, SchemaLookupError) and self._needs_registry:
            self._options.result_rule.reject(
                f"The {source.part} at offset {records.offsets()[at]} of {records.partition} cannot be decoded. "
                f"{self._registry_problem or decoded}".removesuffix(".")
            )
        if isinstance(decoded, SerializationError):
            # Without `--decode`, a number that looks like an unknown id is no news.
            if self._options.decode or not isinstance(decoded, UnknownSchemaError):
                self._warn_about(records, at, source.part, f"names a schema, but {decoded}")
                if self._must_decode and self._is_damaged(decoded, source, records, at):
                    self._undecoded[source] += 1
            return None
        if self._options.format != CSV:
            return decoded.json_with_message if self._is_copy else decoded.json
        return DecodedJson.of(decoded, source, self._decoder)

    def _is_damaged(self, error: SerializationError, source: Source, records: Records, at: int) -> bool:
        """Whether data that cannot be decoded is certain to have a schema: a header or the topic's subject says so."""
        if isinstance(error, SchemaLookupError):
            return False
        one = records.part(at, at + 1)
        if schema_header(source.part, one.headers()[0]):
            return True
        [data] = one.keys() if source.part == "key" else one.values()
        schema_id = schema_id_in(data)
        if schema_id is None or isinstance(error, UnknownSchemaError):
            return False
        return self._is_own_schema(schema_id, source)

    @property
    def _must_decode(self) -> bool:
        """Whether decoded data is the command's result. A table is for people, who see what is not decoded."""
        return bool(self._options.decode or (self._options.format == CSV and self._options.until is not None))

    @cached_property
    def _needs_registry(self) -> bool:
        """Whether a failed lookup is an error. Without a registry, binary data only happens to look like schema ids."""
        if not self._must_decode or self._options.result_rule.is_accepted:
            return False
        with client_of(self._options) as client:
            return has_registry(self._options, client)

    def _open_serde(self) -> Serde:
        from client.schemas.serde import Serde

        try:
            registry = self._registry or registry_of(self._options, TIMEOUT_S)
            return Serde(registry, self._warn_about_registry)
        except ClientError as error:
            self._warn(str(error), str(error))
            raise

    def _warn_about_registry(self, error: ClientError) -> None:
        self._registry_problem = with_remedy(error)
        if not self._needs_registry:  # Otherwise, the error names the problem.
            self._warn(f"names a schema, but {error}".translate(_WITHOUT_DIGITS), self._registry_problem)

    def _warn_about(self, records: Records, at: int, part: str, predicate: str) -> None:
        if (kind := predicate.translate(_WITHOUT_DIGITS)) not in self._warned and len(self._warned) <= WARNINGS_MAX:
            self._warn(kind, f"The {part} at offset {records.offsets()[at]} of {records.partition} {predicate}")

    def _warn(self, kind: str, cause: str) -> None:
        """Warns that some records are not decoded, and gives `cause` as the reason. Warns only once for each `kind`."""
        if kind not in self._warned and len(self._warned) <= WARNINGS_MAX:
            self._warned.add(kind)
            text = cause if len(self._warned) <= WARNINGS_MAX else "Further causes are not shown."
            warn(f"Some records are not decoded. {text}")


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
        return self._decoding.column(self._records, "key")

    def values(self) -> list[Data]:
        return self._decoding.column(self._records, "value")

    def headers(self) -> list[list[Header]]:
        return self._decoding.headers(self._records)
