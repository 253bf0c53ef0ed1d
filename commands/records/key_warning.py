"""Warns when `produce` serializes a key differently from the keys that the topic already has.

Partitioners and compaction compare bytes. So one logical key counts as several keys if its serialization varies. The
serialization varies if the key is written both with and without a schema, or with different schema ids. To find out how
a topic's keys are serialized, this module asks the registry and samples a few stored keys.
"""

from __future__ import annotations

import argparse
import zlib
from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, Final, NamedTuple

from admin.records import ProducerRecord
from client.client import Client
from client.errors import ClientError
from client.offsets import leaders, offsets_at
from client.produce import partition_for_key
from client.range_reader import RangeReader
from client.reader import FetchConfig
from client.schemas.decoder import LenientDecoder
from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError, SerializationError, UnknownSchemaError
from client.schemas.wire import HEADERS, MAGIC, Source, names_schema, schema_header, schema_id_in
from client.topics import topic_names
from commands.records.topic_settings import is_allowed
from commands.schemas.locator import NAME_IT, named_url, registry_of
from commands.schemas.options import wants_encoding, wants_key_encoding
from commands.terminal.rows import warn
from protocol.acls import Operation
from protocol.constants import EARLIEST, LATEST
from protocol.internal_topics import SCHEMAS_TOPIC
from protocol.records.record import Record

if TYPE_CHECKING:
    from client.schemas.serde import Serde

REGISTRY_TIMEOUT_S: Final = 10.0
"""The timeout of schema registry requests.

A node starts its built-in registry only when the first request arrives. The timeout leaves enough time for that start.
"""
READ_TIMEOUT_S: Final = 3.0
PARTITIONS_READ: Final = 3
OFFSETS_READ: Final = 20


class _KeyForm(NamedTuple):
    """The way a serialized key identifies its schema: by an id in its bytes, or by a record header."""

    schema_id: int | None
    """The schema id in the key's bytes, or None if a record header identifies the schema."""

    @classmethod
    def of(cls, record: Record | ProducerRecord) -> _KeyForm:
        return cls(schema_id_in(record.key) if schema_header("key", record.headers) is None else None)

    def options(self, subject: str) -> str:
        if self.schema_id is None:
            return f"--key-subject {subject} -H {HEADERS['key']}="
        return f"--key-schema-id {self.schema_id}"


