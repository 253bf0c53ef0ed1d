"""The log message for a connection whose first bytes are not a request."""

from __future__ import annotations

import pytest

from broker.network.server.receiver import Receiver


@pytest.mark.parametrize(
    ("sent", "reason"),
    [
        (b"\x16\x03\x01\x02\x00\x01", "it asks for TLS, which this listener does not speak"),
        (b"GET / HTTP/1.1\r\n", "it speaks HTTP, and this is a port for Kafka's clients"),
        (b"\x7f\xff\xff\xff", "a request of 2147483647 bytes, the limit is 1000"),
        (b"\xff\xff\xff\xff", "a request of -1 bytes, the limit is 1000"),
    ],
)
def test_bytes_that_are_not_a_request_are_identified(sent: bytes, reason: str) -> None:
    receiver = Receiver(memoryview(bytearray(8192)), 1000)
    receiver.buffer()[: len(sent)] = sent
    assert receiver.received(len(sent)) == []
    assert str(receiver.failure) == reason
