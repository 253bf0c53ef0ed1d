"""Keeps `produce` from writing records that contradict those that a topic already has.

A key or value may lack the schema of the stored ones, or a key may go to another partition. If that is certain
(`admin/stored_records.py`), the result rule applies. If it is only likely, the user gets a warning.
"""

from __future__ import annotations

import argparse
from contextlib import suppress
from functools import cached_property, lru_cache, partial
from typing import TYPE_CHECKING, Final, NamedTuple

from admin.records import ProducerRecord
from admin.stored_records import (
    all_name_schemas,
    needs_schema,
    read_sample,
    records_with,
)
from client.client import Client
from client.errors import ClientError
from client.schemas.decoder import LenientDecoder
from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError, SerializationError, UnknownSchemaError
from client.schemas.wire import HEADERS, MAGIC, Source, names_schema, schema_header, schema_id_in
from commands.records.partitioner_check import PartitionerCheck
from commands.records.template import Field, Item
from commands.schemas.locator import NAME_IT, may_have_registry, named_url, registry_of
from commands.schemas.options import wants_encoding, wants_key_encoding, wants_value_encoding
from commands.terminal.rows import warn
from protocol.constants import EARLIEST
from protocol.records.record import Record

if TYPE_CHECKING:
    from client.schemas.serde import Serde

REGISTRY_TIMEOUT_S: Final = 10.0
"""The timeout of schema registry requests.

A node starts its built-in registry only when the first request arrives. The timeout leaves enough time for that start.
"""


class _Form(NamedTuple):
    """The way a key or value identifies its schema: by an id in its bytes, or by a record header."""

    schema_id: int | None
    """The schema id in the bytes, or None if a record header identifies the schema."""

    @classmethod
    def of(cls, record: Record | ProducerRecord, part: str) -> _Form:
        return cls(schema_id_in(getattr(record, part)) if schema_header(part, record.headers) is None else None)

    def options(self, source: Source) -> str:
        if self.schema_id is None:
            return f"{_subject_option(source)} -H {HEADERS[source.part]}="
        return f"{_prefix(source)}schema-id {self.schema_id}"


