"""Detects that a log was truncated below a reader's position, as after an unclean leader election (KIP-320).

After a truncation, the new leader writes new records at offsets that the reader has already passed. Without this check,
the reader would skip those records. Counterparts: OffsetsForLeaderEpochClient,
SubscriptionState.maybeCompleteValidation, Metadata.updateLatestMetadata.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from client.client import Client
from client.errors import RefusedError, UnsupportedApiError
from client.offsets import CLIENT, UNKNOWN, Offsets, leaders
from protocol.constants import NO_EPOCH
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, Uuid, by_topic
from protocol.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse


class LeaderEpochs:
    def __init__(self) -> None:
        self._leaders: dict[TopicPartition, tuple[Uuid, int]] = {}
        """Each partition's topic id and newest leader epoch, from the metadata."""
        self._positions: dict[TopicPartition, int] = {}
        """The leader epoch of the last record before each partition's position."""
        self._validated: dict[TopicPartition, int] = {}
        """For each partition, the leader epoch in which the read position was last known to be valid.

        A position is known to be valid after a check for truncation, and after the current leader has served a record.
        """

    def of_leader(self, partition: TopicPartition) -> int:
        known = self._leaders.get(partition)
        return NO_EPOCH if known is None else known[1]

    def update_leader(self, partition: TopicPartition, topic_id: Uuid, epoch: int) -> bool:
        """Stores a partition's leader epoch from a Metadata response.

        If a newer epoch is already known, the given epoch is ignored and the result is False. If the topic id has
        changed, the topic was recreated, and its old epochs are forgotten.
        """
        known_id, known_epoch = self._leaders.get(partition, (topic_id, NO_EPOCH))
        if known_id != topic_id:
            self.seek(partition, NO_EPOCH)
        elif any(topic_id) and NO_EPOCH < epoch < known_epoch:
            return False
        self._leaders[partition] = (topic_id, epoch)
        return True

    def seek(self, partition: TopicPartition, epoch: int) -> None:
        """Records the leader epoch that belongs to the new read position after a seek.

        No leader has checked that position for truncation yet.
        """
        self._positions[partition] = epoch
        self._validated.pop(partition, None)

    def advance(self, partition: TopicPartition, epoch: int) -> None:
        """Records `epoch` as the leader epoch of the last record read from a partition.

        The new position needs no check for truncation, because the current leader has just served that record.
        """
        self._positions[partition], self._validated[partition] = epoch, self.of_leader(partition)

    def needs_validation(self, partition: TopicPartition) -> bool:
        leader = self.of_leader(partition)
        has_newer_leader = NO_EPOCH < self._positions.get(partition, NO_EPOCH) < leader
        return has_newer_leader and leader != self._validated.get(partition)

    def validate(
        self, client: Client, leader: int, partitions: Collection[TopicPartition]
    ) -> dict[TopicPartition, int]:
        """Asks the broker `leader` whether the logs of `partitions` were truncated below the read positions.

        For each partition, the request names the leader epoch of the last record that was read. The result has the
        offset at which that epoch ends in the leader's log, or UNKNOWN. If the read position is beyond that offset, the
        log was truncated.

        Partitions with a retriable error are left out of the result. Raises ClientError.
        """
        try:
            response = client.ask(self._request(partitions), OffsetForLeaderEpochResponse, leader, oldest=3)
        except UnsupportedApiError:
            ends = dict.fromkeys(partitions, UNKNOWN)  # Before version 3, only brokers may ask.
        else:
            # The next fetch reports an error that is not retriable.
            ends = {
                TopicPartition(topic.topic, each.partition): UNKNOWN if each.error_code else each.end_offset
                for topic in response.topics
                for each in topic.partitions
                if not RefusedError(each.error_code).is_retriable
                and each.error_code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            }
        self._validated |= {partition: self.of_leader(partition) for partition in ends}
        return ends

    def _request(self, partitions: Collection[TopicPartition]) -> OffsetForLeaderEpochRequest:
        make = OffsetForLeaderEpochRequest
        topics = [
            make.OffsetForLeaderTopic(
                topic=topic,
                partitions=[
                    make.OffsetForLeaderPartition(
                        partition=number,
                        current_leader_epoch=self.of_leader(TopicPartition(topic, number)),
                        leader_epoch=self._positions[TopicPartition(topic, number)],
                    )
                    for number in numbers
                ],
            )
            for topic, numbers in by_topic(partitions).items()
        ]
        return make(replica_id=CLIENT, topics=topics)


def find_epoch_ends(client: Client, epochs: Mapping[TopicPartition, int]) -> Offsets:
    """Returns the offset at which a leader epoch ends in each partition. Leaves out those whose leader cannot tell."""
    known = LeaderEpochs()
    by_leader: dict[int, list[TopicPartition]] = {}
    for partition, leader in leaders(client, {each.topic for each in epochs}).items():
        if leader is not None and partition in epochs:
            known.seek(partition, epochs[partition])
            by_leader.setdefault(leader, []).append(partition)
    found = client.map(lambda leader: known.validate(client, leader, by_leader[leader]), by_leader)
    return {partition: end for ends in found for partition, end in ends.items() if end != UNKNOWN}
