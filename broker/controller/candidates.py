"""Tracks the candidates for leading a partition that has no eligible leader. The controller compares the candidates'
logs, and elects the candidate with the longest log.

When a replica restarts after an unclean shutdown, Kafka drops it from the eligible leader replicas. In Barnabas the
replica becomes a *candidate* instead. The partition keeps its candidates until its ISR is large enough to acknowledge
writes again.

The controller also needs to know whether a candidate's log is still intact. With each candidate, it stores the last
broker epoch in which the log was known to be intact. Every restart gives the broker a new epoch. If the log has
survived the restart intact, the controller updates the stored epoch. So a log counts as intact only if the stored epoch
is the broker's current epoch.

This rule is safe even if the active controller does not track candidates. Such a controller leaves the stored epoch
unchanged at a broker's restart, and the broker's log then stops counting as intact.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from broker.metadata.image import ClusterImage
from broker.metadata.partitions import PartitionRegistration
from protocol.extensions.log_recovery import UNKNOWN, Candidate, IntactLogs
from protocol.ids import Uuid


class Restart(NamedTuple):
    broker_id: int
    previous_epoch: int
    is_clean: bool
    intact: IntactLogs | None
    had_log_recovery: bool
    """Whether the broker supported log recovery before this restart (`has_log_recovery` in its previous registration).

    A broker with log recovery reports the state of its logs to the controller after a crash. Apache Kafka and older
    Barnabas releases send no such report, so nothing proves that such a broker's logs are intact. Without a report, the
    controller elects leaders by Kafka's rules, instead of comparing the replicas' logs.
    """

    def has_kept(self, topic_id: Uuid, partition: int) -> bool:
        intact = self.intact
        return self.is_clean or (
            intact is not None
            and intact.broker_epoch == self.previous_epoch
            and partition in intact.partitions.get(topic_id, ())
        )


def can_compare_logs(cluster: ClusterImage, replicas: Iterable[int]) -> bool:
    return all(cluster.brokers[each].has_log_recovery for each in replicas if each in cluster.brokers)


def candidate_ids(partition: PartitionRegistration) -> tuple[int, ...]:
    pending = partition.pending_election
    return () if pending is None else tuple(each.broker_id for each in pending.candidates)


def update_candidates(
    cluster: ClusterImage,
    known: Iterable[Candidate],
    leaving: Iterable[int],
    restart: Restart | None,
    partition: tuple[Uuid, int],
) -> list[Candidate]:
    """Returns a partition's new list of candidates for leader.

    Candidates matter when no replica is in the ISR or among the eligible leader replicas (ELR). The controller then
    elects the candidate with the longest log.

    The new list combines the existing candidates (`known`) with the replicas that the current partition change removes
    from the ISR and ELR (`leaving`).

    `restart` describes the broker restart that caused the change, if any. `cluster` must already contain that broker's
    new registration.
    """
    epochs = {each.broker_id: each.intact_epoch for each in known}
    for each in leaving:
        is_restarting = restart is not None and each == restart.broker_id
        epochs.setdefault(each, restart.previous_epoch if restart and is_restarting else cluster.broker_epoch(each))
    if restart is not None and restart.broker_id in epochs:
        is_intact = epochs[restart.broker_id] == restart.previous_epoch and restart.has_kept(*partition)
        epochs[restart.broker_id] = cluster.broker_epoch(restart.broker_id) if is_intact else UNKNOWN
    return [Candidate(*each) for each in epochs.items()]
