"""A tagged field of DescribeProducers that tells a follower which producers' last sequence numbers its leader knows for
certain.

Kafka's response lists the last batch that the leader has of each producer. But if the leader has itself only recently
copied a compacted log, a later batch of the producer may have been compacted away. A follower therefore sets
`Tag.CERTAIN_SEQUENCES` in its request, and the leader sets the same tag in each partition's result. Without that tag,
no sequence counts as certain.
"""

from __future__ import annotations

import msgspec

from protocol.extensions.tags import Tag, decode_tag
from protocol.messages.describe_producers import DescribeProducersResponse


class CertainSequences(msgspec.Struct, frozen=True, array_like=True):
    leader_epoch: int
    """The leader epoch of the broker that sends the response."""
    uncertain_ids: list[int]
    """The ids of the listed producers that may have written a later batch than the response shows.

    The sequences of all other producers are certain.
    """


def read_certain_sequences(
    result: DescribeProducersResponse.PartitionResponse, leader_epoch: int
) -> dict[int, tuple[int, int]]:
    """Returns the producer epoch and last sequence, by producer id, of each producer whose sequence the leader knows
    for certain.

    The result is empty if the response lacks the tag or is from another leader epoch.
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
