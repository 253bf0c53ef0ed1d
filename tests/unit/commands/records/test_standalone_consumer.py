"""The library settings that a consumer without a group uses."""

from __future__ import annotations

import pytest

from client.addresses import Address
from client.client import Client
from client.errors import ClientError
from commands.records.standalone_consumer import StandaloneConsumer


@pytest.mark.parametrize(
    ("key", "value", "problem"),
    [
        ("fetch.min.bytes", "many", "fetch.min.bytes=many must be a number from 0 to"),
        ("fetch.max.bytes", "-1", "must be a number"),
        ("fetch.wait.max.ms", "99999999999", "must be a number"),
        ("isolation.level", "read_all", "must be one of read_committed, read_uncommitted"),
        ("auto.offset.reset", "\x1b", r"auto.offset.reset=\\x1b must be one of latest, earliest, none"),
    ],
)
def test_an_invalid_value_is_refused(key: str, value: str, problem: str) -> None:
    with Client([Address("127.0.0.1", 1)]) as client:
        with pytest.raises(ClientError, match=problem):
            StandaloneConsumer(client, {key: value}, {})
        StandaloneConsumer(client, {}, {}).close()
