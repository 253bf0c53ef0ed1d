"""Describes a group, and reads and deletes its offsets, using the APIs that match the group's type."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from client import share_groups, streams_groups
from client.client import Client
from client.errors import RefusedError, UnsupportedApiError
from client.groups import DEAD, SHARE, STREAMS, Group, Position, committed, delete_offsets, describe_coordinated
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

_DESCRIBED: Final = {SHARE: share_groups.describe_once, STREAMS: streams_groups.describe_once}
_NOT_THIS_TYPE: Final = (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNSUPPORTED_VERSION)


def find_group(client: Client, group: str) -> Group | None:
    """Describes the group with this id, whatever its type and protocol. Returns None if there is no such group."""
    try:
        found = describe_coordinated(client, group)
        if found.state != DEAD:
            return found
    except RefusedError as error:
        if error.code != ErrorCode.GROUP_ID_NOT_FOUND:
            raise
    return find_of_type(client, group, SHARE) or find_of_type(client, group, STREAMS)


def find_of_type(client: Client, group: str, group_type: str) -> Group | None:
    """Looks up a share group or a streams group, depending on `group_type`.

    Returns None if there is no such group, or if the cluster does not support the type.
    """
    try:
        return describe_of_type(client, group, group_type)
    except UnsupportedApiError:
        return None
    except RefusedError as error:
        if error.code not in _NOT_THIS_TYPE:
            raise
        return None


def describe_of_type(client: Client, group: str, group_type: str) -> Group:
    """Describes a share group or a streams group.

    Raises RefusedError with GROUP_ID_NOT_FOUND if there is no group of that type.
    """
    return client.retry(lambda: _DESCRIBED[group_type](client, client.coordinator(group), group))


def positions_of(client: Client, group: str, group_type: str) -> dict[TopicPartition, Position]:
    """Returns the committed offsets of a group, or the start offsets of a share group."""
    if group_type != SHARE:
        return committed(client, group)
    try:
        found = share_groups.start_offsets(client, group)
    except RefusedError as error:
        if error.code != ErrorCode.GROUP_ID_NOT_FOUND:
            raise
        return {}
    return {partition: position for partition, position in found.items() if position is not None}


def delete_positions(
    client: Client, group: str, group_type: str, partitions: Sequence[TopicPartition]
) -> dict[TopicPartition, int]:
    """Deletes a group's offsets in `partitions`, and returns an error code for each partition.

    A share group loses its offsets in all partitions of each topic that `partitions` names. Raises RefusedError if the
    request fails for the group as a whole.
    """
    if group_type != SHARE:
        return delete_offsets(client, group, partitions)
    codes = share_groups.delete_start_offsets(client, group, {each.topic for each in partitions})
    return {each: codes[each.topic] for each in partitions if each.topic in codes}
