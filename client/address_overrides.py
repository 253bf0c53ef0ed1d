"""Replacement addresses for brokers whose advertised addresses are unreachable from here.

Tools with `--zookeeper` never had to reach a broker, so their setups may advertise `localhost` to another container.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from client.addresses import Address

_OVERRIDES: Final[ContextVar[Mapping[Address, Address] | None]] = ContextVar("overrides", default=None)
_PROCESS_OVERRIDES: Final[dict[Address, Address]] = {}


def override_for_process(advertised: Address, reachable: Address) -> None:
    """Makes all clients of this process connect to `reachable` in place of `advertised`.

    A node's gateway needs this, because the port that a container publishes does not exist inside it.
    """
    _PROCESS_OVERRIDES[advertised] = reachable


@contextmanager
def overriding_addresses(overrides: Mapping[Address, Address]) -> Iterator[None]:
    """Makes this thread's clients connect to replacement addresses within the block.

    `overrides` maps advertised to reachable addresses.
    """
    token = _OVERRIDES.set(overrides)
    try:
        yield
    finally:
        _OVERRIDES.reset(token)


def resolve_override(address: Address) -> Address:
    return (_OVERRIDES.get() or _PROCESS_OVERRIDES).get(address, address)