class KeyWarning:
    """Warns if a produced key is serialized differently from the keys already stored in its topic. Checks one key per
    topic, and never stops a write.
    """

    def __init__(self, client: Client, options: argparse.Namespace, partitioner: str) -> None:
        self._partitions_like_java = partitioner.startswith("murmur2")
        self._checked_partitions: set[str] = set()
        self._client = client
        self._options = options
        self._encodes_keys = wants_key_encoding(options)
        self._has_decoded_input = wants_encoding(options)
        self._decoder = LenientDecoder(self._open_serde)
        self._checked: set[str] = set()
        self._outage: RegistryUnavailableError | None = None
        """The error from an earlier request that found the schema registry unavailable.

        Later lookups raise it again at once, so that only the first topic's check waits for the timeout.
        """

    def check(self, topic: str, partition_count: int, record: ProducerRecord) -> None:
        self._check_form(topic, record)
        is_hashed = record.key and record.partition is None and partition_count > 1 and self._partitions_like_java
        if record.value is None and is_hashed and topic not in self._checked_partitions:
            self._checked_partitions.add(topic)
            self._check_partitioner(topic, partition_count)

    def _check_partitioner(self, topic: str, count: int) -> None:
        """Warns if the topic's keys seem partitioned by CRC32, librdkafka's default, rather than by Java's murmur2."""
        stored = {(number, each.key) for number, each in self._sample(topic, LATEST) if each.key and each.value}
        like_java = sum(partition_for_key(key, count) == number for number, key in stored)
        like_librdkafka = sum(zlib.crc32(key) % count == number for number, key in stored)
        if like_librdkafka > max(like_java, len(stored) * 3 // 4):
            warn(
                f"the keys of {topic} seem to be in the partitions that librdkafka chooses, and a tombstone in another "
                "partition deletes nothing. To choose the same, add -X partitioner=consistent_random"
            )

    def _check_form(self, topic: str, record: ProducerRecord) -> None:
        if record.key is None or topic in self._checked:
            return
        if self._encodes_keys:
            if self._options.key_schema_id is not None:
                return
            self._check_encoded_key(Source(topic, "key"), record)
        elif (header := schema_header("key", record.headers)) is not None:
            if header and not self._has_decoded_input:
                return
            self._check_key_with_header(Source(topic, "key"), record)
        elif schema_id_in(record.key) is not None:
            return
        else:
            self._check_plain_key(Source(topic, "key"), record.key, record.topic)
        self._checked.add(topic)

    def _check_plain_key(self, keys: Source, key: bytes, origin: str | None) -> None:
        """Warns if a key without a schema is written to a topic whose existing keys have a schema.

        If the record is a copy, `origin` is the topic that it came from.
        """
        stored = self._read_keyed_records(keys.topic, LATEST)
        typed = next((each for each in reversed(stored) if names_schema(each.key, each.headers, "key")), None)
        form = None if typed is None else _KeyForm.of(typed)
        try:
            latest_id = self._find_latest_id(keys.subject) if typed or self._may_have_registry else None
        except ClientError as error:
            # Numbers look like keys with an id.
            if form and not key.startswith(MAGIC):
                remedy = "" if named_url(self._options) else f", and {NAME_IT}"
                _warn_of_plain_key(keys, "seem to have", form.options(keys.subject) + remedy)
            elif not stored and named_url(self._options):
                warn(
                    f"keys are written as they are, and it is not known whether {keys.topic} has a key schema. {error}"
                )
            return
        if typed and form and form.schema_id != (latest_id or 0) and self._find_error(keys, typed) is None:
            _warn_of_plain_key(keys, "have", form.options(keys.subject))
        elif latest_id is not None:
            _warn_of_plain_key(keys, "have", f"--key-subject {keys.subject}")
        elif origin and origin != keys.topic:
            original = Source(origin, "key")
            with suppress(ClientError):
                if self._may_have_registry and self._find_latest_id(original.subject) is not None:
                    _warn_of_plain_key(original, "have", f"--key-subject {original.subject}")

    def _check_key_with_header(self, keys: Source, record: ProducerRecord) -> None:
        """Warns if a record header names a key schema, but the key is not encoded with that schema.

        This happens when the output of `consume --decode` is produced again: the key is now JSON, but the header
        remains.
        """
        error = self._find_error(keys, record)
        if error is not None and not isinstance(error, UnknownSchemaError):
            warn(f"a header names the schema of a key, but {error}. To encode keys, add --key-subject {keys.subject}")

    def _check_encoded_key(self, keys: Source, record: ProducerRecord) -> None:
        stored = (each for place in (EARLIEST, LATEST) for each in self._read_keyed_records(keys.topic, place))
        forms = {_KeyForm.of(each) for each in stored if each.value and names_schema(each.key, each.headers, "key")}
        if others := sorted(each.options(keys.subject) for each in forms - {_KeyForm.of(record)}):
            options = " or ".join(others[:5])
            remedy = (
                f"To delete such a key, write its tombstone also with {options}"
                if record.value is None
                else f"If applications still write that form, delete the keys just written, and use {options} instead"
            )
            warn(f"some keys of {keys.topic} name their schema in other bytes, and so count as other keys. {remedy}")

    def _find_error(self, keys: Source, record: Record | ProducerRecord) -> SerializationError | None:
        found = self._decoder.decode(record.key, keys, record.headers)
        return found if isinstance(found, SerializationError) else None

    @cached_property
    def _may_have_registry(self) -> bool:
        """Whether a schema registry seems to be in use: the user has named one, or the cluster has a `_schemas` topic.

        This check does not try to connect to the registry's default port. A node starts its built-in registry on the
        first connection, so the attempt itself would start that registry.
        """
        return named_url(self._options) is not None or SCHEMAS_TOPIC in topic_names(self._client)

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

    def _read_keyed_records(self, topic: str, place: int) -> list[Record]:
        return [record for _, record in self._sample(topic, place)]

    def _sample(self, topic: str, place: int) -> list[tuple[int, Record]]:
        """Reads a small sample of a topic's records, and returns those with a key as (partition, record) pairs.

        `place` is EARLIEST or LATEST, to read at the start or the end of the partitions. The list is empty if the user
        may not read the topic.
        """
        client = self._client
        found: list[tuple[int, Record]] = []
        with suppress(ClientError), client.timeout(READ_TIMEOUT_S):
            if not is_allowed(client, topic, Operation.READ):
                return []
            partitions = [each for each, leader in leaders(client, [topic]).items() if leader is not None]
            starts, ends = offsets_at(client, partitions, EARLIEST), offsets_at(client, partitions, LATEST)
            window = slice(OFFSETS_READ) if place == EARLIEST else slice(-OFFSETS_READ, None)
            filled = [each for each in partitions if starts[each] < ends[each]][:PARTITIONS_READ]
            config = FetchConfig(max_wait_ms=20, partition_bytes=16 << 10, prefetches=False)
            with RangeReader(client, config, READ_TIMEOUT_S) as reader:
                for part in reader.read_first_parts({each: range(starts[each], ends[each])[window] for each in filled}):
                    found += ((part.partition.partition, each) for each in part.records() if each.key is not None)
        return found


def _warn_of_plain_key(keys: Source, verb: str, options: str) -> None:
    warn(
        f"the keys of {keys.topic} {verb} a schema, but this command writes plain keys. Consumers cannot read those, "
        f"and a tombstone deletes no key with a schema. To encode them, add {options}"
    )
