"""The controller's side of the broker lifecycle: registration, heartbeats, fencing, controlled shutdown, and removal.

1. A broker registers, and is fenced at first.
2. The broker replays its own registration from the metadata log, and reports that in a heartbeat. The controller
   unfences the broker, and elects it for the leaderless partitions that it may lead.
3. The broker is fenced again when its session ends. In a controlled shutdown, it is fenced after its leaderships have
   moved.

When a restarted broker registers, the ISRs may still list it from before the restart. The controller first removes it
from these ISRs where possible, and writes the registration record last. If the controller fails halfway, the broker is
not registered yet, and simply repeats its request.

Counterpart: ClusterControlManager, and the broker parts of ReplicationControlManager (KIP-631, KIP-841, KIP-858,
KIP-966).
"""

from __future__ import annotations

from typing import Final, NamedTuple

from broker.controller.candidates import Restart, candidate_ids
from broker.controller.event_queue import Steps
from broker.controller.heartbeats import BrokerControlState
from broker.controller.leadership import (
    concerned_partitions,
    has_eligible,
    has_no_leader,
    leader_and_isr_records,
    lies_in,
    records_without,
)
from broker.controller.replaced_brokers import check_not_replaced, list_replaced_directories
from broker.controller.view import ControllerResult, ControllerView
from broker.metadata.image import MetadataImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.registrations import (
    MIGRATING_DIRECTORY,
    UNASSIGNED_DIRECTORY,
    BrokerRegistration,
    is_reserved_directory,
)
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.log_recovery import IntactLogs
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.features import DISABLED, METADATA_VERSION, VersionRange
from protocol.ids import Uuid
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from protocol.messages.broker_registration import BrokerRegistrationRequest, BrokerRegistrationResponse
from protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from protocol.metadata.brokers import (
    BrokerRegistrationChangeRecord,
    RegisterBrokerRecord,
    UnregisterBrokerRecord,
)

FENCE: Final = 1
UNFENCE: Final = -1
IN_CONTROLLED_SHUTDOWN: Final = 1

# The stored epoch of a broker that never registered. It differs from -1, which requests have when they know no epoch.
NEVER_REGISTERED: Final = -2
# From this version on a request has the epoch in which the broker shut down cleanly.
FIRST_VERSION_WITH_PREVIOUS_EPOCH: Final = 3


class RegistrationContext(NamedTuple):
    """The controller state that is needed to handle a BrokerRegistration request.

    `next_offset` is the offset of the next metadata record, and becomes the epoch of a new incarnation.
    `has_valid_session` is whether a broker with the request's id has sent a heartbeat within its session timeout.
    `voter_directory` is the directory id of the voter with that id, if there is one.
    """

    request_version: int
    next_offset: int
    kraft_version: int
    has_valid_session: bool
    voter_directory: Uuid | None = None


def register_broker(
    view: ControllerView, request: BrokerRegistrationRequest, context: RegistrationContext
) -> Steps[ControllerResult[BrokerRegistrationResponse]]:
    image = view.image
    existing = image.cluster.brokers.get(request.broker_id)
    if existing is not None:
        yield from check_not_replaced(image, existing, request, context.voter_directory)
    _check_registration(view, request, existing, context.has_valid_session)
    _check_features(image, request, context.kraft_version)
    is_new_incarnation = existing is None or existing.incarnation_id != request.incarnation_id
    record = RegisterBrokerRecord(
        broker_id=request.broker_id,
        incarnation_id=request.incarnation_id,
        broker_epoch=context.next_offset,
        rack=request.rack,
        end_points=[
            RegisterBrokerRecord.BrokerEndpoint(
                name=listener.name,
                host=listener.host,
                port=listener.port,
                security_protocol=listener.security_protocol,
            )
            for listener in request.listeners
        ],
        features=[
            RegisterBrokerRecord.BrokerFeature(
                name=feature.name,
                min_supported_version=feature.min_supported_version,
                max_supported_version=feature.max_supported_version,
            )
            for feature in request.features
        ],
    )
    if image.features.metadata_version.is_directory_assignment_supported:
        record.log_dirs = list(request.log_dirs)
        if existing is not None and (replaced := list_replaced_directories(existing, record.log_dirs)):
            encode_tag(record, Tag.REPLACED_DIRECTORIES, replaced)
    if existing is not None and not is_new_incarnation:
        record.broker_epoch = existing.epoch
        record.fenced = existing.fenced
        record.in_controlled_shutdown = existing.in_controlled_shutdown
    registration = record, image.features.metadata_version.register_broker_record_version
    records: list[VersionedRecord] = []
    if is_new_incarnation:
        stored_epoch = NEVER_REGISTERED if existing is None else existing.epoch
        is_clean = (
            context.request_version >= FIRST_VERSION_WITH_PREVIOUS_EPOCH
            and stored_epoch == request.previous_broker_epoch
        )
        intact = decode_tag(request, Tag.INTACT_LOGS, IntactLogs)
        restart = Restart(
            request.broker_id, stored_epoch, is_clean, intact, existing is not None and existing.has_log_recovery
        )
        records = yield from _previous_incarnation_records(view.after([registration]), record, existing, restart)
    return ControllerResult([*records, registration], BrokerRegistrationResponse(broker_epoch=record.broker_epoch))


