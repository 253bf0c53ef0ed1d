"""The messages between a node and the helper process that applies the node's cluster file.

A cluster file declares resources such as topics. The node sends an ApplyRequest. The helper process sends a
FileContent, any number of PeerRequests, and an ApplyReport.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import Any, Final

import msgspec

HISTORY_KEY: Final = "barnabas.apply.history"
"""The setting in which each broker stores its history of applied cluster files (`commands/cluster_file/history.py`)."""


class Action(Enum):
    READ = auto()
    COMPARE = auto()
    APPLY = auto()


class ApplyRequest(msgspec.Struct, frozen=True):
    node_id: int
    file: str
    registry_url: str | None
    """The URL of the node's own schema registry, if it has one."""
    reads_environment: bool
    """Whether the helper process may take the schema registry's URL and client settings from environment variables."""
    is_new_cluster: bool
    expects_brokers: bool
    """Whether more brokers may still join the cluster."""
    action: Action = Action.APPLY
    running_brokers: list[int] = []
    histories: dict[int, str] = {}
    """Each broker's history of applied cluster files (the value of HISTORY_KEY), by broker id."""


class FileContent(msgspec.Struct, frozen=True):
    topics: list[Any]
    """The topics that the cluster file declares, each as an entry of a CreateTopics request."""
    schema_files: list[str]


class PeerRequest(msgspec.Struct, frozen=True):
    """Asks the node to send `request` to another broker, on behalf of the helper process that applies the cluster file.

    The node gives the helper process the broker's response, or an error message.
    """

    broker: int
    request: Any


class ApplyReport(msgspec.Struct, frozen=True, kw_only=True):
    changes: list[str] = []
    withheld: list[str] = []
    skipped: list[str] = []
    warnings: list[str] = []
    problems: list[str] = []
    """The reasons why the cluster file was not applied, or was applied only partly."""
    possible_topics: list[str] = []
    """If the cluster file cannot be parsed, a guess at the names of the topics that it declares. Otherwise empty."""
    is_temporary: bool = False
    """Whether a later attempt to apply the cluster file may succeed."""
