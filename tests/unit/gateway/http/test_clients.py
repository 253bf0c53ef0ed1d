"""Clients that requests borrow."""

from __future__ import annotations

import pytest

from client.addresses import Address
from client.client import Client
from client.errors import UnreachableError
from gateway.http.clients import AGE_S, ClientPool


class Closed(Client):
    is_closed = False

    def close(self) -> None:
        self.is_closed = True


def test_a_client_is_reused_until_it_is_old() -> None:
    now = 0.0
    clients = ClientPool(lambda: Closed([Address("127.0.0.1", 1)]), lambda: now)
    with clients.lend() as first, clients.lend() as second:
        assert first is not second
    with clients.lend() as third:
        assert third in (first, second)
    now = AGE_S
    with clients.lend() as fourth:
        assert fourth not in (first, second)
        assert isinstance(first, Closed) and first.is_closed


def test_a_client_is_reused_after_a_refusal_but_not_after_a_failure() -> None:
    clients = ClientPool(lambda: Closed([Address("127.0.0.1", 1)]))
    with pytest.raises(UnreachableError), clients.lend() as first:
        raise UnreachableError("no answer")
    with pytest.raises(ValueError), clients.lend() as second:
        assert second is first
        raise ValueError
    with clients.lend() as third:
        assert third is not first


def test_a_throttled_client_goes_only_to_writes() -> None:
    class Throttled(Client):
        is_throttled = False

    clients = ClientPool(lambda: Throttled([Address("127.0.0.1", 1)]))
    with clients.lend_without_limit(is_for_writing=True) as writer:
        writer.is_throttled = True
    with clients.lend() as reader:
        assert reader is not writer
    with (
        clients.lend_without_limit(is_for_writing=True) as first,
        clients.lend_without_limit(is_for_writing=True) as second,
    ):
        assert (first, second) == (writer, reader)
