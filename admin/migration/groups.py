"""Reads the source's groups, and commits their offsets at the destination.

Offsets are committed without their leader epochs. Those belong to the source, and would make Java's consumer wait for
a leader that never comes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from admin.migration.activity import GroupState
from admin.migration.cluster import Cluster
from client.any_group import find_group, positions_of, set_positions
from client.client import Client
from client.errors import DENIED, ClientError, RefusedError, UnsupportedApiError
from client.groups import SHARE, Group, Listing, commit, list_all_groups, stable_offsets
from common.listing import some_of
from protocol.acls import Operation
from protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse


def read_groups(source: Cluster, topics: Collection[str]) -> tuple[dict[str, GroupState], list[str]]:
    """Returns the groups that read these topics, and warnings about groups that the login may not see."""
    client, wanted = source.client, frozenset(topics)
    groups: dict[str, GroupState] = {}
    denied, warnings = [], []
    with source.naming_errors():
        if not _sees_all_groups(client):
            warnings.append("the source lists only the groups that the login may describe; others are not copied")
        listed = [each for each in list_all_groups(client) if each.reads_topics]
        for listing, outcome in client.map_outcomes(lambda each: _read_group(client, each, wanted), listed).items():
            if isinstance(outcome, RefusedError) and outcome.code in DENIED:
                denied.append(listing.id)
            elif isinstance(outcome, ClientError):
                raise ClientError(f"group {listing.id}: {outcome}")
            elif outcome.positions or outcome.members:
                groups[listing.id] = outcome
    if denied:
        warnings.append(f"the login may not describe group {some_of(denied, 50)} at the source, which is not copied")
    return groups, warnings


def _sees_all_groups(client: Client) -> bool:
    """Whether the login is known to have Describe on the cluster. Kafka tells that since 2.8."""
    request = DescribeClusterRequest(include_cluster_authorized_operations=True)
    try:
        granted = client.retry(lambda: client.ask(request, DescribeClusterResponse)).cluster_authorized_operations
    except UnsupportedApiError:
        return False
    return granted >= 0 and bool(granted & 1 << Operation.DESCRIBE)


def _read_group(client: Client, listing: Listing, topics: frozenset[str]) -> GroupState:
    positions = {
        key: each for key, each in positions_of(client, listing.id, listing.type).items() if key.topic in topics
    }
    group = find_group(client, listing.id)
    members = [] if group is None else list(_list_readers(group, topics, has_positions=bool(positions)))
    is_pending = bool(positions) and listing.type != SHARE and bool(stable_offsets(client, listing.id, positions)[1])
    return GroupState(listing.type, positions, members, is_pending)


def _list_readers(group: Group, topics: frozenset[str], *, has_positions: bool) -> Iterator[str]:
    """Yields the members that may read the topics. A group may go on reading the topics of a later wave."""
    for member in group.members:
        # During a rebalance, and in a streams group, the topics of a member are unknown.
        if member.topics & topics or (has_positions and not member.topics):
            yield member.name


def find_running(client: Client, names: Collection[str]) -> list[str]:
    """Returns those of the groups that have members."""
    found = client.map_by_key(lambda name: find_group(client, name), names)
    return sorted(name for name, group in found.items() if group is not None and group.members)


def drop_known(client: Client, groups: Mapping[str, GroupState], unused: Collection[str]) -> dict[str, GroupState]:
    """Returns the groups' positions to commit.

    The `unused` topics are writable, so their positions must not replace any that the destination already has.
    """

    def drop(name: str) -> GroupState:
        group = groups[name]
        if not any(key.topic in unused for key in group.positions):
            return group
        known = positions_of(client, name, group.type)
        kept = {key: each for key, each in group.positions.items() if key.topic not in unused or key not in known}
        return group._replace(positions=kept)

    return {name: group for name, group in client.map_by_key(drop, groups).items() if group.positions}


def commit_groups(client: Client, groups: Mapping[str, GroupState]) -> None:
    def commit_one(name: str) -> None:
        group = groups[name]
        offsets = {key: each.offset for key, each in group.positions.items()}
        if group.type == SHARE:
            set_positions(client, name, SHARE, offsets)
        else:
            commit(client, name, offsets, metadata={key: each.metadata for key, each in group.positions.items()})

    for name, outcome in client.map_outcomes(commit_one, groups).items():
        if outcome is not None:
            raise ClientError(f"The offsets of group {name} cannot be committed, so no topic was finished: {outcome}")
