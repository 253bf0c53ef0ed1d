"""Gives the destination the offsets and settings of the source's groups.

Offsets are committed without their leader epochs. Those belong to the source, and would make Java's consumer wait for
a leader that never comes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

from admin.migration.activity import GroupState
from admin.migration.cluster import read_configs
from admin.migration.groups import quote_empty
from admin.migration.migration import Migration
from admin.migration.plan import Action
from admin.offsets import move_offsets
from client.any_group import positions_of
from client.client import Client
from client.configs import GROUP, Resource, alter_many_configs
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.features import describe_features
from client.groups import DEAD, EMPTY, SHARE, Listing, Position, list_all_groups
from common.listing import some_of
from protocol.errors import ErrorCode
from protocol.features import SHARE_VERSION
from protocol.ids import TopicPartition

METADATA_LIMIT_KEY: Final = "offset.metadata.max.bytes"
_WITHOUT_GROUP_SETTINGS: Final = (ErrorCode.INVALID_REQUEST, ErrorCode.UNSUPPORTED_VERSION)
"""The errors of Kafka before 4.0, whose groups have no settings."""


class OwnGroup(NamedTuple):
    """A group of the destination."""

    listing: Listing
    positions: Mapping[TopicPartition, Position]


class Transfer(NamedTuple):
    groups: dict[str, GroupState]
    obstacles: list[str]
    """A sentence for each group that cannot get its offsets."""


def read_own_groups(client: Client, topics: Collection[str]) -> dict[str, OwnGroup]:
    listed, wanted = {each.id: each for each in list_all_groups(client)}, frozenset(topics)

    def read(name: str) -> OwnGroup:
        positions = positions_of(client, name, listed[name].type)
        return OwnGroup(listed[name], {key: each for key, each in positions.items() if key.topic in wanted})

    return client.map_by_key(read, listed)


def plan_transfer(migration: Migration, groups: Mapping[str, GroupState]) -> Transfer:
    """Chooses the offsets to commit, and finds what would make a commit fail. Changes nothing."""
    ours = read_own_groups(migration.destination.client, [each.name for each in migration.moving])
    # The unused topics are writable, so their positions must not replace any that the destination already has.
    unused = {each.name for each in migration.select(Action.UNUSED)}
    wanted = {}
    for name, group in groups.items():
        known = ours[name].positions if name in ours else {}
        if kept := {key: each for key, each in group.positions.items() if key.topic not in unused or key not in known}:
            wanted[name] = group._replace(positions=kept)
    for name, (_, positions) in ours.items():
        theirs = groups[name].positions if name in groups else {}
        if own := sorted(key for key in positions if key not in theirs and key.topic not in unused):
            migration.reporter.warn(
                f"group {name} has committed in {some_of(own)} here, but gets no offsets there from the source. It "
                "continues at its own, unless you reset them with `barnabas group seek`"
            )
    for name in sorted({*migration.choices.groups} - groups.keys()):
        migration.reporter.warn(f"group {name} has no offsets in these topics at the source, or is excluded")
    return Transfer(wanted, list(_find_obstacles(migration, wanted, ours)) if wanted else [])


def _find_obstacles(
    migration: Migration, groups: Mapping[str, GroupState], ours: Mapping[str, OwnGroup]
) -> Iterator[str]:
    destination = migration.destination
    length_max = int(destination.read_broker_setting(METADATA_LIMIT_KEY))
    serves_queues = describe_features(destination.client)[SHARE_VERSION].level > 0
    for name, group in groups.items():
        listing = ours[name].listing if name in ours else None
        length = max(len(each.metadata) for each in group.positions.values())
        if listing is not None and listing.state not in (EMPTY, DEAD):
            problem = "has members at the destination, and so cannot get its offsets. Stop them"
        elif listing is not None and (listing.type == SHARE) != (group.type == SHARE):
            problem = f"is a {group.type} group at the source, and a {listing.type} group here. Delete the group here"
        elif group.type == SHARE and not serves_queues:
            problem = f"is a share group, which needs the feature {SHARE_VERSION} here (`barnabas cluster upgrade`)"
        elif length > length_max:
            problem = (
                f"has committed {length:,} bytes of metadata, and this cluster allows {length_max:,}. Raise "
                f"{METADATA_LIMIT_KEY} in server.properties of every node, and restart them"
            )
        else:
            continue
        yield f"group {quote_empty(name)} {problem}"


def copy_group_settings(migration: Migration, names: Collection[str], *, validate_only: bool = False) -> None:
    """Gives the groups those of their settings that they lack here, and names all that they do not get."""
    client, warn = migration.destination.client, migration.reporter.warn
    named = [name for name in names if name]
    try:
        found, cause = _read_settings(migration.source.client, named), "the login may not read them"
    except ClientError as error:
        found, cause = {}, str(error)
    if unreadable := [name for name in named if name not in found]:
        warn(f"the source's settings of group {some_of(unreadable, 50)} are not copied: {cause}")
    theirs = {name: each for name, each in found.items() if each}
    own, missing = _read_settings(client, theirs), {}
    for name in theirs:
        ours = own.get(name, {})
        if differing := [
            f"{key}={ours[key]} instead of {text}" for key, text in theirs[name].items() if ours.get(key, text) != text
        ]:
            warn(f"unlike the source, group {name} has {', '.join(differing)}")
        if lacked := {key: text for key, text in theirs[name].items() if key not in ours}:
            missing[Resource(GROUP, name)] = lacked
    for resource in alter_many_configs(client, missing, validate_only=validate_only):
        for key, text in missing[resource].items():  # One rejected setting must not cost the others.
            for refusal in alter_many_configs(client, {resource: {key: text}}, validate_only=validate_only).values():
                warn(f"group {resource.name} does not get the source's setting {key}={text}: {refusal}")


def _read_settings(client: Client, names: Collection[str]) -> dict[str, dict[str, str]]:
    """Returns the groups' own settings. Leaves out the groups whose settings the login may not read."""
    try:
        return {name: dict(each.own) for name, each in read_configs(client, GROUP, names).items()}
    except (UnsupportedApiError, RefusedError) as error:
        if isinstance(error, RefusedError) and error.code not in _WITHOUT_GROUP_SETTINGS:
            raise
        return {name: {} for name in names}


def commit_groups(client: Client, groups: Mapping[str, GroupState]) -> None:
    def commit_one(name: str) -> None:
        group = groups[name]
        offsets = {key: each.offset for key, each in group.positions.items()}
        move_offsets(client, name, group.type, offsets, {key: each.metadata for key, each in group.positions.items()})

    for name, outcome in client.map_outcomes(commit_one, groups).items():
        if outcome is not None:
            raise ClientError(f"The offsets of group {name} cannot be committed, so no topic was finished: {outcome}")
