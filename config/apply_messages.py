"""The messages between a node and the process that applies its cluster file.

The node sends an ApplyRequest. The process sends a FileContent, any number of PeerRequests, and an ApplyReport.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Any, Final

import msgspec

HISTORY_KEY: Final = "barnabas.apply.history"
"""The setting in which each broker keeps its record of `commands/cluster_file/history.py`."""


class Action(Enum):
    READ = auto()
    COMPARE = auto()
    APPLY = auto()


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
    action: Action = Action.APPLY
    running_brokers: list[int] = []
    histories: dict[int, str] = {}
    """The value of HISTORY_KEY by broker."""


class FileContent(msgspec.Struct, frozen=True):
    topics: list[Any]
    """Each is a topic of a CreateTopics request."""
    schema_files: list[str]


class PeerRequest(msgspec.Struct, frozen=True):
    """A request for another broker. The node returns the response, or the text of an error."""

    broker: int
    request: Any


class ApplyReport(msgspec.Struct, frozen=True, kw_only=True):
    changes: list[str] = []
    withheld: list[str] = []
    skipped: list[str] = []
    warnings: list[str] = []
    problems: list[str] = []
    """Why the file is not applied, or not completely."""
    possible_topics: list[str] = []
    """The words of an invalid file, any of which may declare a topic."""
    is_temporary: bool = False
    """Whether a later attempt may succeed."""
