"""Finds brokers in ZooKeeper, for commands and services that were given only a ZooKeeper address.

Apache Kafka's brokers register there themselves. Barnabas brokers are registered by Barnabas's ZooKeeper bridge.
"""

from __future__ import annotations

import json
import logging
import time
from typing import Any, Final, NamedTuple

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, NoNodeError
from kazoo.handlers.threading import KazooTimeoutError

from client.addresses import Address, parse_addresses
from client.errors import ClientError

ROSTER: Final = "/barnabas/cluster"
"""The ZooKeeper path at which nodes store their addresses if they use ZooKeeper to discover each other.

See zookeeper/discovery/roster.py.
"""
BROKERS: Final = "/brokers/ids"
PATIENCE_S: Final = 30.0
PAUSE_S: Final = 0.25

logging.getLogger("kazoo").setLevel(logging.CRITICAL)


class Brokers(NamedTuple):
    addresses: list[Address]
    detours: dict[Address, Address]

    @property
    def servers(self) -> str:
        return ",".join(map(str, self.addresses))


def brokers_in(address: str, patience_s: float = PATIENCE_S, at_least: int = 1) -> Brokers:
    """Returns the brokers that are registered in ZooKeeper. Waits until there are `at_least` brokers.

    `address` is HOST:PORT,HOST:PORT/CHROOT. Raises ClientError.
    """
    until = time.monotonic() + patience_s
    while True:
        try:
            found = _read_brokers(address, max(until - time.monotonic(), 1.0))
            if len(found.addresses) >= at_least:
                return found
            cause = f"it knows of {len(found.addresses)} brokers"
        except KazooTimeoutError, OSError:
            cause = "it does not answer"
        except (KazooException, ValueError, LookupError, TypeError) as error:
            raise ClientError(f"ZooKeeper at {address}: {str(error) or type(error).__name__}") from error
        if time.monotonic() + PAUSE_S >= until:
            raise ClientError(f"ZooKeeper at {address}: {cause} after {patience_s:g} s")
        time.sleep(PAUSE_S)


def _read_brokers(address: str, timeout_s: float) -> Brokers:
    hosts, _, chroot = address.partition("/")
    root = f"/{chroot.strip('/')}".rstrip("/")
    client = KazooClient(hosts)
    client.start(min(timeout_s, 5.0))  # kazoo gives up on a host name that does not resolve yet.
    try:
        names = client.get_children(root + BROKERS) if client.exists(root + BROKERS) else []
        registered = filter(None, (_read(client, f"{root}{BROKERS}/{name}") for name in sorted(names)))
        members = _read(client, root + ROSTER).get("members", {}).values()
        detours = {Address(*each["advertised"]): Address(*each["direct"]) for each in members}
        return Brokers([_address(each) for each in registered], detours)
    finally:
        client.stop()
        client.close()


def _read(client: KazooClient, path: str) -> dict[str, Any]:
    try:
        return dict(json.loads(client.get(path)[0]))
    except NoNodeError:
        return {}


def _address(broker: dict[str, Any]) -> Address:
    """Returns the address in a broker's ZooKeeper registration: its plaintext listener if it has one, and otherwise
    its first endpoint.
    """
    return Address(broker["host"], broker["port"]) if broker.get("host") else parse_addresses(broker["endpoints"][0])[0]