class RecordChecks:
    """Checks each topic once for each kind of mistake, at the first record that can have it."""

    def __init__(self, client: Client, options: argparse.Namespace, *, has_default_partitioner: bool) -> None:
        self._client = client
        self._options = options
        self._encodes_keys = wants_key_encoding(options)
        self._has_decoded_input = wants_encoding(options)
        self._checks_partitions = has_default_partitioner
        self._checks_keys = not (options.key_schema_id or _has_explicit_bytes(options, Item.KEY))
        self._checks_values = not (wants_value_encoding(options) or _has_explicit_bytes(options, Item.VALUE))
        self._checked_keys: set[str] = set()
        self._checked_values: set[str] = set()
        self._sample = lru_cache(2)(partial(read_sample, client))
        self._partitioner = PartitionerCheck(client, options.result_rule, self._sample)
        self._decoder = LenientDecoder(self._open_serde)
        self._outage: RegistryUnavailableError | None = None
        """The error from an earlier request that found the schema registry unavailable.

        Later lookups raise it again at once, so that only the first topic's check waits for the timeout.
        """

    def check(self, topic: str, partition_count: int, record: ProducerRecord) -> None:
        """Raises ClientError if the record must not be written."""
        if record.key is not None:
            if self._checks_keys and topic not in self._checked_keys:
                self._check_key(Source(topic, "key"), record)
            if self._checks_partitions and record.partition is None and topic not in self._partitioner.checked:
                self._partitioner.check(topic, partition_count, record.key, is_tombstone=record.value is None)
        value = record.value
        if self._checks_values and topic not in self._checked_values and value is not None:
            is_plain = value[:1] != MAGIC and schema_header("value", record.headers) is None
            if is_plain:
                self._checked_values.add(topic)
                self._check_plain(Source(topic, "value"), value, None)

    def _check_key(self, keys: Source, record: ProducerRecord) -> None:
        if self._encodes_keys:
            self._check_encoded_key(keys, record)
        elif (header := schema_header("key", record.headers)) is not None:
            if header and not self._has_decoded_input:
                return
            self._check_key_with_header(keys, record)
        elif schema_id_in(record.key) is not None:
            return
        else:
            self._check_plain(keys, record.key or b"", record.topic)
        self._checked_keys.add(keys.topic)

    def _check_plain(self, source: Source, data: bytes, origin: str | None) -> None:
        """Checks a key or value without a schema against the stored ones.

        If the record is a copy, `origin` is the topic that it came from.
        """
        sample, part = self._sample(source.topic), source.part
        if part == "value" and not all_name_schemas(sample, part):
            return  # Unlike its keys, a topic's values may well be of several kinds.
        stored = records_with(sample, part)
        typed = next((each for each in reversed(stored) if names_schema(getattr(each, part), each.headers, part)), None)
        form = None if typed is None else _Form.of(typed, part)
        try:
            latest_id = self._find_latest_id(source.subject) if typed or self._may_have_registry else None
        except ClientError as error:
            # Numbers look like data with an id.
            if form and not data.startswith(MAGIC):
                remedy = "" if named_url(self._options) else f", and {NAME_IT}"
                warn(_describe_plain(source, "seem to have", form.options(source) + remedy))
            elif not stored and named_url(self._options):
                warn(
                    f"keys are written as they are, and it is not known whether {source.topic} has a key schema. "
                    f"{error}"
                )
            return
        if typed and form and form.schema_id != (latest_id or 0) and self._find_error(source, typed) is None:
            options = form.options(source)
        elif latest_id is not None:
            options = _subject_option(source)
        else:
            if origin and origin != source.topic:
                original = Source(origin, part)
                with suppress(ClientError):
                    if self._may_have_registry and self._find_latest_id(original.subject) is not None:
                        warn(_describe_plain(original, "have", _subject_option(original)))
            return
        is_certain = needs_schema(sample, source, self._decoder)
        self._reject_or_warn(_describe_plain(source, "have", options), is_certain=is_certain)

    def _check_key_with_header(self, keys: Source, record: ProducerRecord) -> None:
        """Refuses a key that is not encoded with the schema that a header of its record names.

        This happens when the output of `consume --decode` is produced again: the key is now JSON, but the header
        remains.
        """
        error = self._find_error(keys, record)
        if error is not None and not isinstance(error, UnknownSchemaError):
            text = f"a header names the schema of a key, but {error}. To encode keys, add {_subject_option(keys)}"
            self._reject_or_warn(text, is_certain=bool(schema_header("key", record.headers)))

    def _check_encoded_key(self, keys: Source, record: ProducerRecord) -> None:
        stored = (each for _, each in (*self._sample(keys.topic, EARLIEST), *self._sample(keys.topic)))
        forms = {_Form.of(each, "key") for each in stored if each.value and names_schema(each.key, each.headers, "key")}
        if others := sorted(each.options(keys) for each in forms - {_Form.of(record, "key")}):
            options = " or ".join(others[:5])
            remedy = (
                f"To delete such a key, write its tombstone also with {options}"
                if record.value is None
                else f"If applications still write that form, delete the keys just written, and use {options} instead"
            )
            warn(f"some keys of {keys.topic} name their schema in other bytes, and so count as other keys. {remedy}")

    def _reject_or_warn(self, text: str, *, is_certain: bool) -> None:
        if is_certain:
            self._options.result_rule.reject(text)
        else:
            warn(text)

    def _find_error(self, source: Source, record: Record | ProducerRecord) -> SerializationError | None:
        found = self._decoder.decode(getattr(record, source.part), source, record.headers)
        return found if isinstance(found, SerializationError) else None

    @cached_property
    def _may_have_registry(self) -> bool:
        return may_have_registry(self._options, self._client)

    def _open_serde(self) -> Serde:
        from client.schemas.serde import Serde

        return Serde(registry_of(self._options, REGISTRY_TIMEOUT_S))

    def _find_latest_id(self, subject: str) -> int | None:
        """Returns the id of a subject's latest schema, or None if there is no such subject. Raises ClientError on
        failure.
        """
        if self._outage is not None:
            raise self._outage
        try:
            with self._decoder.serde.registry as registry:
                return registry.version(subject).id
        except RegistryUnavailableError as error:
            self._outage = error
            raise
        except RegistryRefusedError as error:
            if error.status != 404:
                raise
            return None


def _has_explicit_bytes(options: argparse.Namespace, item: Item) -> bool:
    """Whether the user's format gives the keys or values an encoding, as in `%v{hex}`."""
    parts = options.format if isinstance(options.format, tuple) else ()
    return any(isinstance(each, Field) and each.item is item and each.form for each in parts)


def _prefix(source: Source) -> str:
    return "--key-" if source.part == "key" else "--"


def _subject_option(source: Source) -> str:
    return f"{_prefix(source)}subject {source.subject}"


def _describe_plain(source: Source, verb: str, options: str) -> str:
    tombstones = ", and a tombstone deletes no key with a schema" if source.part == "key" else ""
    return (
        f"the {source.part}s of {source.topic} {verb} a schema, but this command writes plain {source.part}s. "
        f"Consumers cannot read those{tombstones}. To encode them, add {options}"
    )
