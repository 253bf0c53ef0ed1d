"""Supports the option `--zookeeper HOST:PORT`, which Kafka's tools had before 3.0.

The tool looks up the brokers in ZooKeeper, and then connects to them directly.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from client.address_overrides import overriding_addresses

_COMMANDS: Final = ("kafka-topics", "kafka-configs", "kafka-console-consumer", "kafka-consumer-groups")


@contextmanager
def without_zookeeper(name: str, arguments: Sequence[str]) -> Iterator[Sequence[str]]:
    """Yields a tool's arguments with `--zookeeper` replaced by `--bootstrap-server`. The brokers' addresses are looked
    up in ZooKeeper.

    Raises ClientError if the lookup fails.
    """
    options = [word.partition("=")[0].lstrip("-") if word.startswith("-") else "" for word in arguments]
    if name not in _COMMANDS or "zookeeper" not in options or "bootstrap-server" in options:
        yield arguments
        return
    from client.zookeeper import brokers_in  # slow to import

    at = options.index("zookeeper")
    address, rest = arguments[at].partition("=")[2], list(arguments[at + 1 :])
    if not address and not rest:
        yield arguments
        return
    brokers = brokers_in(address or rest.pop(0))
    with overriding_addresses(brokers.detours):
        yield [*arguments[:at], "--bootstrap-server", brokers.servers, *rest]
