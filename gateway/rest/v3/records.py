"""Produces the records of a streamed JSON request, and streams back one result per record, in order.

Once the response has begun with HTTP status 200, the status cannot change. So each result has its own `error_code`.
Records that arrive together are produced together.
"""

from __future__ import annotations

import re
from codecs import BOM_UTF8
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from itertools import batched
from typing import Any, Final, NamedTuple

import msgspec

from client.errors import ClientError
from client.producer import NewRecord, Outcome, RecordMetadata
from client.schemas.errors import SerializationError
from client.schemas.registry import Definition
from client.schemas.serde import value_of
from gateway.http.api import BODY_BYTES_MAX, ApiError, Request, Response, decode_json
from gateway.rest.callers import Body, Caller, Callers
from gateway.rest.errors import BAD_REQUEST, TOO_LARGE, UNPROCESSABLE, to_api_error_v3
from gateway.rest.formats import NULL, SCHEMA_TYPES, from_base64
from gateway.rest.subjects import RECORD_NAME, TOPIC_NAME, TOPIC_RECORD_NAME, ResolvedSchema, SchemaSelector
from gateway.rest.times import milliseconds_of, time_of
from gateway.rest.v3.resources import check_cluster

TOGETHER_MAX: Final = 2000
_TYPES_WITH_SCHEMA: Final = {format.upper(): schema_type for format, schema_type in SCHEMA_TYPES.items()}
_TYPES_OF_SCHEMAS: Final = {schema_type: name for name, schema_type in _TYPES_WITH_SCHEMA.items()}
_STRATEGIES: Final = (TOPIC_NAME, RECORD_NAME, TOPIC_RECORD_NAME)
_TEXT: Final = rb'[^"\\]*(?:\\.[^"\\]*)*'
_BETWEEN: Final = re.compile(rb"\s*(?:%b\s*)?" % BOM_UTF8)
_TO_BRACE: Final = re.compile(rb'[^"{}]*(?:"%b"[^"{}]*)*' % _TEXT, re.DOTALL)
"""Matches JSON up to the next brace outside a string, or up to the start of an unfinished string."""
_TO_QUOTE: Final = re.compile(_TEXT, re.DOTALL)
_OPEN, _QUOTE = b'{"'


class _Data(Body):
    data: msgspec.Raw = NULL
    type: str | None = None
    subject: str | None = None
    subject_name_strategy: str | None = None
    schema_id: int | None = None
    schema_version: int | None = None
    schema: str | None = None


class _Header(Body):
    name: str
    value: bytes | None = None


class _Record(Body):
    partition_id: int | None = None
    headers: list[_Header] | None = None
    key: _Data | None = None
    value: _Data | None = None
    timestamp: str | int | None = None


class _Converted(NamedTuple):
    record: NewRecord
    fields: dict[str, Any]
    """The descriptions of this record's `key` and `value` for the response, such as their type and size."""


async def produce(callers: Callers, request: Request) -> Response:
    caller = await callers.of(request)
    stream = _Stream(caller, request.names["cluster"], request.names["topic"])
    await caller.run("cluster id", stream.check)
    await caller.prepare_json_keys()
    pieces = request.pieces()
    # `Expect: 100-continue` can only be granted before the response begins.
    async for first in pieces:
        if first.strip():
            return Response(200, _answers(callers, request, stream, first, pieces))
    raise ApiError(UNPROCESSABLE, "Payload error. Request body is empty. Data is required.")


async def _answers(
    callers: Callers, request: Request, stream: _Stream, first: bytes, pieces: AsyncIterator[bytes]
) -> AsyncIterator[bytes]:
    splitter = Splitter(BODY_BYTES_MAX)
    piece: bytes | None = first
    try:
        while piece is not None:
            objects, failure = _split(splitter, piece)
            for batch in batched(objects, TOGETHER_MAX, strict=False):
                stream.caller = await callers.of(request)  # A login may end before the stream does.
                yield await stream.write(batch)
            if failure is not None:
                raise failure
            request.hold(splitter.held_bytes)
            piece = await anext(pieces, None)
        if splitter.held_bytes:
            raise ApiError(BAD_REQUEST, "The body ends within a record")
    except (ApiError, ClientError) as error:
        yield _lines([_failure(error)])


