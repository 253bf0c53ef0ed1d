"""The private API call that reads a node's history of administrative changes, and the entries of that history.

Nodes also store `AuditEntry` and `Completeness` in a file. So add fields only at their end, and with a default.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec

ENTRIES_MAX: Final = 10_000
ROUTINE_ENTRIES_MAX: Final = 1000
"""Routine changes have their own limit, so that they do not push out the others."""
COUNT_MAX: Final = 1 << 30
CLAIMED_NAME_HEADER: Final = "barnabas-claimed-name"
"""The HTTP header that carries `AuditEntry.claimed_name`, percent-encoded, to a schema registry."""


class AuditEntry(msgspec.Struct, frozen=True, array_like=True, gc=False, tag=0):
    time_ms: int
    position: int
    """The change's place among the changes of the metadata, which is the same on all nodes, whatever their clocks say.

    It is twice the node's metadata offset. A change that is not itself in the metadata log comes after that offset, and
    so adds one.
    """
    principal: str
    claimed_name: str
    """The person who ran the command under `sudo`, according to the client. Nothing verifies it."""
    address: str
    client_id: str
    action: str
    fields: tuple[tuple[str, str], ...]
    is_routine: bool

    @property
    def order(self) -> tuple[int, int]:
        return self.position, self.time_ms


class Completeness(msgspec.Struct, frozen=True, array_like=True, order=True):
    """A history has every change from `since_ms` on."""

    since_ms: int
    reason: str
    """Why earlier changes may be missing, as words that can follow "node 1"."""


class ReadAudit(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    count: Annotated[int, msgspec.Meta(ge=0, le=COUNT_MAX)]
    """How many of the newest matching entries to return."""
    since_ms: int | None = None
    until_ms: int | None = None
    user: str | None = None
    """The author of the changes: a principal, with or without `User:` and `CN=`, or a claimed name."""
    topic: str | None = None
    with_routine: bool = False
    controller: int | None = None
    """If set, the broker passes the call on to this controller, because clients cannot reach controllers."""


class AuditReply(msgspec.Struct, kw_only=True):
    entries: list[AuditEntry]
    """Oldest first."""
    has_more: bool
    """Whether the node has older entries that match."""
    hidden_routine: int
    """The number of matching entries that are left out because the call lacks `with_routine`."""
    complete: Completeness
    voters: list[int]
    """The ids of the controllers that can become active, and so make changes."""
