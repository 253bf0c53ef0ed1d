"""Prefills the *Produce* form with the topic's schemas and example values.

This keeps users from accidentally writing plain text to a topic that uses a schema.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final, NamedTuple

from admin.dead_letters.reading import log_ranges, read_records
from client.client import Client
from client.errors import RefusedError
from client.schemas.errors import RegistryRefusedError
from client.schemas.serde import Decoded, Serde
from client.schemas.wire import Source
from gateway.console.indenting import indent_json
from gateway.console.records.drafts import SCHEMA_ID, SUBJECT
from schemas import InvalidValueError, Schema, json_values
from schemas.examples import example_of

_PARTITIONS_READ: Final = 3
_RECORDS_READ: Final = 5


class TopicSchema(NamedTuple):
    """The schema of a topic's keys or values."""

    part: str
    schema: Schema
    subject: str | None
    """The schema's subject. None if the schema was taken from a record, because the topic has no subject."""
    schema_id: int | str
    message: str | None = None

    def fill(self) -> dict[str, str]:
        """Returns the values that prefill the *Produce* form with this schema, and with an example key or value."""
        try:
            example = json_values.dump(example_of(self.schema, self.message)).decode()
        except InvalidValueError:
            example = ""
        return {
            self.part: indent_json(example) or example,
            f"{self.part}-form": SUBJECT if self.subject else SCHEMA_ID,
            f"{self.part}-schema": self.subject or str(self.schema_id),
            f"{self.part}-message": self.message or "",
        }


def find_schemas(client: Client, serde: Serde, topic: str) -> list[TopicSchema]:
    """Returns the schemas of a topic's keys and values. Raises ClientError.

    The schemas are the latest versions of the subjects TOPIC-key and TOPIC-value. If such a subject does not exist, the
    schema of a recent record is used.
    """
    found, seen = [], _decode_late_records(client, serde, topic)
    for part in ("key", "value"):
        subject, decoded = Source(topic, part).subject, seen.get(part)
        try:
            version = serde.registry.version(subject)
            schema = serde.registry.schema(version.id, subject)
            message = decoded.message if decoded and decoded.schema_id == version.id else None
            found.append(TopicSchema(part, schema, subject, version.id, message))
        except RegistryRefusedError as error:
            if error.status != 404:
                raise
            if decoded:
                schema = serde.registry.schema(decoded.schema_id, subject)
                found.append(TopicSchema(part, schema, None, decoded.schema_id, decoded.message))
    return found


def _decode_late_records(client: Client, serde: Serde, topic: str) -> dict[str, Decoded]:
    seen = {}
    with suppress(RefusedError):  # A user may be allowed to write, but not to read.
        filled = [each for each in log_ranges(client, topic).items() if each[1]]
        for partition, offsets in filled[:_PARTITIONS_READ]:
            for record in read_records(client, partition, offsets[-_RECORDS_READ:]):
                for part, data in ("key", record.key), ("value", record.value):
                    if decoded := serde.decode(data, Source(topic, part), record.headers):
                        seen[part] = decoded
    return seen
