"""Determines whether the backup holds the right records after a partition's replicas have diverged.

When a partition's replicas have diverged, one replica is chosen and the others are rejected. By then, the backup may
hold the records of a rejected replica. The comparison of leader epochs in planning.py may not notice that, because
diverged replicas can have the same epochs.

So the brokers store each *choice*: the partition, and the leader epoch in which the chosen replica became leader. They
send their choices to the backup coordinator, along with their log positions.

A choice is *applied* to the backup by uploading the whole partition again. For each partition, the backup stores the
epoch of the last applied choice as `chosen_epoch`. Suppose that `chosen_epoch` is 3, and a broker reports a choice with
epoch 7. A leader with epoch 7 or higher then applies this choice.

A rejected replica may become leader again before its log has been replaced. In that case the choice is made again, with
a higher epoch.

A broker reports the backup as "ok" only after the backup coordinator has confirmed every choice that the broker knows.
A confirmation means that the backup has applied the choice. This module does no I/O.
"""

from __future__ import annotations

from broker.metadata.image import TopicsImage
from broker.repair.history import Choice, Choices
from protocol.extensions.backup_status import BackupReason
from storage.backup.state import BackupState


def list_backed_up(choices: Choices, latest: BackupState | None) -> Choices:
    """Returns the backup's own `Choice` for each partition in `choices`.

    A `Choice` says which replica's records were kept after a partition's replicas diverged. For each partition, the
    backup stores the leader epoch of the last choice that it has applied. That epoch is -1 if the backup has applied no
    choice. Partitions that are not in the backup are left out.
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
    """Caches the last text that `describe_pending` has returned.

    The text is needed often: it is part of the backup's status, which tiered storage reads once for every partition.
    """

    def __init__(self) -> None:
        self._arguments: tuple[object, ...] = None, None, None
        self._description = ""

    def describe(self, choices: Choices, backed_up: Choices, topics: TopicsImage) -> str:
        arguments = choices, backed_up, topics
        if any(new is not old for new, old in zip(arguments, self._arguments, strict=True)):
            self._arguments, self._description = arguments, describe_pending(*arguments)
        return self._description
