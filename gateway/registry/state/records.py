"""The records of `_schemas`, as Confluent's registry and Karapace read and write them.

- The fields of a key are written in Confluent's order, because compaction compares the bytes of keys.
- Barnabas adds no record types of its own, because Confluent's registry stops reading at an unknown `keytype`.
- An empty value counts as a tombstone, because Karapace writes tombstones that way.
"""

from __future__ import annotations

from hashlib import md5
from typing import Any, Final, NamedTuple

import msgspec

from gateway.registry.state.contracts import Json, Metadata, RuleSet

AVRO: Final = "AVRO"
SCHEMA: Final = "SCHEMA"
CONFIG: Final = "CONFIG"
MODE: Final = "MODE"
DELETE_SUBJECT: Final = "DELETE_SUBJECT"
CLEAR_SUBJECT: Final = "CLEAR_SUBJECT"
CONTEXT: Final = "CONTEXT"
ASSOC: Final = "ASSOC"
NOOP: Final = "NOOP"
TENANT: Final = "default"
NUMBER_MAX: Final = 2**31 - 1
"""The highest possible schema id or version number."""


class Key(Json, kw_only=True):
    keytype: str
    tenant: str | None = None
    context: str | None = None
    resource_name: str | None = None
    resource_namespace: str | None = None
    resource_type: str | None = None
    association_type: str | None = None
    subject: str | None = None
    version: int | None = None
    magic: int | None = None


class Reference(msgspec.Struct, frozen=True):
    name: str
    subject: str
    version: int


class Version(Json, kw_only=True):
    """One version of a subject's schema. The object is never modified after it is added to the registry's state."""

    subject: str
    version: int
    id: int
    md5: str | None = None
    """A digest that Confluent's registry writes when the metadata is encrypted."""
    schema_type: str | None = None
    """The schema's type, such as PROTOBUF or JSON. None means Avro."""
    references: tuple[Reference, ...] | None = None
    metadata: Metadata | None = None
    rule_set: RuleSet | None = None
    schema: str
    deleted: bool | None = None

    def __post_init__(self) -> None:
        self.schema_type = None if self.schema_type in (AVRO, "") else self.schema_type
        self.references = self.references or None
        self.deleted = bool(self.deleted)

    @property
    def language(self) -> str:
        return self.schema_type or AVRO

    @property
    def content(self) -> tuple[object, ...]:
        """The fields that determine a schema's id. Versions in which these fields are equal share one id."""
        return self.schema_type, self.schema, self.references, self.metadata, self.rule_set

    def guid(self) -> str:
        digest = md5(self.schema.encode(), usedforsecurity=False)
        for each in self.references or ():
            digest.update(f"{each.name}{each.subject}".encode() + (each.version & 0xFFFFFFFF).to_bytes(4))
        for contract in (self.metadata, self.rule_set):
            if contract is not None:
                digest.update("".join(("\x01", *contract.hashed())).encode())
        text = digest.hexdigest()
        return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"


class Config(Json):
    subject: str | None = None
    alias: str | None = None
    alias_for_deks: str | None = None
    normalize: bool | None = None
    validate_fields: bool | None = None
    validate_new_schemas: bool | None = None
    validate_rules: bool | None = None
    compatibility_level: str | None = None
    compatibility_policy: str | None = None
    compatibility_group: str | None = None
    default_metadata: Metadata | None = None
    override_metadata: Metadata | None = None
    default_rule_set: RuleSet | None = None
    override_rule_set: RuleSet | None = None


class Mode(Json, kw_only=True):
    subject: str | None = None
    mode: str


class Deletion(Json):
    """The record that soft-deletes all versions of a subject up to `version`."""

    subject: str
    version: int


class HighestIds(Json):
    """The highest schema id of each schema context. The ids are stored in a NOOP record, which other registry
    implementations ignore.

    Compaction removes a schema that was deleted permanently. Without the NOOP record, a restarted registry could reuse
    that schema's id.
    """

    highest_ids: dict[str, int]


class TopicRecord(NamedTuple):
    """An encoded key and value for the `_schemas` topic."""

    key: bytes
    value: bytes | None


class Outcome[T](NamedTuple):
    """The result of a call that changes the registry: the records to write, and the response to send afterwards."""

    answer: T
    changes: list[TopicRecord] = []  # noqa: RUF012


def schema_key(version: Version) -> Key:
    return Key(keytype=SCHEMA, subject=version.subject, version=version.version)


def scope_key(keytype: str, scope: str) -> Key:
    return Key(keytype=keytype, subject=scope or None)


def context_key(context: str) -> Key:
    return Key(keytype=CONTEXT, tenant=TENANT, context=context)


def encode_key(key: Key) -> bytes:
    """Returns the bytes that Confluent's registry writes for this key."""
    return msgspec.json.encode(msgspec.structs.replace(key, magic=int(key.keytype == SCHEMA)))


def change(key: Key, value: Json | dict[str, Any]) -> TopicRecord:
    return TopicRecord(encode_key(key), msgspec.json.encode(value))
