"""The header with the facts about a classic group that Kafka's GroupMetadataValue has no field for.

Apache Kafka, earlier releases and tools such as CMAK and Burrow ignore the header. A record that one of them writes has
none, and then the defaults apply. The header is left out if it would hold only defaults.
"""

from __future__ import annotations

from typing import Final

import msgspec
from msgspec.structs import asdict

from protocol.coordinator.group import GroupMetadataValue
from protocol.extensions.serialization import to_msgpack
from protocol.records.record import Header
from protocol.schema import Message

GROUP_DETAILS_HEADER: Final = "groupDetails"
"""`protocol/native/topic_id.c` has this name too."""


class GroupDetails(msgspec.Struct, frozen=True, omit_defaults=True):
    """The header's content, which is stored as MessagePack."""

    protocols: tuple[tuple[tuple[str, ...], tuple[int, ...]], ...] = ()
    """Each list of protocol (assignor) names, with the indexes of the record's members that have sent it.

    Members that support only the group's protocol are left out. So is each protocol's metadata, which could make a
    large group's record exceed `max.message.bytes`.
    """
    missing_topics: tuple[str, ...] = ()
    """The subscribed topics that the leader could not assign, because they did not exist."""
    had_commits: bool = False
    """Whether the group had committed offsets when one of its topics was deleted."""

    def index_protocols(self) -> dict[int, tuple[str, ...]]:
        return {index: names for names, indexes in self.protocols for index in indexes}


NO_DETAILS: Final = GroupDetails()


class _DetailedValue(GroupMetadataValue, kw_only=True):
    """A value with its header, in memory. The C extension does not know this class, and so leaves it to Python."""

    details: GroupDetails


def details_of(value: Message | None) -> GroupDetails:
    return value.details if isinstance(value, _DetailedValue) else NO_DETAILS


def with_details(value: GroupMetadataValue, details: GroupDetails) -> GroupMetadataValue:
    fields = asdict(value)
    fields.pop("details", None)
    return GroupMetadataValue(**fields) if details == NO_DETAILS else _DetailedValue(**fields, details=details)


def detach_details(value: Message | None) -> tuple[Message | None, list[Header]]:
    """Returns a record's value as Kafka defines it, and the header with its details, if it has any."""
    if not isinstance(value, _DetailedValue):
        return value, []
    return with_details(value, NO_DETAILS), [(GROUP_DETAILS_HEADER, to_msgpack(value.details))]


def decode_details(content: bytes) -> GroupDetails:
    """Decodes the header. An unreadable one counts as missing, because the group works without it."""
    try:
        return msgspec.msgpack.decode(content, type=GroupDetails)
    except msgspec.DecodeError, UnicodeDecodeError:
        return NO_DETAILS
