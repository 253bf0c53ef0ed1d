"""The next backup point while it is being made. It keeps the uploads of attempts that did not lead to a point."""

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
    """Its long methods yield wherever they can be interrupted."""

    def __init__(self, latest: BackupState | None, previous: Draft | None = None) -> None:
        self.partitions: dict[PartitionKey, PartitionBackup] = {} if latest is None else dict(latest.partitions)
        self.object_sizes: dict[str, int] = {} if latest is None else dict(latest.object_sizes)
        self.unfinished: dict[PartitionKey, tuple[Position, Plan]] = {}
        """The partitions that are not at the cut yet."""
        self.positions: Mapping[PartitionKey, Position] = {}
        self.new_bytes = 0
        """The size of the uploads that are not optional."""
        self.needs_full = False
        self.oldest: PointHeader | None = None
        """The point gives up all before this one."""
        self.lost_keys: set[str] = set()
        """The point must not rely on these: its metadata object, or the first point of its generation."""
        self._damaged_logs: dict[PartitionKey, int] = {} if previous is None else previous._damaged_logs
        """The leader epochs of the compacted logs that must not replace their backups."""
        self._changed: set[PartitionKey] = set()
        """The partitions for which a plan has had any effect. All others are as in the latest point."""
        self._changed_before: set[PartitionKey] = set() if previous is None else previous._changed

    def list_unsettled(self) -> set[PartitionKey]:
        """Returns the partitions that need a plan even at the same position. `planning.plan` is pure: once it has had
        no effect on a partition, it has none until its arguments change."""
        return self._changed | self._changed_before

    def apply_choices(self, choices: Choices, positions: Mapping[PartitionKey, Position]) -> None:
        """Makes the next plan upload the whole logs whose ranges may be of a rejected side (choices.py)."""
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
    """Whether the partition's last leader has put all its records into the backup."""
    if backup is None or not backup.is_final:
        return False
    # Losing its leader costs a partition one epoch.
    return registration.leader_epoch <= backup.leader_epoch + (registration.leader < 0)
