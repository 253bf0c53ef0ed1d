"""What a broker knows about the cluster file, in which the operator declares topics and settings.
`broker/process/cluster_file.py` keeps this state up to date."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from broker.environment.environment import Clock
from protocol.extensions.apply_status import ApplyStatus
from protocol.messages.create_topics import CreateTopicsRequest

REASON_CHARACTERS_MAX: Final = 2000


class ClusterFileState:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._status: ApplyStatus | None = None
        self._since_s = 0.0
        self.topics: Mapping[str, CreateTopicsRequest.CreatableTopic] = {}
        """The topics that the cluster file declares, as CreateTopics entries by name."""
        self.unknown_topics: set[str] = set()
        """The topics that must not be auto-created for now. The cluster file may declare settings for them, but the
        file is invalid, so these settings are unknown.
        """
        self.defers_auto_creation = False
        """Whether the auto-creation of topics is suspended.

        It is suspended until this broker knows which topics the cluster file declares. It is also suspended while the
        file is being applied to an empty cluster. That way, the file's defaults are set before any topic is created.
        """

    def status(self) -> ApplyStatus | None:
        """Returns this broker's progress in applying the cluster file, which declares topics and settings. Returns None
        if this broker has no such file."""
        return self._status and replace(self._status, age_ms=round((self._clock.monotonic() - self._since_s) * 1000))

    def update(self, status: ApplyStatus) -> None:
        if self._status is None or self._status.state is not status.state:
            self._since_s = self._clock.monotonic()
        self._status = replace(status, reason=status.reason[:REASON_CHARACTERS_MAX])
