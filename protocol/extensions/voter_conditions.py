"""Health problems of a voter, such as a full disk or an expiring certificate.

Clients cannot reach a dedicated controller to ask about its health, so the problems travel in Raft messages. When a
voter fetches the metadata log, its request has one empty tagged field for each problem. The leader copies these fields
into the voter's entry of the DescribeQuorum response. Raft itself does not interpret them.

An expired certificate would be invisible without this report. The voter's open connections keep working, so the voter
looks healthy, but it cannot take part in the next election.
"""

from __future__ import annotations

from typing import Final

from protocol.extensions.tags import Tag, read_tag, set_tag
from protocol.schema import Message

type Conditions = tuple[Tag, ...]

_CONDITIONS: Final = (Tag.DISK_FULL, Tag.CERTIFICATE_EXPIRED, Tag.CERTIFICATE_EXPIRING)


def set_conditions(message: Message, conditions: Conditions) -> None:
    for tag in conditions:
        set_tag(message, tag)


def read_conditions(message: Message) -> Conditions:
    return tuple(tag for tag in _CONDITIONS if read_tag(message, tag) is not None)


def is_metadata_disk_full(message: Message) -> bool:
    return Tag.DISK_FULL in read_conditions(message)


def is_certificate_expired(message: Message) -> bool:
    return Tag.CERTIFICATE_EXPIRED in read_conditions(message)


def is_certificate_expiring(message: Message) -> bool:
    return Tag.CERTIFICATE_EXPIRING in read_conditions(message)
