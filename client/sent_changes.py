"""Tracks whether a call has sent a change, whose outcome is unknown if the call then times out.

Even an error response does not settle that: after NOT_CONTROLLER, the next controller may commit the records.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final

from protocol import apis
from protocol.schema import Message

_CHANGING_APIS: Final = frozenset(
    {
        *(apis.CREATE_TOPICS, apis.DELETE_TOPICS, apis.CREATE_PARTITIONS, apis.DELETE_RECORDS),
        *(apis.ALTER_CONFIGS, apis.INCREMENTAL_ALTER_CONFIGS, apis.ALTER_CLIENT_QUOTAS, apis.UPDATE_FEATURES),
        *(apis.CREATE_ACLS, apis.DELETE_ACLS, apis.ALTER_USER_SCRAM_CREDENTIALS),
        *(apis.CREATE_DELEGATION_TOKEN, apis.RENEW_DELEGATION_TOKEN, apis.EXPIRE_DELEGATION_TOKEN),
        *(apis.OFFSET_COMMIT, apis.OFFSET_DELETE, apis.DELETE_GROUPS, apis.LEAVE_GROUP),
        *(apis.ALTER_SHARE_GROUP_OFFSETS, apis.DELETE_SHARE_GROUP_OFFSETS, apis.WRITE_TXN_MARKERS),
        *(apis.ALTER_PARTITION_REASSIGNMENTS, apis.ALTER_REPLICA_LOG_DIRS, apis.ELECT_LEADERS),
        *(apis.UNREGISTER_BROKER, apis.UNREGISTER_CONTROLLER, apis.ADD_RAFT_VOTER, apis.REMOVE_RAFT_VOTER),
    }
)


@dataclass
class SentChanges:
    has_any: bool = False


_current: Final[ContextVar[SentChanges | None]] = ContextVar("sent_changes", default=None)
"""Each call inside `Client.map` has its own context, which begins as a copy of the enclosing one."""


@contextmanager
def track_changes() -> Iterator[SentChanges]:
    sent = SentChanges()
    with _current.set(sent):
        yield sent


def note_sent(request: Message) -> None:
    sent = _current.get()
    if sent is not None and _is_change(request):
        sent.has_any = True


def _is_change(request: Message) -> bool:
    if request.SPEC.key == apis.INIT_PRODUCER_ID:  # With an id, it aborts that id's open transaction.
        return getattr(request, "transactional_id", None) is not None
    return request.SPEC.key in _CHANGING_APIS and not getattr(request, "validate_only", False)
