"""A tagged field of DescribeProducers that tells a follower which producer sequence numbers it can trust.

For each producer, Kafka's response lists the last batch that the leader has. That may not be the producer's real last
batch: if the leader has itself recently copied a compacted log, a later batch may have been compacted away. A sequence
number is *certain* if the leader can rule that out.

A follower asks by setting `Tag.CERTAIN_SEQUENCES` in its request, and the leader answers with the same tag in each
partition's result. If the response lacks the tag, no sequence number counts as certain.
"""

from __future__ import annotations

import msgspec

from protocol.extensions.tags import Tag, decode_tag
from protocol.messages.describe_producers import DescribeProducersResponse


class CertainSequences(msgspec.Struct, frozen=True, array_like=True):
    leader_epoch: int
    """The leader epoch of the broker that sends the response."""
    uncertain_ids: list[int]
    """The ids of the producers whose last batch in this DescribeProducers response may not be their real last batch.

    Every other producer in the response is known to be shown with its real last batch.
    """


def read_certain_sequences(
    result: DescribeProducersResponse.PartitionResponse, leader_epoch: int
) -> dict[int, tuple[int, int]]:
    """Returns (producer epoch, last sequence number) by producer id, from a leader's DescribeProducers result.

    A producer is included only if the leader is certain that it knows the producer's last batch. The result is empty if
    the response lacks Barnabas's tagged field `CERTAIN_SEQUENCES`, or is not from `leader_epoch`.
    """
    tag = decode_tag(result, Tag.CERTAIN_SEQUENCES, CertainSequences)
    if tag is None or tag.leader_epoch != leader_epoch:
        return {}
    uncertain_ids = set(tag.uncertain_ids)
    return {
        each.producer_id: (each.producer_epoch, each.last_sequence)
        for each in result.active_producers
        if each.producer_id not in uncertain_ids
    }
