"""Builds a cluster's new metadata after its metadata logs have diverged and `keep-history` has chosen one of them.

For each partition, the log of one replica is kept. That replica is called the partition's *source*. The source may lack
records that the discarded replicas had, so committed offsets and transactions may refer to records that are gone.

A power failure can cause the same problem, and Barnabas already handles that case. So the new metadata looks as it
would after a power failure: each partition has no leader, and waits for its source. When the controller elects the
source, it notes a possible loss of records. The coordinators then adjust committed offsets and transactions to the
records that really exist.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from msgspec.structs import replace

from broker.controller.candidates import candidate_ids
from broker.metadata.history_choice import EPOCH_GAP
from broker.metadata.image import MetadataImage, ProducerIdsImage
from broker.metadata.partitions import RECOVERED, PartitionRegistration, without
from protocol.constants import NO_LEADER
from protocol.extensions.log_recovery import UNKNOWN, Candidate, PendingElection
from protocol.ids import TopicPartition

PRODUCER_ID_GAP: Final = 1_000_000_000
"""How many producer ids `keep-history` skips after it has chosen between a cluster's diverged metadata logs.

Running producers may have got their ids from the metadata log that is discarded. These ids must not be assigned again.
"""


def list_complete_replicas(partition: PartitionRegistration) -> list[int]:
    """Returns the brokers whose replicas of the partition have, or once had, all acknowledged records. The most
    reliable come first: the leader, then the ISR, then the ELR.
    """
    known = (partition.leader, *partition.isr, *partition.elr, *partition.last_known_elr, *candidate_ids(partition))
    return [each for each in known if each in partition.replicas]


def choose_source(partition: PartitionRegistration, side: Collection[int], absent: Collection[int] = ()) -> int:
    """Returns the broker whose replica of a partition is kept when `keep-history` resolves a split cluster.

    The choice follows these preferences, the most important first:

    1. A broker that is not in `absent`. The brokers in `absent` have no folder for the partition.
    2. A broker in `side`, the brokers that the user chose to keep. Such a broker is preferred even if its replica lags,
       because the other brokers may have records that the user wants to discard.
    3. The leader, then the ISR, then the ELR, and then the remaining replicas.
    """
    ranked = [*list_complete_replicas(partition), *without(partition.replicas, partition.adding_replicas)]
    return min(ranked, key=lambda each: (each in absent, each not in side))


def choose_sources(
    image: MetadataImage, side: Sequence[int], folders: Collection[TopicPartition]
) -> dict[TopicPartition, int]:
    """Returns, for each partition, the broker whose replica is kept when `keep-history` resolves a split cluster.

    `side` lists the nodes that the user chose to keep. The first is the local node, whose metadata is `image`.
    `folders` lists the partitions that have a log folder on the local node's disks.
    """
    sources = {}
    for topic, index, partition in image.topics.partitions():
        name = TopicPartition(topic.name, index)
        sources[name] = choose_source(partition, side, absent=() if name in folders else side[:1])
    return sources


def compute_leader_epoch(image: MetadataImage) -> int:
    return max((each.leader_epoch for _, _, each in image.topics.partitions()), default=0) + EPOCH_GAP


def build_kept_image(image: MetadataImage, sources: dict[TopicPartition, int]) -> MetadataImage:
    leader_epoch = compute_leader_epoch(image)
    has_elr = image.features.is_elr_enabled

    def wait_for(source: int, partition: PartitionRegistration) -> PartitionRegistration:
        return replace(
            partition,
            leader=NO_LEADER,
            leader_epoch=leader_epoch,
            partition_epoch=partition.partition_epoch + 1,
            leader_recovery_state=RECOVERED,
            isr=() if has_elr else (source,),  # Without that feature, an ISR is never empty.
            elr=(),
            last_known_elr=(source,) if has_elr else (),
            pending_election=PendingElection((source,), (Candidate(source, UNKNOWN),), is_chosen=True),
        )

    by_name = {}
    for name, topic in image.topics.by_name.items():
        partitions = {
            index: wait_for(sources[TopicPartition(name, index)], each) for index, each in topic.partitions.items()
        }
        by_name[name] = replace(topic, partitions=partitions)
    brokers = {
        each.id: replace(each, fenced=True, in_controlled_shutdown=False) for each in image.cluster.brokers.values()
    }
    return replace(
        image,
        cluster=replace(image.cluster, brokers=brokers),
        topics=replace(image.topics, by_name=by_name, by_id={each.id: each for each in by_name.values()}),
        producer_ids=ProducerIdsImage(max(image.producer_ids.next_producer_id, 0) + PRODUCER_ID_GAP),
    )
