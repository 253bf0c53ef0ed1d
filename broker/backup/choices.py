"""Determines whether the backup holds the right records after a partition's replicas have diverged.

When a partition's replicas have diverged, one replica is chosen and the others are rejected. By then, the backup may
hold the records of a rejected replica. The comparison of leader epochs in planning.py may not notice that, because
diverged replicas can have the same epochs.

So the brokers store each *choice*: the partition, and the leader epoch in which the chosen replica became leader. They
report their choices to the backup coordinator with their log positions. Each partition's backup records the epoch of
the last choice that it reflects (`chosen_epoch`). If a reported choice has a higher epoch, the chosen leader or a later
leader uploads the partition again. If a rejected replica becomes leader again before its log is replaced, the choice is
repeated in a later epoch.

A broker reports the backup as "ok" only with the coordinator's confirmation. The coordinator must confirm that the
backup reflects every choice known to that broker. If the coordinator runs a release that ignores choices, it never
confirms any. This module does no I/O.
"""

from __future__ import annotations

from broker.metadata.image import TopicsImage
from broker.repair.history import Choice, Choices
from protocol.extensions.backup_status import BackupReason
from storage.backup.state import BackupState


def list_backed_up(choices: Choices, latest: BackupState | None) -> Choices:
    """Returns which replica the latest backup point holds, for each partition in `choices`.

    When a partition's replicas have diverged, one of them is chosen as the leader. A `Choice` identifies that replica
    by the leader epoch in which it was chosen. Partitions that are not in the backup are left out.
    """
    known = {} if latest is None else latest.partitions
    return tuple(Choice(*each.key, known[each.key].chosen_epoch) for each in choices if each.key in known)


def describe_pending(choices: Choices, backed_up: Choices, topics: TopicsImage) -> str:
    """Describes the partitions whose replicas had diverged, and whose chosen replica is not backed up yet.

    Returns an empty string if there are none.
    """
    epochs = {each.key: each.leader_epoch for each in backed_up}
    names = [
        f"{topics.by_id[each.topic_id].name}-{each.partition}"
        for each in choices
        if epochs.get(each.key, -1) < each.leader_epoch and topics.partition(*each.key) is not None
    ]
    others = f" and {len(names) - 1} more" if len(names) > 1 else ""
    return f"{BackupReason.AWAITS_CHOSEN_RECORDS} {names[0]}{others}" if names else ""


class PendingChoices:
    """Caches the last result of `describe_pending`.

    That text is part of the backup's status, and tiered storage reads the status once for every partition.
    """

    def __init__(self) -> None:
        self._arguments: tuple[object, ...] = None, None, None
        self._description = ""

    def describe(self, choices: Choices, backed_up: Choices, topics: TopicsImage) -> str:
        arguments = choices, backed_up, topics
        if any(new is not old for new, old in zip(arguments, self._arguments, strict=True)):
            self._arguments, self._description = arguments, describe_pending(*arguments)
        return self._description