def _check_registration(
    view: ControllerView,
    request: BrokerRegistrationRequest,
    existing: BrokerRegistration | None,
    has_valid_session: bool,
) -> None:
    if request.cluster_id != view.settings.cluster_id:
        raise ApiError(
            ErrorCode.INCONSISTENT_CLUSTER_ID,
            f"The cluster is {view.settings.cluster_id}, but the broker belongs to {request.cluster_id}.",
        )
    if existing is not None and has_valid_session and existing.incarnation_id != request.incarnation_id:
        raise ApiError(
            ErrorCode.DUPLICATE_BROKER_REGISTRATION,
            f"A broker with id {request.broker_id} is alive{_where(existing)}. If it was restarted just now, its old "
            "session will end by itself; else give this one another node.id.",
        )
    if request.is_migrating_zk_broker:
        raise ApiError(ErrorCode.BROKER_ID_NOT_REGISTERED, "Brokers that use ZooKeeper cannot register.")
    if view.image.features.metadata_version.is_directory_assignment_supported:
        _check_directories(view.image, request)
    names = [listener.name for listener in request.listeners]
    if "" in names or len(set(names)) != len(names):
        raise ApiError(ErrorCode.INVALID_REGISTRATION, "Every listener needs a name of its own.")


def _where(broker: BrokerRegistration) -> str:
    endpoint = next(iter(broker.listeners.values()), None)
    return "" if endpoint is None else f" at {endpoint.host}:{endpoint.port}"


def _check_directories(image: MetadataImage, request: BrokerRegistrationRequest) -> None:
    directories = request.log_dirs
    problem = None
    if not directories:
        problem = "The registration names no log directory."
    elif any(is_reserved_directory(directory) for directory in directories):
        problem = "The registration names a reserved directory id."
    elif len(set(directories)) != len(directories):
        problem = "The registration names a directory id twice."
    for broker in image.cluster.brokers.values():
        if broker.id != request.broker_id and not set(broker.directories).isdisjoint(directories):
            problem = f"Broker {broker.id} is registered with one of these directories."
    if problem is not None:
        raise ApiError(ErrorCode.INVALID_REGISTRATION, problem)


def _check_features(image: MetadataImage, request: BrokerRegistrationRequest, kraft_version: int) -> None:
    finalized = {
        METADATA_VERSION: int(image.features.metadata_version),
        "kraft.version": kraft_version,
        **image.features.finalized,
    }
    offered = {
        feature.name: VersionRange(feature.min_supported_version, feature.max_supported_version)
        for feature in request.features
    }
    if METADATA_VERSION not in offered:
        raise ApiError(
            ErrorCode.INVALID_REGISTRATION, "The registration does not say which metadata.version it serves."
        )
    for name in {**offered, **finalized}:
        level, range_ = finalized.get(name, 0), offered.get(name, DISABLED)
        if not range_.includes(level):
            raise ApiError(
                ErrorCode.UNSUPPORTED_VERSION,
                f"The broker cannot register: {name} is finalized at {level}, and the broker serves {range_}.",
            )


