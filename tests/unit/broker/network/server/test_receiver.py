"""The log message for bytes that are not a request, and the buffers of large frames."""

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


@pytest.mark.parametrize(("size", "is_whole"), [(1_100_000, True), (50_000_000, False)])
def test_a_frame_like_the_previous_one_does_not_grow_in_steps(size, is_whole):
    receiver = Receiver(memoryview(bytearray(1024)), 100 << 20)

    def send(data):
        frames = []
        while data:
            count = min(len(receiver.buffer()), len(data))
            receiver.buffer()[:count] = data[:count]
            data = data[count:]
            frames += receiver.received(count)
        return frames

    first = bytes(range(250)) * 4000
    assert send(2 * (len(first).to_bytes(4) + first)) == [first, first]
    send(size.to_bytes(4) + bytes(10_000))
    assert receiver.allocated_bytes == size if is_whole else receiver.allocated_bytes < 100_000
