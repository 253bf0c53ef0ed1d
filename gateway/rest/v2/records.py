"""Serves a consumer's request for records. The positions move only if the caller is still connected."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

import msgspec

from client.schemas.errors import SerializationError
from client.schemas.wire import Headers, Source
from gateway.http.api import ApiError, Request, Response
from gateway.rest.callers import Caller
from gateway.rest.errors import FORMAT_MISMATCH, UnreadableRecordError
from gateway.rest.formats import BINARY, PLAIN_JSON, compact, content_type_of, formats_in
from gateway.rest.instances import JOINING_S, Instance
from protocol.ids import TopicPartition
from protocol.records.record import Record

TIMEOUT_MAX_MS: Final = 30_000


class _ConsumerRecord(msgspec.Struct, gc=False):
    topic: str
    key: object
    value: object
    partition: int
    offset: int


async def records(request: Request, caller: Caller, instance: Instance, bytes_max: int) -> Response:
    reading = instance.reading
    _check_accepted(request, reading.format)
    asked_ms, asked_bytes = request.number("timeout", -1), request.number("max_bytes", -1)
    timeout_s = min(reading.timeout_ms if asked_ms < 0 else asked_ms, TIMEOUT_MAX_MS) / 1000
    max_bytes = bytes_max if asked_bytes <= 0 else min(asked_bytes, bytes_max)
    convert = _converter(_reader_of(reading.format, caller))
    items: list[bytes] = []
    await request.body()
    try:
        async with asyncio.timeout(timeout_s + JOINING_S), instance.turn:
            job = instance.submit(lambda consumer: consumer.poll(convert, timeout_s, reading.min_bytes, max_bytes))
            result = await asyncio.wrap_future(job)
            if not await request.is_abandoned():
                instance.submit(lambda consumer: consumer.advance(result))
                items = result.items
    except TimeoutError:
        if instance.consumer.last_error is not None:
            raise instance.consumer.last_error from None
    return Response(200, b"[%b]" % b",".join(items), content_type_of(reading.format))


def _check_accepted(request: Request, format: str) -> None:
    accepted = formats_in(request.header("accept"))
    if accepted and format not in accepted:
        text = f"The consumer was created for another format: ask with Accept: {content_type_of(format)}"
        raise ApiError(FORMAT_MISMATCH, text)


def _reader_of(format: str, caller: Caller) -> Callable[[bytes, Source, Headers], object]:
    """Returns a function that raises SerializationError for data in another format. Bytes go out in base64."""
    if format == BINARY:
        return lambda data, *_: bytes(data)
    if format == PLAIN_JSON:
        return lambda data, *_: msgspec.Raw(compact(data))
    return caller.subjects.value_of


def _converter(read: Callable[[bytes, Source, Headers], object]) -> Callable[[TopicPartition, Record], bytes]:
    def read_key(key: bytes, topic: str, headers: Headers) -> object:
        """Keys are often plain strings or numbers, also beside values in another format."""
        try:
            return read(key, Source(topic, "key"), headers)
        except SerializationError:
            return key

    def convert(partition: TopicPartition, record: Record) -> bytes:
        topic, headers = partition.topic, record.headers
        key = None if record.key is None else read_key(record.key, topic, headers)
        try:
            value = None if record.value is None else read(record.value, Source(topic, "value"), headers)
            return msgspec.json.encode(_ConsumerRecord(partition.topic, key, value, partition.partition, record.offset))
        except (SerializationError, UnicodeError) as error:
            raise UnreadableRecordError(
                f"The record at offset {record.offset} of {partition} is not in the consumer's format: {error}; "
                f"seek to offset {record.offset + 1} to go on"
            ) from None

    return convert