def _split(splitter: Splitter, piece: bytes) -> tuple[list[bytes], ApiError | None]:
    """Feeds the next chunk of a request body to `splitter`, and returns (complete JSON objects, error).

    The error is None unless parsing has failed. The objects before the failure are still returned.
    """
    objects: list[bytes] = []
    try:
        for each in splitter.objects(piece):
            objects.append(each)
    except ApiError as error:
        return objects, error
    return objects, None


class _NeedsRegistryError(Exception):
    """Raised if a record has a schema, and so must be converted on a thread that may call the Schema Registry."""


class _Stream:
    def __init__(self, caller: Caller, cluster: str, topic: str) -> None:
        self.caller = caller
        self._cluster = cluster
        self._topic = topic
        self._chosen: dict[SchemaSelector, ResolvedSchema | ApiError] = {}
        """The result or error of each schema lookup for the records that are now being produced together.

        Errors are cached too, so that an unavailable registry delays these records only once, and not once per record.
        """
        self._uses_registry = False

    def check(self) -> None:
        with self.caller.client() as client:
            check_cluster(client, self._cluster)

    async def write(self, objects: Sequence[bytes]) -> bytes:
        self._chosen.clear()
        try:
            converted = await self._convert_all(objects, uses_registry=False)
        except _NeedsRegistryError:
            converted = await self._convert_all(objects, uses_registry=True)
        outcomes = await self._outcomes([each.record for each in converted if isinstance(each, _Converted)])
        return _lines(
            [
                self._answer(each, next(outcomes)) if isinstance(each, _Converted) else _failure(each)
                for each in converted
            ]
        )

    async def _convert_all(
        self, objects: Sequence[bytes], *, uses_registry: bool
    ) -> Sequence[_Converted | ApiError | ClientError]:
        self._uses_registry = uses_registry
        try:
            key = ("convert", self._topic)
            return await self.caller.run(key, lambda: list(map(self._convert, objects)), uses_registry=uses_registry)
        except ClientError as error:
            return [error] * len(objects)

    async def _outcomes(self, records: list[NewRecord]) -> Iterator[Outcome]:
        try:
            return iter(await self.caller.write(self._topic, records) if records else ())
        except ClientError as error:
            return iter([error] * len(records))

    def _convert(self, data: bytes) -> _Converted | ApiError | ClientError:
        fields: dict[str, Any] = {}
        try:
            given = decode_json(data, _Record)
            headers = [(each.name, each.value) for each in given.headers or ()]
            key = self._bytes("key", given.key, headers, fields)
            value = self._bytes("value", given.value, headers, fields)
            timestamp = None if given.timestamp is None else milliseconds_of(given.timestamp)
            return _Converted(NewRecord(key, value, given.partition_id, headers, timestamp), fields)
        except ApiError as error:
            return ApiError(BAD_REQUEST, str(error)) if error.code == UNPROCESSABLE else error
        except ClientError as error:
            return error

    def _bytes(
        self, part: str, given: _Data | None, headers: list[tuple[str, bytes | None]], fields: dict[str, Any]
    ) -> bytes | None:
        """Serializes a record's key or value, and returns the bytes. `part` is "key" or "value".

        This method also describes the key or value in `fields`, so that the response can report its type, size and
        schema. If `headers` has a schema id header for this key or value, that header is updated.
        """
        if given is None or given.data == NULL:
            return None
        kind = (given.type or "").upper()
        try:
            if kind and kind not in _TYPES_WITH_SCHEMA:
                data = _without_schema(kind, given, self.caller.json_writer(part))
                fields[part] = {"type": kind, "size": len(data)}
                return data
            chosen = self._choose(_choice(self._topic, part, kind, given))
            data, headers[:] = self.caller.subjects.serde.encode_part(bytes(given.data), chosen.target, part, headers)
        except SerializationError as error:
            raise ApiError(BAD_REQUEST, f"{part}: {error}") from None
        fields[part] = {
            "type": _TYPES_OF_SCHEMAS[chosen.schema_type],
            "subject": chosen.subject,
            "schema_id": chosen.id,
            "schema_version": chosen.version,
            "size": len(data),
        }
        return data

    def _choose(self, choice: SchemaSelector) -> ResolvedSchema:
        if not self._uses_registry:
            raise _NeedsRegistryError
        if choice not in self._chosen:
            try:
                self._chosen[choice] = self.caller.subjects.chosen(choice)
            except (ApiError, ClientError) as error:
                self._chosen[choice] = error if isinstance(error, ApiError) else to_api_error_v3(error)
        chosen = self._chosen[choice]
        if isinstance(chosen, ApiError):
            raise chosen.with_traceback(None)
        return chosen

    def _answer(self, converted: _Converted, outcome: Outcome) -> dict[str, Any]:
        if not isinstance(outcome, RecordMetadata):
            return _failure(outcome)
        return {
            "error_code": 200,
            "cluster_id": self._cluster,
            "topic_name": self._topic,
            "partition_id": outcome.partition,
            "offset": outcome.offset,
            "timestamp": time_of(outcome.timestamp),
            **converted.fields,
        }