def _previous_incarnation_records(
    view: ControllerView, new: RegisterBrokerRecord, previous: BrokerRegistration | None, restart: Restart
) -> Steps[list[VersionedRecord]]:
    """Returns metadata records that remove a restarted broker's previous incarnation from the ISRs.

    If the broker may have lost data, it is also removed from the eligible leader replicas (ELR) of the affected
    partitions. Data may be lost after an unclean shutdown, or if a log directory is missing. `view` already has the new
    registration.
    """
    broker_id = new.broker_id

    def may_lead(partition: PartitionRegistration) -> bool:
        return broker_id in (*partition.isr, *partition.elr, *partition.last_known_elr, *candidate_ids(partition))

    # Brokers report new and moved logs with a delay, so any log may have been in a directory that is gone. Such a
    # replica leads only after the broker has reported it again.
    doubtful: tuple[Uuid, ...] = ()
    if previous is None:
        doubtful = (UNASSIGNED_DIRECTORY, *new.log_dirs)
    elif not set(previous.directories) <= set(new.log_dirs) or (_is_of_restore(previous) and not restart.is_clean):
        doubtful = (UNASSIGNED_DIRECTORY, MIGRATING_DIRECTORY, *new.log_dirs)
    partitions = yield from concerned_partitions(view.image, may_lead)
    return (
        yield from leader_and_isr_records(
            view,
            partitions,
            broker_to_remove=broker_id,
            restart=restart,
            lost_directories=doubtful,
        )
    )


def _is_of_restore(registration: BrokerRegistration) -> bool:
    """Whether this registration was written by `barnabas restore` rather than by a running broker.

    Normally, unchanged directory ids prove that a restarted broker still has its data. After a restore they prove
    nothing, because the operator may have formatted a voter's empty disk with the old directory id. In that situation,
    the controller trusts the broker's logs only if the broker has the file that marks a clean shutdown.
    """
    return not registration.listeners


def next_control_state(
    current: BrokerControlState,
    request: BrokerHeartbeatRequest,
    *,
    registration_offset: int,
    has_leaderships: bool,
    may_shut_down: bool,
) -> BrokerControlState:
    match current:
        case BrokerControlState.FENCED:
            if request.want_shut_down:
                return BrokerControlState.SHUTDOWN_NOW
            if not request.want_fence and request.current_metadata_offset >= registration_offset:
                return BrokerControlState.UNFENCED
            return BrokerControlState.FENCED
        case BrokerControlState.UNFENCED:
            if request.want_fence:
                return BrokerControlState.SHUTDOWN_NOW if request.want_shut_down else BrokerControlState.FENCED
            if request.want_shut_down:
                return BrokerControlState.CONTROLLED_SHUTDOWN if has_leaderships else BrokerControlState.SHUTDOWN_NOW
            return BrokerControlState.UNFENCED
        case BrokerControlState.CONTROLLED_SHUTDOWN:
            if not has_leaderships and may_shut_down:
                return BrokerControlState.SHUTDOWN_NOW
            return BrokerControlState.CONTROLLED_SHUTDOWN
        case BrokerControlState.SHUTDOWN_NOW:
            return BrokerControlState.SHUTDOWN_NOW


def heartbeat_records(
    view: ControllerView,
    request: BrokerHeartbeatRequest,
    current: BrokerControlState,
    following: BrokerControlState,
) -> Steps[list[VersionedRecord]]:
    """Returns the metadata records for a heartbeat that changes the broker's state or the state of its directories."""
    records: list[VersionedRecord] = []
    broker = view.image.cluster.brokers[request.broker_id]
    metadata_version = view.image.features.metadata_version
    if metadata_version.is_directory_assignment_supported and request.offline_log_dirs:
        records += yield from _offline_directory_records(view, broker, request)
        view = view.after(records)  # A broker that is unfenced now must not be elected in a failed directory.
    if following is BrokerControlState.CONTROLLED_SHUTDOWN and current is not following:
        records += yield from controlled_shutdown_records(view, broker)
    elif following is BrokerControlState.UNFENCED and current is not following:
        records += yield from unfencing_records(view, broker)
    elif following in (BrokerControlState.FENCED, BrokerControlState.SHUTDOWN_NOW) and current is not following:
        records += yield from fencing_records(view, broker)
    cordoned = request.cordoned_log_dirs
    if (
        metadata_version.is_cordoned_log_dirs_supported
        and cordoned is not None
        and broker.cordoned_directories_differ(cordoned)
    ):
        change = BrokerRegistrationChangeRecord(
            broker_id=broker.id, broker_epoch=broker.epoch, cordoned_log_dirs=list(cordoned)
        )
        records.append((change, 3))
    return records


