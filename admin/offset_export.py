"""Finds the offsets of a group from which another group can continue, without skipping a record."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from client.any_group import positions_of
from client.client import Client
from client.errors import ClientError
from client.groups import SHARE
from client.offsets import Offsets, list_offsets
from protocol.constants import LATEST
from protocol.ids import TopicPartition


class Export(NamedTuple):
    offsets: Offsets
    may_repeat: list[TopicPartition]
    """The partitions of a queue in which finished records may follow the offset."""


def export_offsets(client: Client, group: str, group_type: str) -> Export:
    """Returns a group's committed offsets, or the offsets before which a queue has finished all records.

    A queue's stored start offset trails its finished records. A lag of 0 proves that all records up to the partition's
    end are finished, but only up to an end that was read before the lag.
    """
    positions = positions_of(client, group, group_type)
    if group_type != SHARE:
        return Export({each: position.offset for each, position in positions.items()}, [])
    ends: Offsets = {}
    idle = [each for each, position in positions.items() if position.lag == 0]
    with suppress(ClientError):  # The start offsets skip nothing.
        ends = {each: found.offset for each, found in list_offsets(client, dict.fromkeys(idle, LATEST)).items()}
    if ends:
        positions = positions_of(client, group, group_type)
    export = Export({}, [])
    for each, position in positions.items():
        if position.lag == 0 and each in ends:
            export.offsets[each] = max(ends[each], position.offset)
        else:
            export.offsets[each] = position.offset
            export.may_repeat.append(each)
    return export
