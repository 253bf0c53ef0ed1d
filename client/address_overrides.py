"""Other ways to brokers whose advertised addresses do not work from here.

Tools with `--zookeeper` never had to reach a broker, so their files may advertise `localhost` to another container.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from client.addresses import Address

_OVERRIDES: Final[ContextVar[Mapping[Address, Address] | None]] = ContextVar("overrides", default=None)


@contextmanager
def overriding_addresses(overrides: Mapping[Address, Address]) -> Iterator[None]:
    """Has clients of this thread connect to the value in place of each key, within the block."""
    token = _OVERRIDES.set(overrides)
    try:
        yield
    finally:
        _OVERRIDES.reset(token)


def resolve_override(address: Address) -> Address:
    return (_OVERRIDES.get() or {}).get(address, address)
