"""Converts Kafka protocol messages to JSON, in Apache Kafka's format: field names in camelCase, bytes in base64.

A field is left out if the message's version lacks it, or if it is a tagged field with its default value.
"""

from __future__ import annotations

import base64
import json
import struct
from typing import Any, Final

from protocol.compiler import ResolvedField, resolve
from protocol.coordinator.transaction import TransactionLogValue
from protocol.errors import DecodeError
from protocol.fields import Uuid128
from protocol.ids import Uuid, uuid_to_string
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.schema import Array, Message, decode

_TRANSACTION_STATES: Final = dict(
    enumerate(("Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"))
)


def message_as_json(message: Message, version: int) -> str:
    return json.dumps(message_as_dict(message, version), separators=(",", ":"), ensure_ascii=False)


def message_as_dict(message: Message, version: int) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    for resolved in resolve(type(message)):
        value = getattr(message, resolved.name)
        field = resolved.field
        if not field.is_present(version) or (field.is_tagged(version) and value == resolved.default):
            continue
        fields[_camel_case(resolved.name)] = _plain(value, resolved, version)
    return fields


def coordinator_value_as_dict(value: Message, version: int) -> dict[str, Any]:
    """Like `message_as_dict`, but also decodes subscriptions, assignments and the state of a transaction."""
    fields = message_as_dict(value, version)
    if fields.get("protocolType") == "consumer":
        # Subscriptions and assignments are opaque to the broker, but useful to a reader.
        for member, plain in zip(getattr(value, "members", []), fields.get("members", []), strict=True):
            _replace(plain, "subscription", member.subscription, ConsumerProtocolSubscription)
            _replace(plain, "assignment", member.assignment, ConsumerProtocolAssignment)
    if isinstance(value, TransactionLogValue):
        fields["transactionStatus"] = _TRANSACTION_STATES.get(value.transaction_status, str(value.transaction_status))
    return fields


def _replace(plain: dict[str, Any], name: str, data: bytes, cls: type[Message]) -> None:
    try:
        (version,) = struct.unpack_from(">h", data)
        version = min(version, cls.SPEC.versions.highest)
        plain[name] = message_as_dict(decode(cls, version, data, 2), version)
    except DecodeError, ValueError, struct.error:
        return  # not the consumer protocol after all: keep the bytes


def _plain(value: Any, resolved: ResolvedField, version: int) -> Any:
    if isinstance(value, Message):
        return message_as_dict(value, version)
    if isinstance(value, list):
        return [_plain(item, resolved, version) for item in value]
    if isinstance(value, (bytes, bytearray, memoryview)):
        is_uuid = isinstance(resolved.field, Uuid128) or (
            isinstance(resolved.field, Array) and resolved.field.of is Uuid128
        )
        return uuid_to_string(Uuid(bytes(value))) if is_uuid else base64.b64encode(value).decode()
    return value


def _camel_case(name: str) -> str:
    first, *rest = name.split("_")
    first = "kRaft" if first == "kraft" else first  # Kafka splits KRaft into two words
    return first + "".join(word.capitalize() for word in rest)
