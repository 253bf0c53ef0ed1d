"""Reconstructs rebalances, with the members that joined and left, from the records of `__consumer_offsets`.

For a classic group, the coordinator writes one record per generation, which lists the members. For a consumer
(KIP-848), share or streams group, it writes a record for each member that joins or leaves. Then it writes a record for
the new epoch. These are Kafka's own records, so this module also works with Apache Kafka. The history goes back only as
far as the log does. The records do not show whether a member left the group or its session timed out.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from protocol.coordinator.group import (
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue,
    GroupMetadataKey,
    GroupMetadataValue,
)
from protocol.coordinator.serde import GROUP_RECORDS
from protocol.coordinator.share_group import (
    ShareGroupMemberMetadataKey,
    ShareGroupMemberMetadataValue,
    ShareGroupMetadataKey,
    ShareGroupMetadataValue,
)
from protocol.coordinator.streams_group import (
    StreamsGroupMemberMetadataKey,
    StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataKey,
    StreamsGroupMetadataValue,
)
from protocol.errors import DecodeError
from protocol.records.record import Record
from protocol.schema import Message

_REGISTRY_PROTOCOL: Final = "sr"
_TYPES = frozenset({2, 3, 5, 10, 11, 17, 19})
_MEMBER_KEYS: Final = (ConsumerGroupMemberMetadataKey, ShareGroupMemberMetadataKey, StreamsGroupMemberMetadataKey)
_MEMBERS: Final = (ConsumerGroupMemberMetadataValue, ShareGroupMemberMetadataValue, StreamsGroupMemberMetadataValue)
_EPOCH_KEYS: Final = (ConsumerGroupMetadataKey, ShareGroupMetadataKey, StreamsGroupMetadataKey)
_EPOCHS: Final = (ConsumerGroupMetadataValue, ShareGroupMetadataValue, StreamsGroupMetadataValue)


class Member(NamedTuple):
    id: str
    client_id: str
    host: str
    instance_id: str | None

    def __str__(self) -> str:
        name = self.client_id if not self.instance_id else f"{self.client_id} ({self.instance_id})"
        return f"{name} at {self.host.removeprefix('/')}" if self.host else name


class Rebalance(NamedTuple):
    """One rebalance of a group, which starts a new generation."""

    group: str
    generation: int
    timestamp_ms: int
    joined: list[Member] | None
    """The members that joined. This field and `left` are None if no earlier generation is known."""
    left: list[Member] | None
    members: int
    is_harmless: bool = False
    """Whether the rebalance pauses no consumer.

    This is true for share groups, whose members revoke no partitions. It is also true for the group of the schema
    registries, which rebalances whenever a node restarts. The registries consume nothing through that group, and use it
    only to elect a leader.
    """


def rebalances(records: Iterable[Record]) -> Iterator[Rebalance]:
    """Yields the rebalances that these `__consumer_offsets` records show, in order.

    When a group switches to another rebalance protocol while it has members, the coordinator writes a second record
    with the same generation. That record is not counted as a rebalance.
    """
    latest: dict[str, Rebalance] = {}
    for each in _read_generations(records):
        before = latest.get(each.group)
        if before is None or not before.members or before.generation != each.generation:
            latest[each.group] = each
            yield each


def _read_generations(records: Iterable[Record]) -> Iterator[Rebalance]:
    classic: dict[str, GroupMetadataValue] = {}
    members: dict[str, dict[str, Member]] = {}
    changes: dict[str, tuple[list[Member], list[Member]]] = {}
    for record in records:
        decoded = _decode_record(record)
        if decoded is None:
            continue
        key, value = decoded
        if isinstance(key, GroupMetadataKey):
            if isinstance(value, GroupMetadataValue):
                before = classic.get(key.group)
                classic[key.group] = value
                is_new = value.generation == 0  # The group was made, and its first member is about to join.
                if not is_new and (before is None or before.generation != value.generation):
                    yield _classic(key.group, record.timestamp, before, value)
            else:
                classic.pop(key.group, None)
        elif isinstance(key, _MEMBER_KEYS):
            known = members.setdefault(key.group_id, {})
            joined, left = changes.setdefault(key.group_id, ([], []))
            if isinstance(value, _MEMBERS):
                member = Member(key.member_id, value.client_id, value.client_host, getattr(value, "instance_id", None))
                if key.member_id not in known:
                    joined.append(member)
                known[key.member_id] = member
            else:
                left.append(known.pop(key.member_id, Member(key.member_id, key.member_id, "", None)))
        elif isinstance(key, _EPOCH_KEYS) and isinstance(value, _EPOCHS):
            joined, left = _without_restarts(*changes.pop(key.group_id, ([], [])))
            count, is_shared = len(members.get(key.group_id, {})), isinstance(key, ShareGroupMetadataKey)
            yield Rebalance(key.group_id, value.epoch, record.timestamp, joined, left, count, is_shared)


def _without_restarts(joined: list[Member], left: list[Member]) -> tuple[list[Member], list[Member]]:
    """Returns `joined` and `left` without the static members that have only restarted.

    A restart replaces the member id, but causes no rebalance.
    """
    joined, gone = list(joined), []
    for member in left:
        successors = (each for each in joined if each.instance_id == member.instance_id and each.id != member.id)
        if member.instance_id is not None and (successor := next(successors, None)):
            joined.remove(successor)
        else:
            gone.append(member)
    return joined, gone


def _classic(group: str, timestamp_ms: int, before: GroupMetadataValue | None, value: GroupMetadataValue) -> Rebalance:
    now = _members(value)
    is_election = value.protocol_type == _REGISTRY_PROTOCOL
    if before is None:
        return Rebalance(group, value.generation, timestamp_ms, None, None, len(now), is_election)
    then = _members(before)
    joined = [member for member_id, member in now.items() if member_id not in then]
    left = [member for member_id, member in then.items() if member_id not in now]
    return Rebalance(group, value.generation, timestamp_ms, joined, left, len(now), is_election)


def _members(value: GroupMetadataValue) -> dict[str, Member]:
    return {
        each.member_id: Member(each.member_id, each.client_id, each.client_host, each.group_instance_id)
        for each in value.members
    }


def _decode_record(record: Record) -> tuple[Message, Message | None] | None:
    """Returns the key and value of a `__consumer_offsets` record about group membership. Returns None for any other
    record, or one that cannot be decoded.
    """
    key = record.key
    if key is None or int.from_bytes(key[:2], "big") not in _TYPES:
        return None
    try:
        decoded = GROUP_RECORDS.decode(key, record.value)
    except DecodeError:
        return None
    return decoded.key, decoded.value
