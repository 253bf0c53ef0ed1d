"""Reads from the brokers that respond, for displays that must work during an outage.

The rest of this package needs a response from every broker involved, and retries for a minute. This module instead
gives up on a broker after one failed request, and leaves that broker's data out of the results. The results can
therefore be incomplete. Never use them to decide on a change to the cluster.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Final

from client.client import Client
from client.coordinators import offline_coordinators
from client.errors import RefusedError, UnreachableError
from client.groups import Listing, list_groups_at
from client.offsets import Offset, leaders, offsets_from
from common.listing import some_of
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.ids import TopicPartition

if TYPE_CHECKING:
    from protocol.extensions.group_lag import GroupLag


BROKER_TIMEOUT_S: Final = 5.0
"""How long a broker may take for one request before it counts as unavailable."""
ELECTION_S: Final = 2.0
"""How long to retry an unavailable partition or coordinator, in case a leader election is in progress."""
PAUSE_S: Final = 0.2


class PartialReader:
    """Reads offsets and groups from the brokers that respond, and skips the other brokers.

    It reports each cause of missing data once, through the client's `warn`.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self.failed_brokers: set[int] = set()
        self.is_complete = True
        self._warnings: set[str] = set()
        self._has_waited = False

    def offsets(self, wanted: Mapping[TopicPartition, int]) -> dict[TopicPartition, Offset]:
        """Looks up an offset in each partition. `wanted` has the ListOffsets timestamp for each partition.

        A partition is left out of the result if its leader returns no offset.
        """
        found: dict[TopicPartition, Offset] = {}

        def attempt() -> list[str]:
            by_leader: dict[int, dict[TopicPartition, int]] = {}
            for partition, leader in leaders(self._client, {each.topic for each in wanted}).items():
                if leader is not None and partition in wanted and partition not in found:
                    by_leader.setdefault(leader, {})[partition] = wanted[partition]
            for some in self._ask_each(by_leader, lambda each: offsets_from(self._client, each, by_leader[each])):
                found.update(some)
            responding = [asked for leader, asked in by_leader.items() if leader not in self.failed_brokers]
            return [str(each) for asked in responding for each in asked if each not in found]

        if missing := self._repeat(attempt):
            self._warn(f"the leaders of {some_of(missing)} do not report offsets; too few replicas may be in sync")
        return found

    def groups(self, types: Collection[str] = ()) -> list[Listing]:
        """Returns the groups, sorted by id. A group is left out if its coordinator does not respond."""
        found: dict[str, Listing] = {}

        def list_at(broker: int) -> str | None:
            """Adds one broker's groups to `found`.

            Returns a label such as "broker 1" if the broker is still loading its groups, and otherwise None.
            """
            try:
                found.update((each.id, each) for each in list_groups_at(self._client, broker, types=types))
            except RefusedError as error:
                if not error.is_retriable:
                    raise
                return f"broker {broker}"
            return None

        def attempt() -> list[str]:
            loading = self._ask_each(self._client.retry(self._client.view).nodes, list_at)
            return loading + offline_coordinators(self._client, GROUP_METADATA_TOPIC)

        if missing := self._repeat(attempt):
            self._warn(f"the groups of {some_of(missing)} are not available")
        return [found[group] for group in sorted(found)]

    def time_lags(self) -> dict[str, GroupLag]:
        """Returns each group's lag measured in time, by group id, for the groups whose coordinator responds."""
        from client.time_lag import ask_time_lags

        def ask(broker: int) -> list[GroupLag]:
            try:
                return ask_time_lags(self._client, broker)
            except RefusedError:
                return []  # It is loading its groups.

        found = self._ask_each(self._client.retry(self._client.view).nodes, ask)
        return {each.group: each for of_broker in found for each in of_broker}

    def _repeat(self, attempt: Callable[[], list[str]]) -> list[str]:
        """Calls `attempt` until it has read everything or the time is up. Returns the names of the items still missing.

        `attempt` returns the names of the items that it could not read. The retries stop after ELECTION_S, which is
        enough for a leader election. Once this method has run out of time, it never retries again on this
        `PartialReader`.
        """
        until_s = time.monotonic() + ELECTION_S
        while (missing := attempt()) and not self._has_waited:
            self._has_waited = time.monotonic() > until_s
            self._client.pause(PAUSE_S)
        return missing

    def _ask_each[T](self, brokers: Iterable[int], request: Callable[[int], T | None]) -> list[T]:
        return [each for each in self._client.map(partial(self._ask, request=request), brokers) if each is not None]

    def _ask[T](self, broker: int, request: Callable[[int], T]) -> T | None:
        if broker in self.failed_brokers:
            return None
        try:
            with self._client.timeout(BROKER_TIMEOUT_S):
                return request(broker)
        except UnreachableError as error:
            self.failed_brokers.add(broker)
            self._warn(f"broker {broker} does not respond, so its part is unknown: {error}")
            return None

    def _warn(self, text: str) -> None:
        self.is_complete = False
        if text not in self._warnings:
            self._warnings.add(text)
            self._client.warn(text)
