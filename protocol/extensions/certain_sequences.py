"""A tagged field in the DescribeProducers response. The field tells a follower which producer sequence numbers it can
trust.

A DescribeProducers response has the last sequence number of each producer, as far as the leader knows. That number can
be too low. For example, compaction removes a producer's last batch. A broker then copies the compacted log, and later
becomes the leader. This leader has never seen the removed batch. A sequence number is *certain* if the leader knows
that it has not missed a later batch.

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
    """The ids of the producers that may have written a later batch than the DescribeProducers response shows.

    Compaction may have removed that batch. For all other producers, the response shows the true last sequence number.
    """


def read_certain_sequences(
    result: DescribeProducersResponse.PartitionResponse, leader_epoch: int
) -> dict[int, tuple[int, int]]:
    """Reads a leader's DescribeProducers result, and returns (producer epoch, last sequence number) by producer id.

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
