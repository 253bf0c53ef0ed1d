"""Produces the records of an API v2 request. If any record cannot be serialized, none is produced.

Small requests without a schema are serialized on the event loop. A request that uses a schema or exceeds 16 KB is
serialized on a thread, which costs more CPU time.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec

from client.producer import NewRecord, NoSuchPartitionError, Outcome, RecordMetadata
from client.schemas.errors import SerializationError
from client.schemas.registry import Definition
from gateway.http.api import SMALL_BYTES, ApiError, Request, Response, decode_json, json_response
from gateway.rest import errors
from gateway.rest.callers import Body, Caller, Callers
from gateway.rest.formats import (
    BINARY,
    FORMATS,
    NULL,
    PLAIN_JSON,
    SCHEMA_TYPES,
    content_type_of,
    format_of,
    from_base64,
)
from gateway.rest.subjects import SchemaSelector

PATHS: Final = ("/topics/{topic}", "/topics/{topic}/partitions/{partition}")
RECORDS_MAX: Final = 50_000
_OF_RECORDS: Final = (errors.NOT_LOGGED_IN, errors.FORBIDDEN, errors.KAFKA_RETRIABLE_ERROR)
"""The error codes that are reported unchanged for an individual record. A record's other errors are reported as
KAFKA_ERROR."""


class _Record(Body, gc=False):
    key: msgspec.Raw = NULL
    value: msgspec.Raw = NULL
    partition: int | None = None


class _Records(Body):
    records: msgspec.Raw
    key_schema: str | None = None
    key_schema_id: int | None = None
    value_schema: str | None = None
    value_schema_id: int | None = None


class _Offset(msgspec.Struct, gc=False):
    partition: int | None
    offset: int | None
    error_code: int | None = None
    error: str | None = None


class _Part(NamedTuple):
    """How to convert a request's record keys, or its record values, into bytes."""

    name: str
    convert: Callable[[msgspec.Raw], bytes]
    schema_id: int | None = None
    advice: str = ""

    def bytes_of(self, data: msgspec.Raw, index: int) -> bytes | None:
        try:
            return None if data == NULL else self.convert(data)
        except SerializationError as error:
            raise ApiError(errors.BAD_REQUEST, f"records[{index}].{self.name}: {error}{self.advice}") from None


_decoder: Final = msgspec.json.Decoder(_Record, strict=False)


class _Converted(NamedTuple):
    records: list[NewRecord]
    key_schema_id: int | None
    value_schema_id: int | None


async def produce(callers: Callers, request: Request) -> Response:
    caller, data, topic = await callers.of(request), await request.body(), request.names["topic"]
    format, partition = _format(request), _partition(request)
    if format == PLAIN_JSON:
        await caller.prepare_json_keys()
    convert = partial(_convert, caller, topic, format, partition, data)
    if format not in SCHEMA_TYPES and len(data) <= SMALL_BYTES:
        converted = convert()  # A thread would cost more than the work.
    else:
        converted = await caller.run(("convert", topic), convert, uses_registry=format in SCHEMA_TYPES)
    return _response(converted, await caller.write(topic, converted.records))


def _convert(caller: Caller, topic: str, format: str, partition: int | None, data: bytes) -> _Converted:
    body = decode_json(data, _Records)
    given = _records(body)
    keys = _part(caller, topic, format, "key", body.key_schema_id, body.key_schema)
    values = _part(caller, topic, format, "value", body.value_schema_id, body.value_schema)
    records = [
        NewRecord(
            keys.bytes_of(each.key, index),
            values.bytes_of(each.value, index),
            partition if each.partition is None else each.partition,
        )
        for index, each in enumerate(given)
    ]
    return _Converted(records, keys.schema_id, values.schema_id)


def _response(converted: _Converted, outcomes: list[Outcome]) -> Response:
    if all(isinstance(each, NoSuchPartitionError) for each in outcomes):
        raise ApiError(errors.PARTITION_NOT_FOUND, str(outcomes[0]))
    offsets = list(map(_offset, outcomes))
    refused = (
        each.error_code // 100 for each in offsets if each.error_code in (errors.NOT_LOGGED_IN, errors.FORBIDDEN)
    )
    response = {
        "offsets": offsets,
        "key_schema_id": converted.key_schema_id,
        "value_schema_id": converted.value_schema_id,
    }
    return json_response(response, next(refused, 200))


def _format(request: Request) -> str:
    format = format_of(request.header("content-type"))
    if format is None:
        known = content_type_of(f"{{{','.join(FORMATS)}}}")
        raise ApiError(errors.UNSUPPORTED_MEDIA_TYPE, f"Content-Type must name the format of the records: {known}")
    return format


def _partition(request: Request) -> int | None:
    text = request.names.get("partition")
    if text is not None and not (text.isascii() and text.isdigit() and len(text) <= 10):
        raise ApiError(errors.PARTITION_NOT_FOUND, "Partition not found.")
    return None if text is None else int(text)


def _records(body: _Records) -> list[_Record]:
    """Parses the records of a produce request.

    As in Confluent's proxy, a field of the wrong type gives HTTP status 400, and an unknown field gives 422.
    """
    try:
        given = msgspec.json.decode(body.records, type=list[msgspec.Raw] | None)
    except msgspec.DecodeError:
        raise ApiError(errors.BAD_REQUEST, "records must be an array") from None
    if not given:
        raise ApiError(errors.UNPROCESSABLE, "records must not be empty")
    if len(given) > RECORDS_MAX:
        raise ApiError(errors.TOO_LARGE, f"A request can have {RECORDS_MAX} records, and this has {len(given)}")
    records: list[_Record] = []
    try:
        for each in given:
            records.append(_decoder.decode(each))
    except (msgspec.DecodeError, UnicodeError) as error:
        problem = f"records[{len(records)}] must be an object with key, value and partition: {error}"
        raise ApiError(errors.UNPROCESSABLE if "unknown field" in str(error) else errors.BAD_REQUEST, problem) from None
    return records


def _part(caller: Caller, topic: str, format: str, name: str, schema_id: int | None, schema: str | None) -> _Part:
    if format == BINARY:
        return _Part(name, from_base64, advice=f" (for JSON, send Content-Type: {content_type_of(PLAIN_JSON)})")
    if format == PLAIN_JSON:
        return _Part(name, caller.json_writer(name))
    if schema_id is None and schema is None:
        return _Part(name, lambda data: _refuse_without_schema(name))
    subjects = caller.subjects
    definition = None if schema is None or schema_id is not None else Definition(schema, SCHEMA_TYPES[format])
    chosen = subjects.chosen(SchemaSelector(topic, name, schema_id, definition))
    return _Part(name, lambda data: subjects.serde.encode(bytes(data), chosen.target), chosen.id)


def _refuse_without_schema(name: str) -> Any:
    code = errors.KEY_SCHEMA_MISSING if name == "key" else errors.VALUE_SCHEMA_MISSING
    raise ApiError(code, f"The request has {name}s, and neither {name}_schema nor {name}_schema_id")


def _offset(outcome: Outcome) -> _Offset:
    if isinstance(outcome, RecordMetadata):
        return _Offset(outcome.partition, outcome.offset)
    error = errors.to_api_error(outcome)
    return _Offset(None, None, error.code if error.code in _OF_RECORDS else errors.KAFKA_ERROR, str(error))
