"""Serves a consumer's request for records.

The consumer's positions advance only if the HTTP client is still connected when the response is ready. If the client
has disconnected, its next request gets the same records again, so that none are skipped.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack, suppress
from typing import Final, NamedTuple

import msgspec

from client.connection import Connection
from client.consumer.consumer import Consumer
from client.consumer.fetch_buffer import PollResult
from client.reader import PAUSE_S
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
TIMER_S: Final = 0.002
"""A margin that is added to a timeout, because the event loop's timers can fire slightly early.

Without the margin, a wait could end just before its deadline.
"""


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
            result = await _poll(instance, convert, time.monotonic() + timeout_s, max_bytes)
            if not await request.is_abandoned():
                instance.submit(lambda consumer: consumer.advance(result))
                items = result.items
    except TimeoutError:
        if instance.consumer.last_error is not None:
            raise instance.consumer.last_error from None
    return Response(200, b"[%b]" % b",".join(items), content_type_of(reading.format))


class _Wait(NamedTuple):
    """The events to wait for after a poll has returned no records.

    The wait ends when one of the broker `connections` has data, after `seconds`, or when `changed` completes.
    """

    connections: list[Connection]
    seconds: float
    changed: Future[None]


async def _poll(
    instance: Instance, convert: Callable[[TopicPartition, Record], bytes], deadline_s: float, max_bytes: int
) -> PollResult[bytes]:
    """Polls a consumer until it has records or the deadline passes. It waits on the event loop, without a thread."""

    def poll(consumer: Consumer) -> PollResult[bytes] | _Wait:
        timeout_s = max(deadline_s - time.monotonic(), 0.0)
        result = consumer.poll(convert, timeout_s, instance.reading.min_bytes, max_bytes)
        if result.items or not timeout_s:
            return result
        consumer.advance(result)  # It may have passed markers and aborted records.
        connections, wait_s = consumer.waiting_for()
        return _Wait(connections, 0.0 if result.ends else wait_s, instance.watch())

    while isinstance(found := await asyncio.wrap_future(instance.submit(poll)), _Wait):
        await _await_event(found, min(found.seconds, deadline_s - time.monotonic() + TIMER_S))
    return found


async def _await_event(wait: _Wait, timeout_s: float) -> None:
    loop, event = asyncio.get_running_loop(), asyncio.Event()
    changed = asyncio.wrap_future(wait.changed)
    changed.add_done_callback(lambda _: event.set())
    with ExitStack() as stack:
        stack.callback(changed.cancel)
        try:
            for connection in wait.connections:
                descriptor = os.dup(connection.fileno())  # The consumer may close its own meanwhile.
                stack.callback(os.close, descriptor)
                loop.add_reader(descriptor, event.set)
                stack.callback(loop.remove_reader, descriptor)
        except OSError:
            await asyncio.sleep(min(timeout_s, PAUSE_S))
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await event.wait()


def _check_accepted(request: Request, format: str) -> None:
    accepted = formats_in(request.header("accept"))
    if accepted and format not in accepted:
        text = f"The consumer was created for another format: ask with Accept: {content_type_of(format)}"
        raise ApiError(FORMAT_MISMATCH, text)


def _reader_of(format: str, caller: Caller) -> Callable[[bytes, Source, Headers], object]:
    """Returns the function that decodes a record's key or value. `format` is the format that the consumer has
    requested, such as `binary` or `json`.

    The returned function raises SerializationError if the data cannot be converted.
    """
    if format == BINARY:
        return lambda data, *_: bytes(data)
    if format == PLAIN_JSON:
        return lambda data, *_: msgspec.Raw(compact(data))
    return caller.subjects.value_of


def _converter(read: Callable[[bytes, Source, Headers], object]) -> Callable[[TopicPartition, Record], bytes]:
    def read_key(key: bytes, topic: str, headers: Headers) -> object:
        """Decodes a key in the consumer's format, or returns its bytes if that fails.

        Keys are often plain strings or numbers, even if the values have a schema.
        """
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
