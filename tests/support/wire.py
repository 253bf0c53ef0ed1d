"""Raw requests through the project's own codecs, for cases that no client can send."""

from __future__ import annotations

import asyncio
import socket
import struct

from protocol.apis import request_header_version, response_header_version
from protocol.errors import ErrorCode
from protocol.messages.header import RequestHeader, ResponseHeader
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.schema import Message, decode, decode_prefix, encode
from tests.support.waiting import DEADLINE_S


def api_key(request: Message) -> int:
    key = request.SPEC.key
    assert key is not None
    return key


def frame(request: Message, version: int, correlation_id: int = 1, client_id: str | None = "test") -> bytes:
    key = api_key(request)
    header = RequestHeader(
        request_api_key=key, request_api_version=version, correlation_id=correlation_id, client_id=client_id
    )
    body = encode(header, request_header_version(key, version)) + encode(request, version)
    return struct.pack(">i", len(body)) + body


def receive(connection: socket.socket) -> bytes:
    """One frame without its size; fails if the node closes the connection first."""
    (size,) = struct.unpack(">i", _receive_exactly(connection, 4))
    return _receive_exactly(connection, size)


def _receive_exactly(connection: socket.socket, size: int) -> bytes:
    """Avoids MSG_WAITALL, which a socket with a timeout ignores."""
    data = bytearray()
    while len(data) < size:
        piece = connection.recv(size - len(data))
        assert piece, "the connection was closed"
        data += piece
    return bytes(data)


def ask[R: Message](
    bootstrap: str, request: Message, version: int, answer: type[R], *, timeout_s: float = DEADLINE_S
) -> R:
    host, port = bootstrap.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=timeout_s) as connection:
        connection.sendall(frame(request, version))
        body = receive(connection)
    return _decode_response(body, version, answer)


def _decode_response[R: Message](body: bytes, version: int, answer: type[R], correlation_id: int | None = None) -> R:
    assert answer.SPEC.key is not None
    header, position = decode_prefix(ResponseHeader, response_header_version(answer.SPEC.key, version), body, 0)
    assert correlation_id in (None, header.correlation_id)
    return decode(answer, version, body, position)


async def read_frame(reader: asyncio.StreamReader) -> bytes:
    """Returns one frame without its size."""
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))


class WireClient:
    """One asynchronous connection. It waits for a response without limit, unless it has a `timeout_s`."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, timeout_s: float | None = None
    ) -> None:
        self._reader = reader
        self.writer = writer
        self._timeout_s = timeout_s
        self._correlation_id = 0

    def send(self, request: Message, version: int, client_id: str | None = "test") -> int:
        """Returns the request's correlation id."""
        self._correlation_id += 1
        self.writer.write(frame(request, version, self._correlation_id, client_id))
        return self._correlation_id

    async def receive[R: Message](self, answer: type[R], version: int, correlation_id: int | None = None) -> R:
        async with asyncio.timeout(self._timeout_s):
            return _decode_response(await read_frame(self._reader), version, answer, correlation_id)

    async def ask[R: Message](
        self, request: Message, version: int, answer: type[R], client_id: str | None = "test"
    ) -> R:
        return await self.receive(answer, version, self.send(request, version, client_id))

    async def is_closed(self) -> bool:
        async with asyncio.timeout(self._timeout_s):
            try:
                return await self._reader.read(1) == b""
            except ConnectionError:
                return True

    def close(self) -> None:
        self.writer.close()


def init_producer_id(bootstrap: str) -> int:
    request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=1000)
    answer = ask(bootstrap, request, 4, InitProducerIdResponse)
    assert answer.error_code == 0
    return answer.producer_id


def produce_request(topic: str, value: bytes) -> ProduceRequest:
    data = ProduceRequest.PartitionProduceData(index=0, records=build_batch([Record(0, 0, None, value)]))
    topic_data = ProduceRequest.TopicProduceData(name=topic, partition_data=[data])
    return ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic_data])


def produce(bootstrap: str, topic: str, value: bytes) -> ErrorCode:
    """Produces one record to partition 0 with acks=all, regardless of the leader in Metadata. The node must respond."""
    answer = ask(bootstrap, produce_request(topic, value), 9, ProduceResponse)
    return ErrorCode(answer.responses[0].partition_responses[0].error_code)
