"""Tells whether the backup holds the records of the replica that was chosen after a partition's replicas were found to
differ. Pure.

Two sides can have the same leader epochs, so the comparison in planning.py does not tell them apart. Instead, brokers
store the epoch of the chosen leader, and report it with each cut. A partition whose backup has a lower `chosen_epoch`
is uploaded again, by that leader or a later one. If a rejected replica leads once more before it is replaced, the
choice is repeated in a later epoch.

Each broker also compares its own choices with the coordinator's status. So it does not report "ok" before the
coordinator has heard of them, or while that runs a release which ignores them.
"""

from __future__ import annotations

from broker.metadata.image import TopicsImage
from broker.repair.history import Choice, Choices
from protocol.extensions.backup_status import BackupReason
from storage.backup.state import BackupState


def list_backed_up(choices: Choices, latest: BackupState | None) -> Choices:
    """Returns, for each partition in `choices`, the choice of replica that the latest backup point reflects."""
    known = {} if latest is None else latest.partitions
    return tuple(Choice(*each.key, known[each.key].chosen_epoch) for each in choices if each.key in known)


def describe_pending(choices: Choices, backed_up: Choices, topics: TopicsImage) -> str:
    """Describes the partitions whose chosen replica is not backed up yet. Returns an empty string if there are none."""
    epochs = {each.key: each.leader_epoch for each in backed_up}
    names = [
        f"{topics.by_id[each.topic_id].name}-{each.partition}"
        for each in choices
        if epochs.get(each.key, -1) < each.leader_epoch and topics.partition(*each.key) is not None
    ]
    others = f" and {len(names) - 1} more" if len(names) > 1 else ""
    return f"{BackupReason.AWAITS_CHOSEN_RECORDS} {names[0]}{others}" if names else ""


class PendingChoices:
    """Caches the last result of `describe_pending`, because tiering reads the backup's status for each partition."""

    def __init__(self) -> None:
        self._arguments: tuple[object, ...] = None, None, None
        self._description = ""

    def describe(self, choices: Choices, backed_up: Choices, topics: TopicsImage) -> str:
        arguments = choices, backed_up, topics
        if any(new is not old for new, old in zip(arguments, self._arguments, strict=True)):
            self._arguments, self._description = arguments, describe_pending(*arguments)
        return self._description
