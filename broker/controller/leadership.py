"""Elects leaders and changes ISRs, either on request or because a broker's state has changed. For example, a broker
joins, leaves or shuts down, or one of its log directories fails or fills up.

Operations that may touch all partitions run in steps (event_queue.py).

When a leader's disk is full, the leadership moves to an in-sync replica with free space. No election chooses a replica
on a full disk while another replica can lead. If all replicas are on full disks, nothing moves. The broker with the
full disk stays registered and keeps its replicas. Once the disk has space again, the next preferred election gives the
leaderships back.

A follower with a full disk normally leaves the ISR as soon as it cannot store a record. The exception is an ISR that
would fall below `min.insync.replicas` without that follower. The follower then stays for `replica.lag.time.max.ms`, and
writes wait.

Counterpart: the leader and ISR parts of ReplicationControlManager, BrokersToIsrs, BrokersToElrs.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from functools import cache
from typing import NamedTuple

from broker.controller.candidates import Restart
from broker.controller.event_queue import Steps
from broker.controller.partition_change import ElectionType, PartitionChange
from broker.controller.view import NO_ERROR, ControllerResult, ControllerView, ResultError
from broker.metadata.image import MetadataImage, TopicImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import PartitionRegistration, without
from broker.metadata.registrations import LOST_DIRECTORY
from protocol.constants import NO_LEADER
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.log_recovery import LogReports
from protocol.extensions.node_health import Impairment
from protocol.ids import Uuid
from protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse

# The most unclean elections that one round of the periodic task makes.
MAX_ELECTIONS_PER_ROUND = 1_000
# The pace of elections that are not urgent. Their clients may have to log in at the new leaders.
ELECTIONS_PER_STEP = 50
ELECTIONS_PER_S = 250

PREFERRED_ELECTION = 0
UNCLEAN_ELECTION = 1


class PartitionRef(NamedTuple):
    topic: TopicImage
    partition_id: int
    partition: PartitionRegistration


IsConcerned = Callable[[PartitionRegistration], bool]


def has_in_sync(broker_id: int) -> IsConcerned:
    return lambda partition: broker_id in partition.isr


def has_eligible(broker_id: int) -> IsConcerned:
    return lambda partition: broker_id in partition.elr


def has_no_leader(partition: PartitionRegistration) -> bool:
    return partition.leader == NO_LEADER


def lies_in(directory: Uuid, broker_id: int) -> IsConcerned:
    return lambda partition: partition.directory(broker_id) == directory


def concerned_partitions(
    image: MetadataImage, is_concerned: IsConcerned, most: int | None = None
) -> Steps[list[PartitionRef]]:
    """Returns up to `most` partitions that satisfy `is_concerned`."""
    found: list[PartitionRef] = []
    for ref in image.topics.partitions():
        if is_concerned(ref[2]):
            found.append(PartitionRef(*ref))
            if len(found) == most:
                break
        yield
    return found


def has_leaderships(image: MetadataImage, broker_id: int) -> Steps[bool]:
    return bool((yield from concerned_partitions(image, lambda partition: partition.leader == broker_id, 1)))


def leader_and_isr_records(
    view: ControllerView,
    partitions: Iterable[PartitionRef],
    *,
    broker_to_remove: int = NO_LEADER,
    broker_to_add: int = NO_LEADER,
    restart: Restart | None = None,
    lost_directories: Collection[Uuid] = (),
) -> Steps[list[VersionedRecord]]:
    """Returns the records that update the leaders and ISRs of `partitions` when one broker goes down or comes back.

    The metadata image does not show the broker's new state yet. So `broker_to_add` is treated as alive, and
    `broker_to_remove` as dead, whatever the image says. The replicas of `broker_to_remove` in `lost_directories` are
    marked as lost.

    `restart` describes a broker that is registering after a restart. If its shutdown was unclean, the broker may have
    lost acknowledged records. It is then also removed from the eligible leader replicas (ELR).
    """

    def is_acceptable(broker_id: int) -> bool:
        if broker_id == broker_to_remove:
            return False
        return broker_id == broker_to_add or view.image.cluster.is_active(broker_id)

    records = []
    allows_unclean = cache(view.allows_unclean_election)
    for topic, partition_id, partition in partitions:
        change = PartitionChange(view, topic, partition_id, partition, is_acceptable)
        if allows_unclean(topic.name):
            change.election = ElectionType.UNCLEAN
        change.restart = restart
        if restart is not None and not restart.is_clean:
            change.ineligible_replicas = (restart.broker_id,)
        if lost_directories and partition.directory(broker_to_remove) in lost_directories:
            change.set_directory(broker_to_remove, LOST_DIRECTORY)
        change.isr = without(partition.isr, (broker_to_remove,))
        record = change.build()
        if record is not None:
            records.append(record)
        yield
    return records


def records_without(view: ControllerView, broker_id: int) -> Steps[list[VersionedRecord]]:
    """Returns records that remove the broker from every ISR. The records also give new leaders to the partitions that
    the broker leads."""
    partitions = yield from concerned_partitions(view.image, has_in_sync(broker_id))
    return (yield from leader_and_isr_records(view, partitions, broker_to_remove=broker_id))


def reported_log_records(view: ControllerView, reports: LogReports) -> Steps[list[VersionedRecord]]:
    """Elects the leaders that can be chosen now that a broker has reported its log end offsets.

    Returns the metadata records for these elections.
    """
    partitions = []
    for report in reports.logs:
        topic = view.image.topics.by_id.get(report.topic_id)
        if topic is not None and report.partition in topic.partitions:
            partitions.append(PartitionRef(topic, report.partition, topic.partitions[report.partition]))
        yield
    return (yield from leader_and_isr_records(view, partitions))


def full_disk_records(view: ControllerView, broker_id: int) -> Steps[list[VersionedRecord]]:
    """Returns records that replace this broker as leader of the partitions on its full disks. Each new leader is an
    in-sync replica with free space.

    The broker also leaves the ISR of each such partition, provided that enough replicas remain. If the broker stayed in
    the ISR, the new leader would have to wait for the broker's fetches. These fetches can be late, or never come: if
    the broker's metadata log is on the full disk too, the broker cannot learn who the new leader is.
    """

    def is_concerned(partition: PartitionRegistration) -> bool:
        return partition.leader == broker_id and view.is_full(partition, broker_id)

    records = []
    min_insync_replicas = cache(view.min_insync_replicas)
    for topic, partition_id, partition in (yield from concerned_partitions(view.image, is_concerned)):
        yield
        writable = [each for each in partition.isr if not view.is_full(partition, each)]
        successors = set(filter(view.image.cluster.is_active, writable))
        change = PartitionChange(view, topic, partition_id, partition, successors.__contains__)
        if len(successors) >= min_insync_replicas(topic.name):
            change.isr = without(partition.isr, (broker_id,))
        if change.has_clean_candidate and (record := change.build()) is not None:
            records.append(record)
    return records


def impaired_broker_records(
    view: ControllerView, impairment: Impairment, left_isrs: set[tuple[Uuid, int]], others: Collection[Impairment] = ()
) -> Steps[list[VersionedRecord]]:
    """Returns records that move an impaired broker's leaderships to replicas that can commit writes.

    If the broker cannot even replicate as a follower, it is also removed from each ISR that has enough other replicas.

    `left_isrs` collects the partitions from whose ISR the broker was removed, and the caller keeps this set between
    calls. If the broker rejoins one of these ISRs as a follower, it can evidently replicate that partition. So a later
    call leaves the broker in that ISR.

    `others` are the other impaired brokers on the same machine. None of them may become a leader.
    """
    broker_id = impairment.node
    impaired = {broker_id, *(each.node for each in others)}
    records = []
    min_insync_replicas = cache(view.min_insync_replicas)
    for topic, partition_id, partition in (yield from concerned_partitions(view.image, has_in_sync(broker_id))):
        yield
        needed = min(min_insync_replicas(topic.name), len(partition.replicas))
        healthy = {each for each in partition.replicas if each not in impaired and is_writable(view, partition, each)}
        if not impairment.can_follow and len(healthy) < needed:
            continue  # Another leader would have to wait for this broker.
        is_leader = partition.leader == broker_id
        change = PartitionChange(view, topic, partition_id, partition, healthy.__contains__ if is_leader else None)
        is_dispensable = len(healthy.intersection(partition.isr)) >= needed
        if not impairment.can_follow and is_dispensable and (is_leader or (topic.id, partition_id) not in left_isrs):
            left_isrs.add((topic.id, partition_id))
            change.isr = without(partition.isr, (broker_id,))
        elif not is_leader:
            continue
        elif len(partition.isr) == 1 and not impairment.can_commit:
            change.isr = ()  # It has removed its followers already, so an eligible leader replica takes over.
        if change.has_clean_candidate and (record := change.build()) is not None:
            records.append(record)
    return records


def is_writable(view: ControllerView, partition: PartitionRegistration, broker_id: int) -> bool:
    is_running = view.image.cluster.is_active(broker_id) and broker_id not in view.silent_brokers
    return is_running and not view.is_full(partition, broker_id)


def elect_leaders(view: ControllerView, request: ElectLeadersRequest) -> Steps[ControllerResult[ElectLeadersResponse]]:
    if request.election_type not in (PREFERRED_ELECTION, UNCLEAN_ELECTION):
        raise ApiError(ErrorCode.INVALID_REQUEST, f"{request.election_type} is not a valid election type.")
    election = ElectionType.FORCED if request.election_type == UNCLEAN_ELECTION else ElectionType.PREFERRED
    records: list[VersionedRecord] = []
    response = ElectLeadersResponse()
    wanted: Iterable[tuple[str, Iterable[int]]]
    if request.topic_partitions is None:
        wanted = ((topic.name, topic.partitions) for topic in view.image.topics.by_name.values())
    else:
        wanted = ((entry.topic, entry.partitions) for entry in request.topic_partitions)
    for name, partition_ids in wanted:
        result = ElectLeadersResponse.ReplicaElectionResult(topic=name)
        response.replica_election_results.append(result)
        for partition_id in partition_ids:
            error = _elect_leader(view, name, partition_id, election, records)
            yield
            # Where all partitions were asked for, the response leaves out those that need no election.
            if request.topic_partitions is None and error.code == ErrorCode.ELECTION_NOT_NEEDED:
                continue
            result.partition_result.append(
                ElectLeadersResponse.PartitionResult(
                    partition_id=partition_id, error_code=error.code, error_message=error.message
                )
            )
    return ControllerResult(records, response)


def _elect_leader(
    view: ControllerView, name: str, partition_id: int, election: ElectionType, records: list[VersionedRecord]
) -> ResultError:
    topic = view.image.topics.by_name.get(name)
    if topic is None:
        return ResultError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"There is no topic {name}.")
    partition = topic.partitions.get(partition_id)
    if partition is None:
        return ResultError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"There is no partition {name}-{partition_id}.")
    is_preferred = election is ElectionType.PREFERRED
    if partition.has_preferred_leader if is_preferred else partition.has_leader:
        return ResultError(ErrorCode.ELECTION_NOT_NEEDED, ErrorCode.ELECTION_NOT_NEEDED.message)
    change = PartitionChange(view, topic, partition_id, partition)
    change.election = election
    record = change.build()
    if record is None:
        code = ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE if is_preferred else ErrorCode.ELIGIBLE_LEADERS_NOT_AVAILABLE
        return ResultError(code, code.message)
    records.append(record)
    return NO_ERROR


def balance_leaders(view: ControllerView) -> Steps[ControllerResult[bool]]:
    """Returns records that make each partition's preferred replica its leader again. The result's `response` is True if
    more partitions may still need a preferred leader election."""
    records: list[VersionedRecord] = []
    for topic, partition_id, partition in view.image.topics.partitions():
        yield
        if partition.has_preferred_leader:
            continue
        if len(records) >= ELECTIONS_PER_STEP:
            return ControllerResult(records, True)
        change = PartitionChange(view, topic, partition_id, partition)
        change.election = ElectionType.PREFERRED
        record = change.build()
        if record is not None:
            records.append(record)
    return ControllerResult(records, False)


def elect_unclean_leaders(view: ControllerView) -> Steps[ControllerResult[bool]]:
    """Elects leaders for leaderless partitions of topics that allow unclean elections. The result's `response` is True
    if more partitions may still need an unclean election."""
    records: list[VersionedRecord] = []
    for topic, partition_id, _ in (yield from concerned_partitions(view.image, has_no_leader)):
        yield
        if len(records) >= MAX_ELECTIONS_PER_ROUND:
            return ControllerResult(records, True)
        if view.allows_unclean_election(topic.name):
            _elect_leader(view, topic.name, partition_id, ElectionType.UNCLEAN, records)
    return ControllerResult(records, False)
