"""Decides when the node may write to or delete from tiered storage. That depends on the state of the backup, and on
`barnabas.read.only`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from broker.backup.service import BackupService
    from broker.node.shared_segments import SharedSegments
    from protocol.ids import Uuid
    from storage.remote.segment_metadata import RemoteSegment


class TieringGuards:
    """Decides whether the node may write or delete remote segments. Neither is allowed until `allow_changes` is called.
    Implements `Guards` (broker/tiering/context.py).
    """

    def __init__(self, backup: BackupService | None, shared: SharedSegments) -> None:
        self._backup = backup
        self.shared = shared
        self._allows_changes = False

    def allow_changes(self) -> None:
        """Allows changes to the tiered store. Call this once the metadata shows that the cluster is not read-only."""
        self._allows_changes = True

    def may_write(self) -> bool:
        return self._allows_changes and (self._backup is None or self._backup.may_change_tiered_storage())

    def may_delete(self, segment: RemoteSegment) -> bool:
        if not self._allows_changes or self.shared.are_shared:
            return False
        return self._backup is None or self._backup.may_delete(segment.id, segment.event_timestamp_ms)

    def earliest_ms(self) -> int:
        return 0 if self._backup is None else self._backup.point_time_ms()

    def damaged_segments(self) -> Iterable[Uuid]:
        return () if self._backup is None or not self._backup.is_started else self._backup.lost_segments()
