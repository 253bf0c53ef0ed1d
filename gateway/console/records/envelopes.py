"""Extracts the payload from Kafka Connect, Debezium and CloudEvents envelopes, for the list of records. Pure.

The payload is cut out of the record's bytes and not encoded again, so numbers keep all their digits. The exception
is Connect's JSON whose schema has decimals, dates or times, which are converted to readable text.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

import msgspec

from gateway.console.records.json_paths import NOT_JSON
from schemas import json_values
from schemas.connect import read_envelope

_OPERATIONS: Final = {"c": "insert", "u": "update", "d": "delete", "r": "snapshot", "t": "truncate", "m": "message"}
_ROWS: Final = {"d": "before", "t": "source", "m": "message"}
"""Says, for a Debezium operation code, which field of the event to show in the console's record list.

For all other operations, the list shows the field `after`.
"""
_OBJECT: Final = msgspec.json.Decoder(dict[str, msgspec.Raw])


class Content(NamedTuple):
    data: bytes
    path: tuple[str, ...] = ()
    label: str = ""
    """The Debezium operation or CloudEvent type, if any."""


def unwrap(data: bytes) -> Content:
    """Extracts the content from a Connect, Debezium or CloudEvents envelope. Other data is returned as it is.

    Envelopes may be nested: a CloudEvent may contain a Connect or Debezium envelope.
    """
    content, fields = _unwrap_connect(Content(data))
    operation = ""
    if "specversion" in fields and (event_type := _read_string(fields, "type")):
        # Debezium's CloudEventsConverter moves the operation out of the data.
        operation = _read_string(fields, "iodebeziumop")
        content, fields = _unwrap_connect(_select(content, fields, ("data", "data_base64"), event_type))
    if not operation and _is_debezium(fields):
        operation = _read_string(fields, "op")
    if operation in _OPERATIONS:
        label = f"{content.label} {_OPERATIONS[operation]}".lstrip()
        return _select(content, fields, (_ROWS.get(operation, "after"), "updateDescription"), label)
    return content


def _unwrap_connect(content: Content) -> tuple[Content, Mapping[str, msgspec.Raw]]:
    """Removes a Kafka Connect envelope if there is one. Returns (content, top-level JSON fields of the content)."""
    fields = _read_object(content.data)
    if not _is_connect(fields):
        return content, fields
    payload = convert_payload(content.data) or bytes(fields["payload"])
    return Content(payload, (*content.path, "payload"), content.label), _read_object(payload)


def convert_payload(data: bytes | None) -> bytes | None:
    """Returns the payload of Connect's JSON with readable decimals, dates and times, or None if it has none of them."""
    envelope = read_envelope(data) if data else None
    if envelope is None or not envelope.schema.has_logical_types:
        return None
    payload, fits = envelope.schema.try_convert(envelope.read_payload())
    return json_values.dump(payload) if fits and payload is not None else None


def with_converted_payload(data: bytes | None) -> bytes | None:
    """Returns Connect's JSON with the result of `convert_payload` as its payload. Other data is returned as it is."""
    payload = convert_payload(data)
    if data is None or payload is None:
        return data
    return msgspec.json.encode({**_read_object(data), "payload": msgspec.Raw(payload)})


def read_event_type(headers: Iterable[tuple[str, bytes | None]]) -> str:
    """Returns the event type from the headers of a CloudEvent in binary mode.

    In that mode, the record's value has no envelope.
    """
    found = dict(headers)
    return (found.get("ce_type") or b"").decode(errors="replace") if "ce_specversion" in found else ""


def has_connect_schema(data: bytes | None) -> bool:
    return _is_connect(_read_object(data or b""))


def _is_connect(fields: Mapping[str, msgspec.Raw]) -> bool:
    if fields.keys() != {"schema", "payload"}:
        return False
    schema = bytes(fields["schema"])
    return schema == b"null" or "type" in _read_object(schema)


def _is_debezium(fields: Mapping[str, msgspec.Raw]) -> bool:
    """Whether the fields of a JSON object look like a Debezium event.

    An event normally has both `before` and `after`. But some Connect converters omit a field that is null. So an object
    also counts as an event if its `source` field has a `connector` or a `table`.
    """
    has_rows = fields.keys() >= {"before", "after"}
    return has_rows or not _read_object(bytes(fields.get("source", b""))).keys().isdisjoint(("connector", "table"))


def _select(envelope: Content, fields: Mapping[str, msgspec.Raw], names: Iterable[str], label: str) -> Content:
    """Returns the payload of an envelope, which is the first non-null field among `names`.

    If that field is a string with JSON inside, as in events from MongoDB, the payload is that JSON. If all the fields
    are null, the whole envelope is returned.
    """
    for name in names:
        if (data := bytes(fields.get(name, b"null"))) != b"null":
            text = _read_string(fields, name)
            return Content(text.encode() if text.startswith("{") else data, (*envelope.path, name), label)
    return envelope._replace(label=label)


def _read_object(data: bytes) -> Mapping[str, msgspec.Raw]:
    try:
        return _OBJECT.decode(data)
    except NOT_JSON:
        return {}


def _read_string(fields: Mapping[str, msgspec.Raw], name: str) -> str:
    try:
        return msgspec.json.decode(fields[name], type=str) if name in fields else ""
    except NOT_JSON:
        return ""