def _without_schema(kind: str, given: _Data, write_json: Callable[[msgspec.Raw], bytes]) -> bytes:
    if given != _Data(given.data, given.type):
        raise SerializationError(f"the type {kind} has no schema and no subject")
    if kind == "JSON":
        return write_json(given.data)
    if kind == "BINARY":
        return from_base64(given.data)
    value = value_of(bytes(given.data))
    if kind != "STRING":
        raise SerializationError(f"the type must be one of BINARY, JSON, STRING, {', '.join(_TYPES_WITH_SCHEMA)}")
    if not isinstance(value, str):
        raise SerializationError("the data of a STRING must be a string")
    return value.encode()


def _choice(topic: str, part: str, kind: str, given: _Data) -> SchemaSelector:
    if bool(kind) != (given.schema is not None):
        raise SerializationError(
            "type and schema go together; leave out both to use schema_id, schema_version or the latest"
        )
    if sum(each is not None for each in (given.schema, given.schema_id, given.schema_version)) > 1:
        raise SerializationError("only one of schema, schema_id and schema_version can be given")
    if given.subject is not None and given.subject_name_strategy is not None:
        raise SerializationError("only one of subject and subject_name_strategy can be given")
    strategy = (given.subject_name_strategy or TOPIC_NAME).upper()
    if strategy not in _STRATEGIES:
        raise SerializationError(f"subject_name_strategy must be one of {', '.join(_STRATEGIES)}")
    definition = None if given.schema is None else Definition(given.schema, _TYPES_WITH_SCHEMA[kind])
    return SchemaSelector(topic, part, given.schema_id, definition, given.schema_version, given.subject, strategy)


def _failure(error: ApiError | ClientError) -> dict[str, Any]:
    response = error if isinstance(error, ApiError) else to_api_error_v3(error)
    return {"error_code": response.code, "message": str(response).encode(errors="replace").decode()}


def _lines(responses: Sequence[dict[str, Any]]) -> bytes:
    return b"".join(msgspec.json.encode(each) + b"\r\n" for each in responses)


class Splitter:
    def __init__(self, object_bytes_max: int) -> None:
        self._object_bytes_max = object_bytes_max
        self._held = bytearray()
        self._position = 0
        self._depth = 0
        self._is_in_string = False

    @property
    def held_bytes(self) -> int:
        """How many bytes are buffered for the JSON object that is still incomplete."""
        return len(self._held)

    def objects(self, piece: bytes) -> Iterator[bytes]:
        """Takes the next chunk of the stream, and yields the JSON objects that it completes.

        Raises ApiError if the stream cannot be parsed any further.
        """
        self._held += piece
        while self._finds_end():
            found = bytes(self._held[: self._position])
            del self._held[: self._position]
            self._position = 0
            yield found
        if len(self._held) > self._object_bytes_max:
            raise ApiError(TOO_LARGE, f"A record can have {self._object_bytes_max} bytes of JSON, and this has more")

    def _finds_end(self) -> bool:
        held = self._held
        if self._depth == 0:
            del held[: _end_of(_BETWEEN, held, 0)]
            if held and held[0] != _OPEN:
                raise ApiError(BAD_REQUEST, "Records must be JSON objects one after another, without list or commas")
        while True:
            self._position = _end_of(_TO_QUOTE if self._is_in_string else _TO_BRACE, held, self._position)
            if self._position == len(held) or (self._is_in_string and held[self._position] != _QUOTE):
                return False
            byte = held[self._position]
            self._position += 1
            if byte == _QUOTE:
                self._is_in_string = not self._is_in_string
                continue
            self._depth += 1 if byte == _OPEN else -1
            if self._depth == 0:
                return True


def _end_of(pattern: re.Pattern[bytes], data: bytearray, position: int) -> int:
    found = pattern.match(data, position)
    assert found is not None
    return found.end()
