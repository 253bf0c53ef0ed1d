"""Finds the groups and queues that have offsets in some topics, and says whether others could be missing."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from itertools import batched
from typing import Final, NamedTuple

from client.client import Client
from client.cluster import has_cluster_permission
from client.coordinators import list_completely
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.group_offsets import committed_at, start_offsets_at
from client.groups import DEAD, EMPTY, SHARE, Listing, committed, list_groups_at
from client.subscriptions import Subscriptions, ask_subscriptions
from client.topics import find_hidden_topics
from protocol.acls import Operation
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

TIMEOUT_S: Final = 10.0
"""How long a question waits for a broker. What is still missing then counts as unknown."""
GROUPS_PER_REQUEST: Final = 500

_Outcomes = Mapping[str, Mapping[TopicPartition, int | None] | ClientError]


class Reader(NamedTuple):
    id: str
    type: str
    offsets: Mapping[TopicPartition, int | None]
    """The offset before which everything is read, in the partitions that the group knows. None if it is unknown."""


class Readers(NamedTuple):
    groups: Sequence[Reader] = ()
    missing_permission: str | None = None
    """A permission, such as `describe cluster`, without which groups may be hidden from the login."""
    failure: str | None = None
    """Why some groups could not be read, such as a coordinator that does not respond."""
    members: Mapping[str, Collection[str] | None] = {}
    """The topics that each running group subscribes to, or None if they are unknown. Empty unless asked for."""

    @property
    def is_complete(self) -> bool:
        return self.missing_permission is None and self.failure is None

    def describe_gaps(self) -> Iterator[str]:
        if self.failure is not None:
            yield f"Not all groups could be checked: {self.failure}."
        if self.missing_permission is not None:
            yield f"Groups may be hidden, because this login has no right to {self.missing_permission}."


def find_readers(client: Client, topics: Collection[str], *, with_members: bool = False) -> Readers:
    """Returns the readers of the topics, sorted by id. Failures are part of the result, and are not raised.

    A consumer without committed offsets is seen only `with_members`. One whose offsets have expired is not seen.
    """
    wanted = frozenset(topics)
    found: dict[str, Reader] = {}
    errors: dict[str, ClientError] = {}
    members: Subscriptions = {}

    def read_at(broker: int) -> None:
        listed = list_groups_at(client, broker)
        if with_members:  # Before the offsets, or a member could commit and leave between the two.
            members.update(_read_members(client, broker, listed))
        types = {each.id: each.type for each in listed}
        for group, outcome in _read_offsets(client, broker, types, wanted):
            if not isinstance(outcome, ClientError):
                if outcome:
                    found[group] = Reader(group, types[group], outcome)
            elif not isinstance(outcome, RefusedError) or outcome.is_retriable:
                raise outcome
            elif outcome.code != ErrorCode.GROUP_ID_NOT_FOUND:
                errors[group] = outcome

    missing = failure = None
    try:
        with client.timeout(TIMEOUT_S):
            missing = _find_missing_permission(client)
            list_completely(client, GROUP_METADATA_TOPIC, lambda: list(client.map(read_at, client.view().nodes)))
    except ClientError as error:
        failure = str(error)
    for group, refusal in sorted(errors.items()):
        if isinstance(refusal, RefusedError) and refusal.missing_permission:
            missing = missing or refusal.missing_permission
        else:
            failure = failure or f"group {group}: {refusal}"
    return Readers([found[group] for group in sorted(found)], missing, failure, members)


def _read_members(client: Client, broker: int, listed: Sequence[Listing]) -> Subscriptions:
    running = {each.id: each for each in listed if each.reads_topics and each.state not in (EMPTY, DEAD)}
    found = ask_subscriptions(client, broker, {group: each.type for group, each in running.items()})
    return {group: found.get(group) for group in running}


def _find_missing_permission(client: Client) -> str | None:
    if not has_cluster_permission(client, Operation.DESCRIBE):
        return "describe cluster"
    # Only this topic's leaders show that no coordinator is offline.
    return f"describe topic {GROUP_METADATA_TOPIC}" if find_hidden_topics(client, [GROUP_METADATA_TOPIC]) else None


def _read_offsets(
    client: Client, broker: int, types: Mapping[str, str], topics: Collection[str]
) -> Iterator[tuple[str, Mapping[TopicPartition, int | None] | ClientError]]:
    queues = [group for group in types if types[group] == SHARE]
    others = [group for group in types if types[group] != SHARE]
    for groups, read in ((queues, _read_queues), (others, _read_groups)):
        for batch in batched(groups, GROUPS_PER_REQUEST, strict=False):
            yield from read(client, broker, batch, topics).items()


def _read_queues(client: Client, broker: int, groups: Sequence[str], topics: Collection[str]) -> _Outcomes:
    return {
        group: found
        if isinstance(found, RefusedError)
        else {key: None if each is None else each.offset for key, each in found.items() if key.topic in topics}
        for group, found in start_offsets_at(client, broker, groups).items()
    }


def _read_groups(client: Client, broker: int, groups: Sequence[str], topics: Collection[str]) -> _Outcomes:
    try:
        return committed_at(client, broker, groups, topics)
    except UnsupportedApiError:
        return client.map_outcomes(partial(_read_group, client, topics), groups)


def _read_group(client: Client, topics: Collection[str], group: str) -> Mapping[TopicPartition, int | None]:
    return {key: each.offset for key, each in committed(client, group).items() if key.topic in topics}
