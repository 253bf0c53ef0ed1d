"""Replacement addresses for brokers whose advertised addresses are unreachable from this process.

For example, a broker in one container advertises `localhost`, and a script in another container runs a Kafka tool with
`--zookeeper`. With old Kafka releases this works, because Kafka's tool talks only to ZooKeeper. Barnabas's version of
the tool must connect to the broker, which it cannot reach at `localhost`.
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
    """Makes all clients of this process connect to `reachable` instead of `advertised`.

    The console and the other HTTP services need this when the node that starts them runs in a container. The node
    advertises the container's published port, which is unreachable from inside the container.
    """
    _PROCESS_OVERRIDES[advertised] = reachable


@contextmanager
def overriding_addresses(overrides: Mapping[Address, Address]) -> Iterator[None]:
    """For the duration of the `with` block, makes this thread's clients connect to replacement addresses.

    `overrides` maps each advertised address to a reachable address.
    """
    token = _OVERRIDES.set(overrides)
    try:
        yield
    finally:
        _OVERRIDES.reset(token)


def resolve_override(address: Address) -> Address:
    return (_OVERRIDES.get() or _PROCESS_OVERRIDES).get(address, address)
