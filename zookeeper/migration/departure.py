"""The status of an already migrated cluster, which is printed in place of a plan.

ZooKeeper's data is as old as the migration's files. A plan made from it is valid only until a node has served. Nodes do
not talk to ZooKeeper, so they are detected by their ports: something responds at the address of a broker that is not
registered in ZooKeeper.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from typing import Final, NamedTuple

from client.listing import some_of
from config.listeners import ANY_ADDRESS, HostPort
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.properties import OldBroker
from zookeeper.migration.state import is_claimed
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.cluster import BROKERS, CONTROLLER

ANSWER_S: Final = 2.0
AT_ONCE: Final = 32


class Departure(NamedTuple):
    since: str
    old_brokers: Sequence[str]
    """The ids of old brokers that are running anyway."""
    silent: Sequence[HostPort]
    answering: Sequence[HostPort]
    """The addresses of the other brokers at which nodes now respond."""

    def describe(self, zookeeper: str) -> Iterator[str]:
        """Yields the lines of the status, and of how to continue or roll back. `zookeeper` is its address."""
        command = "barnabas migrate zookeeper"
        undo = f"{command} {zookeeper} --undo"
        undo_all = f"{undo} --config node-*.properties broker-*.properties"
        yield f"The cluster has left ZooKeeper. Its data there is of {self.since}, and no longer used."
        if self.old_brokers:
            yield f"Old brokers were started since, and serve nothing: {some_of(self.old_brokers)}. Stop them."
        if self.answering:
            yield f"The move is done: the new nodes answer at {some_of(self.answering)}."
            final = f"{command} --finalize --bootstrap-server {self.answering[0]}"
            yield f"To stay, run `{final}`. After that ZooKeeper can be turned off."
            yield f"To go back instead, stop all nodes, and run `{undo_all}`. Changes since then are kept."
            return
        if self.silent:
            yield f"The new nodes are down, or cannot be reached from here: no answer from {some_of(self.silent)}."
        yield "To go on, start them with the files that were written then: `barnabas serve node-ID.properties`."
        yield f"To go back, run `{undo_all}`; if no node was ever started, `{undo} --never-started`."

    def refusal(self, zookeeper: str, *reasons: str) -> MigrationError:
        return MigrationError("\n".join(["nothing was written.", *reasons, *self.describe(zookeeper)]))


def departure(tree: Tree, brokers: Sequence[OldBroker]) -> Departure | None:
    """Returns None for a cluster that is still in ZooKeeper. Otherwise it probes the brokers' addresses."""
    controller = tree.get(CONTROLLER)
    if controller is None or not is_claimed(tree):
        return None
    since = datetime.fromtimestamp(controller.modified_ms / 1000, UTC)
    old = tree.children(BROKERS)
    found = [_address(broker) for broker in brokers if str(broker.id) not in old]
    addresses = [address for address in found if address is not None]
    with ThreadPoolExecutor(AT_ONCE) as threads:
        responses = dict(zip(addresses, threads.map(_answers, addresses), strict=True))
    return Departure(
        f"{since:%Y-%m-%d %H:%M:%S} UTC",
        old,
        [address for address, is_there in responses.items() if not is_there],
        [address for address, is_there in responses.items() if is_there],
    )


def _address(broker: OldBroker) -> HostPort | None:
    """Returns the broker's address; None if its file has none."""
    for each in (*broker.advertised, *broker.listeners):
        if each.host not in (None, ANY_ADDRESS, "::"):
            return HostPort(each.host, each.port)
    return None


def _answers(address: HostPort) -> bool:
    try:
        socket.create_connection(address, ANSWER_S).close()
    except OSError:
        return False
    return True
