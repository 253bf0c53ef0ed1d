"""Tracks the position of each log that a broker leads. The broker reports these positions for backup points.

A *cut* is the instant that a backup point captures. A log's *position* is its offsets at a cut, such as the log start
offset and the high watermark.

At each cut, every log is compared with its previous snapshot, and only a changed log gets a new snapshot and position.
Logs do not have to report their changes, so no change can be missed.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Mapping
from itertools import islice
from typing import Final

from broker.backup.log_snapshot import LogSnapshot
from broker.backup.messages import Position, Reply
from broker.replication.replica import Replica
from protocol.ids import Uuid
from storage.backup.points import PartitionKey

COMPARED_AT_ONCE: Final = 64

Replicas = Mapping[PartitionKey, Replica]


class PositionTable:
    """The log positions of the partitions that this broker leads. Methods that can take a long time are generators, so
    that they can run in time slices.
    """

    def __init__(self) -> None:
        self.snapshots: dict[PartitionKey, LogSnapshot] = {}
        self.digest = b""
        """The id of this broker's latest report to the backup coordinator. A report has the position (start offset,
        high watermark and so on) of each log that this broker leads.

        A report gets a new id only if it differs from the previous report. The id is empty before the first report.
        """
        self._positions: dict[PartitionKey, Position] = {}
        self._outdated: dict[PartitionKey, None] = {}
        """The partitions whose entry in `snapshots` has changed or been removed since this broker last reported its
        positions to the backup coordinator.
        """
        self._incomplete: dict[PartitionKey, None] = {}
        """The compacted logs whose last reported position had no size (`Position.committed_bytes`), because computing
        the size would have blocked on the disk. These logs are read again for the next report.
        """
        self._active: list[PartitionKey] = []
        """A sample of the partitions whose positions changed in the last report. They are the most likely to change
        again, so `read_digest` checks them first.
        """
        self._version = 0

    def take_snapshots(self, replicas: Replicas) -> None:
        count, changed = _find_changed(replicas.items(), self.snapshots)
        self.snapshots |= changed
        self._outdated |= dict.fromkeys(changed)
        if count != len(self.snapshots):
            current = _find_changed(replicas.items(), {})[1]
            for key in [key for key in self.snapshots if key not in current]:
                del self.snapshots[key]
                self._outdated[key] = None

    def read_positions(self) -> Generator[None, None, dict[PartitionKey, Position | None]]:
        """Returns the log offsets (positions) for this broker's next report to the backup coordinator.

        The result has only the logs that may have changed since the last report. A partition that was removed maps to
        None.

        For each report, call `take_snapshots`, then this method, and then `report` with this method's result. Do not
        call `take_snapshots` again in between.
        """
        found: dict[PartitionKey, Position | None] = {}
        for key in self._outdated | self._incomplete:
            found[key] = None if (snapshot := self.snapshots.get(key)) is None else snapshot.position()
            yield
        return found

    def report(self, found: Mapping[PartitionKey, Position | None], cut: Uuid, known_digest: bytes) -> Reply:
        """Saves the log offsets (positions) from `found`, and builds the reply that reports them to the backup
        coordinator.

        `known_digest` identifies the last report that the coordinator received. If it matches this table's latest
        report, the reply lists only the changes. Otherwise it lists all positions.
        """
        is_known = bool(known_digest) and known_digest == self.digest
        changed, removed = [], []
        for key, position in found.items():
            if position is None:
                if self._positions.pop(key, None) is not None:
                    removed.append(key)
            elif position != self._positions.get(key):
                self._positions[key] = position
                changed.append(position)
        self._outdated = {}
        self._active = [each.key for each in changed[:COMPARED_AT_ONCE]]
        self._incomplete = {
            key: None for key, each in found.items() if each and each.is_compacted and each.committed_bytes < 0
        }
        if changed or removed or not self.digest:
            self._version += 1
            self.digest = cut + self._version.to_bytes(8)
        if is_known:
            return Reply(digest=self.digest, positions=changed, removed=removed, has_only_changes=True)
        return Reply(digest=self.digest, positions=list(self._positions.values()))

    def read_digest(self, replicas: Replicas) -> Generator[None, None, bytes]:
        """Checks whether the offsets in this broker's last report to the backup coordinator are still current.

        If so, returns the id of that report (`digest`). Otherwise returns empty bytes.
        """
        digest, total = self.digest, 0
        if self._outdated:
            return b""
        # A change that is found here saves going through the idle logs, which the cut is about to do anyway.
        active = ((key, replicas[key]) for key in self._active if key in replicas)
        for key, snapshot in _find_changed(active, self.snapshots)[1].items():
            if snapshot.position() != self._positions.get(key):
                return b""
        left = iter(dict(replicas).items())
        for _ in range(0, len(replicas), COMPARED_AT_ONCE):
            count, changed = _find_changed(islice(left, COMPARED_AT_ONCE), self.snapshots)
            total += count
            for key, snapshot in changed.items():
                if snapshot.position() != self._positions.get(key):
                    return b""
                yield
            yield
        for key in self._incomplete:
            if key not in self.snapshots or self.snapshots[key].position() != self._positions.get(key):
                return b""
            yield
        # Another coordinator may have taken a cut meanwhile.
        return digest if total == len(self._positions) and digest == self.digest and not self._outdated else b""


def _find_changed(
    replicas: Iterable[tuple[PartitionKey, Replica]], known: Mapping[PartitionKey, LogSnapshot]
) -> tuple[int, dict[PartitionKey, LogSnapshot]]:
    """Finds the logs that have changed since their snapshots in `known` were taken.

    Only leader replicas are examined. A new leader is skipped until its high watermark reaches the start of its leader
    epoch.

    Returns (the number of examined replicas, a new snapshot of each changed log).

    Every field of a snapshot is compared with the log. The comparison is inlined, because it runs for every partition,
    even an idle one.
    """
    count, changed = 0, {}
    for key, replica in replicas:
        state, log = replica.state, replica.log
        # Until a new leader's high watermark has reached its epoch, the previous leader may have committed more.
        if not state.is_leader or log.high_watermark < (state.leader_epoch_start_offset or 0):
            continue
        count += 1
        if not (
            key in known
            and (old := known[key]).end_offset == log.high_watermark
            and old.replica is replica
            and old.log is log
            and old.config is log.config
            and old.segments is log.segments
            and old.leader_epoch == state.leader_epoch
            and old.log_start_offset == log.log_start_offset
            and old.log_end_offset == log.log_end_offset
            and old.tiered_end_offset == log.tiered_end_offset
            and old.first_dirty_offset == log.first_dirty_offset
            and old.truncations == log.truncations
        ):
            changed[key] = LogSnapshot.of(replica, state.leader_epoch, log.high_watermark)
    return count, changed
