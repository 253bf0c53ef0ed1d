"""Finds out whether a list of groups or transactions is complete.

Groups are stored in the internal topic `__consumer_offsets`, and each broker lists only the groups in the partitions
that it leads. If a partition has no leader, its groups are missing from the list, and no broker reports an error. The
same holds for transactions and their internal topic. Apache Kafka's admin client does not check for this.

Some commands, such as `group export`, need the whole list. They wait for the partition to get a leader, and fail if it
gets none. The check works only if the user may describe the internal topic.
"""

from __future__ import annotations

from collections.abc import Callable

from client.client import Client
from client.errors import RefusedError, UnreachableError
from client.offsets import leaders
from common.listing import some_of
from protocol.ids import TopicPartition


def offline_coordinators(client: Client, topic: str) -> list[str]:
    """Returns the names of the leaderless partitions of an internal topic."""
    return [str(partition) for partition, leader in sorted(_leaders(client, topic).items()) if leader is None]


def list_completely[T](client: Client, topic: str, list_all: Callable[[], T]) -> T:
    """Calls `list_all`, which lists groups or transactions, and makes sure that no coordinator was missed.

    `topic` is the coordinators' internal topic. Each of its partitions must have the same live leader before and after
    the call, or the call is repeated. Raises UnreachableError on timeout.
    """

    def attempt() -> T:
        before = _leaders(client, topic)
        alive = client.fresh_view().nodes
        if offline := [str(partition) for partition, leader in sorted(before.items()) if leader not in alive]:
            raise UnreachableError(f"there is no coordinator for {some_of(offline)}")
        found = list_all()
        if _leaders(client, topic) != before:
            raise UnreachableError(f"the coordinators of {topic} are changing")
        return found

    return client.retry(attempt)


def _leaders(client: Client, topic: str) -> dict[TopicPartition, int | None]:
    try:
        return leaders(client, [topic])
    except RefusedError:
        return {}  # Listing needs no permission for this topic.
