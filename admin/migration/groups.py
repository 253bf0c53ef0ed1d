"""Reads the source's groups.

Some sources, such as Azure Event Hubs, list a group only while it has members, which it must not have at the finish. So
every run that copies stores the names that it sees, and the finish also asks for those.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import NamedTuple

from admin.migration.activity import GroupState
from admin.migration.migration import Migration
from admin.migration.plan import matches
from admin.migration.stored_state import GROUPS_MAX
from client.any_group import find_group, positions_of
from client.client import Client
from client.cluster import has_cluster_permission
from client.errors import ClientError, RefusedError
from client.groups import CLASSIC, EMPTY, SHARE, Group, Listing, list_all_groups, stable_offsets
from common.listing import some_of
from protocol.acls import Operation
from protocol.errors import ErrorCode


class SourceGroups(NamedTuple):
    groups: dict[str, GroupState]
    """The groups with offsets in the topics."""
    obstacles: list[str]
    """A sentence for each group that cannot be read."""


def remember_groups(migration: Migration) -> None:
    try:
        types = {name: each.type for name, each in _list_groups(migration).items()}
    except ClientError as error:  # Records can be copied without them, and the finish lists them again.
        migration.reporter.warn(str(error))
        return
    if excess := migration.stored.store_groups(migration.cluster_id, types):
        migration.reporter.warn(
            f"only {GROUPS_MAX:,} groups are remembered, so the finish copies {some_of(excess)} only if the source "
            "still lists them, or --group names them"
        )


def _list_groups(migration: Migration) -> dict[str, Listing]:
    with migration.source.naming_errors():
        return {each.id: each for each in list_all_groups(migration.source.client) if each.reads_topics}


def read_groups(migration: Migration, topics: Collection[str]) -> SourceGroups:
    """Reads the groups that the source lists, that earlier runs have seen, or that the user has named."""
    client, choices, wanted = migration.source.client, migration.choices, frozenset(topics)
    if not wanted:
        return SourceGroups({}, [])
    known = dict.fromkeys(choices.groups, CLASSIC) | migration.stored.list_groups(migration.cluster_id)
    listings = {name: Listing(name, "", "", group_type) for name, group_type in known.items()} | _list_groups(migration)
    chosen = [each for name, each in sorted(listings.items()) if not matches(name, choices.excluded_groups)]
    with migration.source.naming_errors():
        if not has_cluster_permission(client, Operation.DESCRIBE):
            migration.reporter.warn(
                "the source may list only the groups that the login may describe; add others with --group"
            )
    if chosen:
        client.note_groups()
    found = SourceGroups({}, [])
    for (name, *_), outcome in client.map_outcomes(lambda each: _read_group(client, each, wanted), chosen).items():
        if isinstance(outcome, ClientError):
            found.obstacles.append(f"group {quote_empty(name)} cannot be read at the source: {outcome}")
        elif outcome.positions:
            found.groups[name] = outcome
        elif outcome.members:
            migration.reporter.warn(f"group {name} reads at the source, but has no offsets to copy")
        elif outcome.hides_topics:
            migration.reporter.warn(f"group {name} is rebalancing and may read the topics, but has no offsets to copy")
    return found


def quote_empty(name: str) -> str:
    """Old Java consumers without a group.id commit under the empty name."""
    return name or "''"


def _read_group(client: Client, listing: Listing, topics: frozenset[str]) -> GroupState:
    name, group_type = listing.id, listing.type
    try:
        positions = {key: each for key, each in positions_of(client, name, group_type).items() if key.topic in topics}
    except RefusedError as error:
        if error.code != ErrorCode.GROUP_ID_NOT_FOUND:  # For an unknown group, Apache Kafka returns no offsets instead.
            raise
        return GroupState(group_type, {})
    try:
        # The empty name can be neither joined nor described.
        group = find_group(client, name) if name and listing.state != EMPTY else None
    except ClientError:
        if positions:
            raise
        group = None
    members = [] if group is None else list(_list_readers(group, topics, has_positions=bool(positions)))
    is_pending = bool(positions) and group_type != SHARE and bool(stable_offsets(client, name, positions)[1])
    return GroupState(group_type, positions, members, is_pending, group is not None and group.hides_topics)


def _list_readers(group: Group, topics: frozenset[str], *, has_positions: bool) -> Iterator[str]:
    """Yields the members that may read the topics. A group may go on reading the topics of a later wave."""
    for member in group.members:
        # During a rebalance, and in a streams group, the topics of a member are unknown.
        if member.topics & topics or (has_positions and not member.topics):
            yield member.name
