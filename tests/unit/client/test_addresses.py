"""Bootstrap addresses, parsed as Kafka parses them."""

from __future__ import annotations

import pytest

from client.addresses import Address, parse_addresses
from client.errors import ClientError


@pytest.mark.parametrize(
    ("text", "addresses"),
    [
        ("localhost:9092", [("localhost", 9092)]),
        ("a:1, b:2,,a:1", [("a", 1), ("b", 2)]),
        ("[::1]:9092", [("::1", 9092)]),
        ("[fe80::1%eth0]:9092", [("fe80::1%eth0", 9092)]),
        ("PLAINTEXT://kafka-1.example:9092", [("kafka-1.example", 9092)]),
    ],
)
def test_addresses_are_read(text: str, addresses: list[tuple[str, int]]) -> None:
    assert parse_addresses(text) == addresses


@pytest.mark.parametrize("text", ["", " , ", "localhost", "localhost:", ":9092", "host:port", "host:65536", "a b:1"])
def test_an_invalid_address_is_reported(text: str) -> None:
    with pytest.raises(ClientError, match=r"bootstrap"):
        parse_addresses(text)


def test_addresses_print_as_they_are_written() -> None:
    assert [str(Address("::1", 9092)), str(Address("kafka", 9092))] == ["[::1]:9092", "kafka:9092"]
