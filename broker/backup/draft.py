"""The next backup point, while it is being built. If an attempt to write the point fails, the uploads that have
finished are kept for the next attempt.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from broker.backup.messages import Position, Span, Task, Uploaded
from broker.backup.planning import Plan, apply, plan
from broker.metadata.partitions import PartitionRegistration
from broker.repair.history import Choices
from storage.backup.points import PartitionBackup, PartitionKey, PointHeader
from storage.backup.state import BackupState


class Draft:
    """The next backup point, while it is being built. Long methods are generators, to allow time slicing."""

    def __init__(self, latest: BackupState | None, previous: Draft | None = None) -> None:
        self.partitions: dict[PartitionKey, PartitionBackup] = {} if latest is None else dict(latest.partitions)
        self.object_sizes: dict[str, int] = {} if latest is None else dict(latest.object_sizes)
        self.unfinished: dict[PartitionKey, tuple[Position, Plan]] = {}
        """The log position and upload plan of each partition that is not yet fully uploaded for this backup point."""
        self.positions: Mapping[PartitionKey, Position] = {}
        self.new_bytes = 0
        """The number of bytes of new records uploaded for this backup point. Re-uploads of data that the backup already
        had do not count.
        """
        self.needs_full = False
        self.oldest: PointHeader | None = None
        """The oldest backup point to keep. When the draft is written, all earlier points expire. None means that no
        point expires.
        """
        self.lost_keys: set[str] = set()
        """The keys of the objects that are lost from the object store. The new backup point must not refer to them."""
        self._damaged_logs: dict[PartitionKey, int] = {} if previous is None else previous._damaged_logs
        """The compacted logs that have damaged batches on disk. Each value is the leader epoch in which an upload found
        the damage.

        The backup still has intact copies of these batches, and a new upload of the whole log would replace those
        copies. So routine uploads of the whole log are skipped until the partition has a new leader epoch.
        """
        self._changed: set[PartitionKey] = set()
        """The partitions whose backup has changed in this draft. All other partitions are the same as in the latest
        backup point.
        """
        self._changed_before: set[PartitionKey] = set() if previous is None else previous._changed

    def list_unsettled(self) -> set[PartitionKey]:
        """Returns the partitions that may need an upload even if their log position has not changed.

        A partition is included if this draft or the previous draft has changed its backup. Any other partition needed
        no upload for the previous backup point, so it needs one only after its log position changes.
        """
        return self._changed | self._changed_before

    def apply_choices(self, choices: Choices, positions: Mapping[PartitionKey, Position]) -> None:
        """Marks partitions for a full upload if the backup may hold the records of a rejected replica.

        When a partition's replicas have diverged, one replica is chosen and the others are rejected. `choices` lists
        these decisions (see choices.py).
        """
        for choice in choices:
            key = choice.key
            old = self.partitions.get(key) or PartitionBackup(topic_id=choice.topic_id, partition=choice.partition)
            if key in positions and old.chosen_epoch < choice.leader_epoch <= positions[key].leader_epoch:
                self.partitions[key] = replace(old, needs_upload=True, chosen_epoch=choice.leader_epoch)
                self._changed.add(key)

    def plan(
        self,
        positions: Mapping[PartitionKey, Position],
        optional: Mapping[PartitionKey, Sequence[Span]],
        only: Iterable[PartitionKey] | None = None,
    ) -> Iterator[None]:
        self.unfinished, self.positions = {}, positions
        for key in positions if only is None else only:
            position, old = positions[key], self.partitions.get(key)
            is_damaged = self._damaged_logs.get(key) == position.leader_epoch
            planned = plan(old, position, optional.get(key, ()), is_log_damaged=is_damaged)
            if planned.task is not None or planned.target != old or key in optional:
                self._changed.add(key)
            if planned.task is None:
                self.partitions[key] = planned.target
            else:
                self.unfinished[key] = position, planned
            yield

    def give_up_before(self, oldest: PointHeader) -> None:
        if self.oldest is None or self.oldest.number < oldest.number:
            self.oldest, self.needs_full = oldest, True

    def tasks(self) -> list[Task]:
        return [planned.task for _, planned in self.unfinished.values() if planned.task is not None]

    def apply(self, uploaded: Uploaded) -> Iterator[None]:
        self.object_sizes.update(uploaded.object_sizes)
        for result in uploaded.tasks:
            key = result.key
            position, planned = self.unfinished[key]
            self.partitions[key], is_at_cut, is_log_damaged = apply(self.partitions.get(key), position, planned, result)
            assert planned.task is not None
            for span, each in zip(planned.task.spans, result.spans, strict=True):
                self.new_bytes += 0 if span.is_optional else sum(one.size for one in each.ranges)
            if is_log_damaged:
                self._damaged_logs[key] = position.leader_epoch
            if is_at_cut:
                del self.unfinished[key]
            yield


def is_final(backup: PartitionBackup | None, registration: PartitionRegistration) -> bool:
    """Whether a partition's backup is complete, because the partition's last leader uploaded the whole log at
    shutdown.
    """
    if backup is None or not backup.is_final:
        return False
    # Losing its leader costs a partition one epoch.
    allowed_epochs = 1 if registration.leader < 0 else 0
    return registration.leader_epoch <= backup.leader_epoch + allowed_epochs