def heartbeat_response(
    request: BrokerHeartbeatRequest, following: BrokerControlState, registration_offset: int
) -> BrokerHeartbeatResponse:
    return BrokerHeartbeatResponse(
        is_caught_up=request.current_metadata_offset >= registration_offset,
        is_fenced=following in (BrokerControlState.FENCED, BrokerControlState.SHUTDOWN_NOW),
        should_shut_down=following is BrokerControlState.SHUTDOWN_NOW,
    )


def leaving_records(view: ControllerView, broker: BrokerRegistration, most: int) -> Steps[list[VersionedRecord]]:
    """Returns metadata records that remove the broker from the ISRs of up to `most` partitions. Skips partitions where
    the broker is the only in-sync replica."""

    def is_shared(partition: PartitionRegistration) -> bool:
        return len(partition.isr) > 1 and broker.id in partition.isr

    shared = yield from concerned_partitions(view.image, is_shared, most)
    return (yield from leader_and_isr_records(view, shared, broker_to_remove=broker.id))


def fencing_records(view: ControllerView, broker: BrokerRegistration) -> Steps[list[VersionedRecord]]:
    records = yield from records_without(view, broker.id)
    change = BrokerRegistrationChangeRecord(broker_id=broker.id, broker_epoch=broker.epoch, fenced=FENCE)
    return [*records, (change, 0)]


def unfencing_records(view: ControllerView, broker: BrokerRegistration) -> Steps[list[VersionedRecord]]:
    change = BrokerRegistrationChangeRecord(broker_id=broker.id, broker_epoch=broker.epoch, fenced=UNFENCE)
    leaderless = yield from concerned_partitions(view.image, has_no_leader)
    records = yield from leader_and_isr_records(view, leaderless, broker_to_add=broker.id)
    return [(change, 0), *records]


def controlled_shutdown_records(view: ControllerView, broker: BrokerRegistration) -> Steps[list[VersionedRecord]]:
    records: list[VersionedRecord] = []
    if not broker.in_controlled_shutdown:
        change = BrokerRegistrationChangeRecord(
            broker_id=broker.id, broker_epoch=broker.epoch, in_controlled_shutdown=IN_CONTROLLED_SHUTDOWN
        )
        records.append((change, 1))
    return records + (yield from records_without(view, broker.id))


def _offline_directory_records(
    view: ControllerView, broker: BrokerRegistration, request: BrokerHeartbeatRequest
) -> Steps[list[VersionedRecord]]:
    newly_offline = [directory for directory in broker.directories if directory in request.offline_log_dirs]
    if not newly_offline:
        return []
    records: list[VersionedRecord] = []
    for directory in newly_offline:
        partitions = yield from concerned_partitions(view.image, lies_in(directory, broker.id))
        records += yield from leader_and_isr_records(view, partitions, broker_to_remove=broker.id)
    online = [directory for directory in broker.directories if directory not in newly_offline]
    change = BrokerRegistrationChangeRecord(broker_id=broker.id, broker_epoch=broker.epoch, log_dirs=online)
    return [*records, (change, 2)]


def unregister_broker(
    view: ControllerView, request: UnregisterBrokerRequest
) -> Steps[ControllerResult[UnregisterBrokerResponse]]:
    broker = view.image.cluster.brokers.get(request.broker_id)
    if broker is None:
        raise ApiError(ErrorCode.BROKER_ID_NOT_REGISTERED, f"Broker {request.broker_id} is not registered.")
    records = yield from records_without(view, broker.id)
    eligible = yield from concerned_partitions(view.image, has_eligible(broker.id))
    records += yield from leader_and_isr_records(view, eligible, broker_to_remove=broker.id)
    records.append((UnregisterBrokerRecord(broker_id=broker.id, broker_epoch=broker.epoch), 0))
    return ControllerResult(records, UnregisterBrokerResponse())
