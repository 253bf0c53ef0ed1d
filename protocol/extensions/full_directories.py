"""A tagged field of BrokerHeartbeat, in which a broker lists the ids of the log directories whose disk is full."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from protocol.extensions.tags import Tag, read_tag, set_tag
from protocol.ids import Uuid
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest

_ID_BYTES: Final = 16


def set_full_directories(request: BrokerHeartbeatRequest, directories: Collection[Uuid]) -> None:
    if directories:
        set_tag(request, Tag.DISK_FULL, b"".join(sorted(directories)))


def read_full_directories(request: BrokerHeartbeatRequest) -> frozenset[Uuid]:
    data = read_tag(request, Tag.DISK_FULL) or b""
    return frozenset(Uuid(data[start : start + _ID_BYTES]) for start in range(0, len(data), _ID_BYTES))
