"""The messages between a node and the process that applies its cluster file."""

from __future__ import annotations

import msgspec


class ApplyRequest(msgspec.Struct, frozen=True):
    node_id: int
    file: str
    registry_url: str | None
    """The node's own registry."""
    reads_environment: bool
    """Whether variables may name another registry."""
    is_new_cluster: bool
    expects_brokers: bool
    """Whether more brokers may join."""


class ApplyReport(msgspec.Struct, frozen=True, kw_only=True):
    changes: list[str] = []
    warnings: list[str] = []
    problems: list[str] = []
    """Why the file is not applied, or not completely."""
    is_temporary: bool = False
    """Whether a later attempt may succeed."""
