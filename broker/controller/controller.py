"""The controller: turns requests into metadata records while this node leads the quorum.

    request -> pure function (speculative image) -> records + response
            -> replayed into the speculative image -> appended -> committed, and published on this node -> answered

The speculative image is the committed metadata, plus this controller's appended but uncommitted records. So each
request sees the effects of earlier requests, even before they are committed. Requests are processed one at a time, in
steps that yield to the event loop (event_queue.py).

A response waits until its records are committed and also published, which means that this node's components have
applied them. The client can then see its change on this node.

A standby controller has no state of its own. After it is elected, it waits until the metadata loader has applied all
earlier commits, and becomes active with the loader's image. When it loses the leadership, it drops the speculative
image, and fails the pending requests with NOT_CONTROLLER.

Broker liveness is in broker_sessions.py, and background work in periodic_tasks.py.

Counterpart: QuorumController, OffsetControlManager (KIP-631).
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from broker.controller import (
    acls,
    brokers,
    client_quotas,
    configs,
    controllers,
    eligibility,
    features,
    leadership,
    producer_ids,
    reassignment,
    topics,
)
from broker.controller import alter_partition as partition_reports
from broker.controller.broker_sessions import BrokerSessions
from broker.controller.event_queue import ControllerEventQueue, Steps
from broker.controller.partition_change_logger import PartitionChangeLogger, reason_of
from broker.controller.periodic_tasks import PeriodicTasks, TaskIntervals
from broker.controller.reassignment import ended_throttles
from broker.controller.view import (
    MAX_RECORDS_PER_BATCH,
    ConfigRules,
    ControllerResult,
    ControllerSettings,
    ControllerView,
    MetadataQuorum,
)
from broker.environment.environment import Clock, Random
from broker.environment.time_slicing import slices
from broker.metadata.bootstrap import BootstrapMetadata
from broker.metadata.delta import ConfigFilter, MetadataDelta
from broker.metadata.dynamic_config import MIN_INSYNC_REPLICAS
from broker.metadata.image import CLUSTER_DEFAULT, EMPTY_IMAGE, MetadataImage, MetadataProvenance
from broker.metadata.image_records import VersionedRecord
from broker.metadata.loader import MetadataLoader
from broker.metadata.publishers import LoaderManifest
from broker.metadata.unsupported import UnsupportedMetadataError, activation_problems
from broker.security.quotas.client_quotas import NO_CHARGE, Charge
from protocol.errors import ApiError, ErrorCode
from protocol.features import ELIGIBLE_LEADER_REPLICAS_VERSION, supported_features
from protocol.ids import Uuid
from protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest
from protocol.messages.alter_client_quotas import AlterClientQuotasRequest
from protocol.messages.alter_configs import AlterConfigsRequest
from protocol.messages.alter_partition import AlterPartitionRequest
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.messages.broker_registration import BrokerRegistrationRequest
from protocol.messages.controller_registration import ControllerRegistrationRequest
from protocol.messages.create_acls import CreateAclsRequest
from protocol.messages.create_partitions import CreatePartitionsRequest
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.messages.delete_acls import DeleteAclsRequest
from protocol.messages.delete_topics import DeleteTopicsRequest
from protocol.messages.elect_leaders import ElectLeadersRequest
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from protocol.messages.list_partition_reassignments import ListPartitionReassignmentsRequest
from protocol.messages.unregister_broker import UnregisterBrokerRequest
from protocol.messages.unregister_controller import UnregisterControllerRequest
from protocol.messages.update_features import UpdateFeaturesRequest
from protocol.metadata.configs import ConfigRecord
from protocol.metadata.log import (
    AbortTransactionRecord,
    BeginTransactionRecord,
    EndTransactionRecord,
)
from protocol.schema import EncodeError, Message
from raft.driver import NotLeaderError
from raft.records import BatchTooLargeError, DataBatch

logger = logging.getLogger(__name__)

_MARKERS = (BeginTransactionRecord, EndTransactionRecord, AbortTransactionRecord)

type Reply = asyncio.Future[Message]
# A handler takes requests of the class that it is registered for. Slow handlers return steps.
type Handler = Callable[
    [Controller, Any, ControllerRequestContext], ControllerResult[Any] | Steps[ControllerResult[Any]]
]

RECORDS_AT_ONCE: Final = 500
"""The maximum number of records per Raft batch, when an operation's records need not be appended atomically."""

_FAILOVER = "the controller that began it is gone"


class ControllerRequestContext(NamedTuple):
    """The context of a controller request: the API version, the sender's principal, and the quota to charge."""

    version: int
    requester: str
    charge: Charge
    is_application: bool
    """Whether this is a CreateTopics request from an application. `barnabas.topic.min.replicas` applies only to such
    requests. A client counts as an application unless it has the Alter permission on the cluster."""
    is_migration: bool
    """Whether the request comes from `barnabas migrate topics`."""
    on_decided: Callable[[MetadataImage, MetadataImage], None] | None
    """Is called with the images from just before and just after the request's records."""


class _DeferredResponse(NamedTuple):
    offset: int
    reply: Reply
    response: Message


class Controller:
    def __init__(
        self,
        settings: ControllerSettings,
        rules: ConfigRules,
        quorum: MetadataQuorum,
        loader: MetadataLoader,
        bootstrap: BootstrapMetadata,
        clock: Clock,
        random: Random,
        timing: TaskIntervals,
        on_fault: Callable[[Exception], None],
        *,
        local_incarnation: Uuid | None = None,
        is_known_config: ConfigFilter | None = None,
    ) -> None:
        """Creates a standby controller.

        `local_incarnation` is the incarnation id of the broker in this process. That broker cannot have died while this
        controller is running. Any earlier incarnation with the same node id must be dead, because this process has
        locked the log directories. So the local broker may register without waiting for its old session to expire.
        """
        self._settings = settings
        self._rules = rules
        self._quorum = quorum
        self._loader = loader
        self._bootstrap = bootstrap
        self.random = random
        self.clock = clock
        self._on_fault = on_fault
        self._is_known_config = is_known_config
        self._supported_features = supported_features()
        self._leadership_listeners: list[Callable[[], None]] = []
        # The epoch that this node leads, whether it is active in that epoch, and the state of an active controller.
        self._claimed_epoch: int | None = None
        self._is_active = False
        self._is_refused = False
        self._image = EMPTY_IMAGE
        self._deferred: deque[_DeferredResponse] = deque()
        self._work = ControllerEventQueue(clock)
        self._change_logger = PartitionChangeLogger()
        self.sessions = BrokerSessions(
            self, quorum, clock, settings.node_id, timing.broker_session_timeout_s, local_incarnation
        )
        self._tasks = PeriodicTasks(self, self.sessions, timing, clock)
        loader.add_idle_listener(self._maybe_activate)
        loader.add_leader_listener(self._on_leader_change)

    @property
    def is_active(self) -> bool:
        return self._is_active

    @property
    def epoch(self) -> int | None:
        """The epoch in which this controller is active, None if it is not."""
        return self._claimed_epoch if self._is_active else None

    @property
    def image(self) -> MetadataImage:
        """The metadata image including all records that this controller has appended, even uncommitted ones (the
        speculative image). Valid only while the controller is active."""
        return self._image

    def add_leadership_listener(self, listener: Callable[[], None]) -> None:
        """Registers a listener that is called when this controller becomes active or inactive."""
        self._leadership_listeners.append(listener)

    # ---- leadership

    def _on_leader_change(self, leader_id: int | None, epoch: int) -> None:
        if self._claimed_epoch is not None:
            self._renounce()
        if leader_id == self._settings.node_id:
            self._claimed_epoch = epoch
            self._maybe_activate()

    def _maybe_activate(self) -> None:
        if self._claimed_epoch is None or self._is_active or self._is_refused or not self._loader.is_idle:
            return
        image = self._loader.image
        problems = activation_problems(image, self._bootstrap)
        if problems:
            self._is_refused = True
            self._on_fault(UnsupportedMetadataError(problems))
            return
        self._image = image
        self.sessions.begin(image)
        self._is_active = True
        records = activation_records(
            self._image,
            has_open_transaction=self._loader.transaction_offset is not None,
            bootstrap=self._bootstrap,
            min_insync_replicas=self._rules.topic_value(MIN_INSYNC_REPLICAS, {}, {}, {}),
        )
        logger.info(
            "Active controller in epoch %d at offset %d%s.",
            self._claimed_epoch,
            image.offset,
            f", writing {len(records)} record(s) first" if records else "",
        )
        self._tasks.on_append()
        if records:
            self.do(self._open(records))
        self.do(self._correct_elrs())
        self._tasks.begin()
        self._notify_leadership()

    def _open(self, records: Sequence[VersionedRecord]) -> Steps[None]:
        yield from self.append(ControllerResult(records, None, is_atomic=True), "this controller has become active")

    def _correct_elrs(self) -> Steps[None]:
        records = yield from eligibility.remove_stale_replicas(self.view)
        if records:
            yield from self.append(ControllerResult(records, None), "its eligible leader replicas were corrected")

    def _renounce(self) -> None:
        """Makes this controller inactive. Drops its uncommitted changes, and fails all pending requests with
        NOT_CONTROLLER."""
        was_active = self._is_active
        self._claimed_epoch = None
        self._is_active = False
        parked, self._deferred = self._deferred, deque()
        for entry in parked:
            _refuse(entry.reply)
        self._work.drop()
        self._image = EMPTY_IMAGE
        self.sessions.end()
        self._tasks.end()
        self._change_logger.close()
        if was_active:
            logger.info("No longer the active controller; %d request(s) were still waiting.", len(parked))
            self._notify_leadership()

    def resign(self) -> None:
        """Makes this node give up the leadership of the quorum, in the next iteration of the event loop."""
        asyncio.get_running_loop().call_soon(self._resign, self._claimed_epoch)

    def _resign(self, epoch: int | None) -> None:
        if epoch is not None and epoch == self._claimed_epoch:
            self._renounce()  # Raft reports the next leader only after a sync, which may hang.
            self._quorum.resign(epoch)

    def close(self) -> None:
        if self._claimed_epoch is not None:
            self._renounce()

    def _notify_leadership(self) -> None:
        for listener in tuple(self._leadership_listeners):
            listener()

    # ---- requests

    def handle(
        self,
        request: Message,
        version: int,
        requester: str = "",
        charge: Charge = NO_CHARGE,
        *,
        is_application: bool = False,
        is_migration: bool = False,
        on_decided: Callable[[MetadataImage, MetadataImage], None] | None = None,
    ) -> Reply:
        """Queues a request, and returns a future for its response.

        The future completes once the request's metadata records are committed and published on this node. It may fail
        with ApiError. `requester` is the sender's principal, which only some requests need. `charge` is called to count
        created and deleted partitions against the sender's quota.
        """
        reply: Reply = asyncio.get_running_loop().create_future()
        if self._is_active:
            request_context = ControllerRequestContext(
                version, requester, charge, is_application, is_migration, on_decided
            )
            self._work.add(self._process_request(request, request_context, reply), lambda: _refuse(reply))
        else:
            _refuse(reply)
        return reply

    def do(self, steps: Steps[None]) -> None:
        self._work.add(steps)

    def _process_request(
        self, request: Message, request_context: ControllerRequestContext, reply: Reply
    ) -> Steps[None]:
        try:
            if _is_late(request):
                raise ApiError(ErrorCode.REQUEST_TIMED_OUT, "the request timed out before it started")
            before = self._image
            handler = _HANDLERS.get(type(request))
            if handler is not None:
                decided = handler(self, request, request_context)
            else:
                from broker.controller.credentials import handle  # few nodes ever have users or tokens

                decided = handle(
                    self.view, request, request_context.version, request_context.requester, self.clock, self.random
                )
            outcome: ControllerResult[Message] = (
                decided if isinstance(decided, ControllerResult) else (yield from decided)
            )
            if outcome.records:
                offset = yield from self.append(outcome, reason_of(request))
            else:
                offset = self._last_deferred_offset()
            if request_context.on_decided is not None:
                request_context.on_decided(before, self._image)
        except Exception as error:
            if not reply.done():
                reply.set_exception(error)
            return
        if reply.done():
            return  # The caller is gone.
        if offset <= self._loader.published_offset:
            reply.set_result(outcome.response)
        else:
            self._deferred.append(_DeferredResponse(offset, reply, outcome.response))

    def _last_deferred_offset(self) -> int:
        """Returns the log offset that must be committed before the newest pending response can be sent.

        Returns -1 if no response is pending. A read-only request may see uncommitted changes, so its response also
        waits until this offset is committed.
        """
        return self._deferred[-1].offset if self._deferred else -1

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        """Sends the pending responses whose metadata records are now included in `image`.

        The controller is the last metadata publisher, so all other components of the node have already seen the image.
        """
        while self._deferred and self._deferred[0].offset <= image.offset:
            entry = self._deferred.popleft()
            if not entry.reply.done():
                entry.reply.set_result(entry.response)

    @property
    def view(self) -> ControllerView:
        sessions = self.sessions
        return ControllerView(
            self._image,
            self._rules,
            self._settings,
            sessions.full_directories,
            sessions.silent_brokers(self._image),
            sessions.reported_logs,
            sessions.impaired.demoted,
        )

    def append(self, outcome: ControllerResult[Any], reason: str) -> Steps[int]:
        """Appends the records of `outcome` to the metadata log, and returns the offset of the last one. Also applies
        them to the controller's own image, which includes uncommitted records.
        """
        records = outcome.records
        assert not outcome.is_atomic or len(records) <= MAX_RECORDS_PER_BATCH
        last_offset = -1
        for batch in slices(records, MAX_RECORDS_PER_BATCH if outcome.is_atomic else RECORDS_AT_ONCE):
            before = self._image
            last_offset = yield from self._append_batch(batch)
            yield from self._change_logger.on_records(before, batch, reason)
            ended = ended_throttles(before, self._image, batch)
            if ended:
                last_offset = yield from self._append_batch(ended)
        self._tasks.on_append()
        return last_offset

    def _append_batch(self, records: Sequence[VersionedRecord]) -> Steps[int]:
        assert self._claimed_epoch is not None
        delta = MetadataDelta(self._image, self._is_known_config)
        batch = DataBatch()
        try:
            for record in records:
                if not isinstance(record[0], _MARKERS):
                    delta.replay(record[0])
                batch.add(record)
                yield
        except BatchTooLargeError as error:
            raise ApiError(ErrorCode.POLICY_VIOLATION, f"The request asks for too much at once: {error}.") from None
        except EncodeError as error:
            # Nothing has changed yet, because the delta and the batch are dropped.
            raise ApiError(ErrorCode.INVALID_REQUEST, f"The change cannot be stored: {error}.") from None
        except Exception as error:
            # Losing the controller is better than writing a log that cannot be replayed.
            logger.critical("The controller made records that cannot be replayed.", exc_info=error)
            self._on_fault(error)
            raise
        image = yield from delta.apply_in_steps(self._image.provenance)
        last_offset = self._schedule(self._claimed_epoch, batch)
        self._image = replace(image, provenance=MetadataProvenance(last_offset, self._claimed_epoch, -1, True))
        self.sessions.on_records(last_offset - len(records) + 1, records)
        return last_offset

    def _schedule(self, epoch: int, batch: DataBatch) -> int:
        try:
            return self._quorum.schedule_append(epoch, batch)
        except NotLeaderError:
            self._renounce()
            raise ApiError(ErrorCode.NOT_CONTROLLER) from None

    # ---- requests that are more than a function of the image

    def _heartbeat(
        self, request: BrokerHeartbeatRequest, _: ControllerRequestContext
    ) -> Steps[ControllerResult[Message]]:
        outcome = yield from self.sessions.heartbeat(request)
        self._tasks.schedule()  # The broker's session may be the next to end.
        return outcome

    def _list_reassignments(self, request: ListPartitionReassignmentsRequest) -> Steps[ControllerResult[Message]]:
        return ControllerResult([], (yield from reassignment.list_partition_reassignments(self._loader.image, request)))

    def _update_features(
        self, request: UpdateFeaturesRequest, request_context: ControllerRequestContext
    ) -> Steps[ControllerResult[Message]]:
        assert self._claimed_epoch is not None
        context = features.FeatureContext(self._supported_features, self._quorum.kraft_version, request_context.version)
        outcome = features.update_features(self.view, request, context)
        if outcome.response.new_kraft_version is not None:
            level = outcome.response.new_kraft_version
            self._quorum.upgrade_kraft_version(self._claimed_epoch, level, request.validate_only)
        response: Message = outcome.response.response
        result = ControllerResult(outcome.records, response, outcome.is_atomic)
        return eligibility.add_min_isr_changes(self.view, result)


def _refuse(reply: Reply) -> None:
    if not reply.done():
        reply.set_exception(ApiError(ErrorCode.NOT_CONTROLLER))


_WITH_DEADLINE: Final = (
    CreateTopicsRequest,
    DeleteTopicsRequest,
    CreatePartitionsRequest,
    ElectLeadersRequest,
    AlterPartitionReassignmentsRequest,
)


def _is_late(request: Message) -> bool:
    """Whether a request counts as timed out on arrival, because its timeout is zero or negative.

    A request that names no topics never counts as timed out.
    """
    if not isinstance(request, _WITH_DEADLINE) or request.timeout_ms > 0:
        return False
    requested = request.topic_partitions if isinstance(request, ElectLeadersRequest) else request.topics
    return requested != [] or bool(getattr(request, "topic_names", None))


_HANDLERS: Final[Mapping[type[Message], Handler]] = {
    CreateTopicsRequest: lambda c, request, request_context: topics.create_topics(
        c.view,
        request,
        c.random,
        request_context.version,
        request_context.charge,
        is_application=request_context.is_application,
        is_migration=request_context.is_migration,
    ),
    DeleteTopicsRequest: lambda c, request, request_context: topics.delete_topics(
        c.view, request, request_context.version, request_context.charge, is_migration=request_context.is_migration
    ),
    CreatePartitionsRequest: lambda c, request, request_context: topics.create_partitions(
        c.view, request, c.random, request_context.charge
    ),
    IncrementalAlterConfigsRequest: lambda c, request, request_context: configs.incremental_alter_configs(
        c.view, request, is_migration=request_context.is_migration
    ),
    AlterConfigsRequest: lambda c, request, _: configs.alter_configs(c.view, request),
    CreateAclsRequest: lambda c, request, _: acls.create_acls(c.view, request, c.random),
    DeleteAclsRequest: lambda c, request, _: acls.delete_acls(c.view, request),
    AlterClientQuotasRequest: lambda c, request, _: client_quotas.alter_client_quotas(c.view, request),
    AllocateProducerIdsRequest: lambda c, request, _: producer_ids.allocate_producer_ids(c.view, request),
    AlterPartitionRequest: lambda c, request, _: partition_reports.alter_partition(c.view, request),
    AssignReplicasToDirsRequest: lambda c, request, _: partition_reports.assign_replicas_to_directories(
        c.view, request
    ),
    BrokerRegistrationRequest: lambda c, request, request_context: c.sessions.register(
        request, request_context.version
    ),
    BrokerHeartbeatRequest: Controller._heartbeat,
    UnregisterBrokerRequest: lambda c, request, _: brokers.unregister_broker(c.view, request),
    UnregisterControllerRequest: lambda c, request, _: controllers.unregister_controller(
        c.view, request, c._quorum.voters.ids
    ),
    ControllerRegistrationRequest: lambda c, request, _: controllers.register_controller(c.view, request),
    ElectLeadersRequest: lambda c, request, _: leadership.elect_leaders(c.view, request),
    UpdateFeaturesRequest: Controller._update_features,
    AlterPartitionReassignmentsRequest: lambda c, request, _: reassignment.alter_partition_reassignments(
        c.view, request
    ),
    ListPartitionReassignmentsRequest: lambda c, request, _: c._list_reassignments(request),
}


def activation_records(
    image: MetadataImage, *, has_open_transaction: bool, bootstrap: BootstrapMetadata, min_insync_replicas: str
) -> Sequence[VersionedRecord]:
    """Returns the first records of a new active controller, which must be appended as one batch.

    An empty log (one without a metadata.version) gets the bootstrap records. These records are wrapped in a metadata
    transaction, so that no node ever publishes only half of them. The wrapping is omitted if their metadata.version
    does not support transactions. If the previous controller left a transaction open, that transaction is aborted.

    Counterpart: ActivationRecordsGenerator (KIP-778, KIP-868).
    """
    records: list[VersionedRecord] = []
    if has_open_transaction:
        records.append((AbortTransactionRecord(reason=_FAILOVER), 0))
    if image.features.metadata_version_level is not None:
        return records
    in_transaction = bootstrap.metadata_version.is_metadata_transaction_supported
    if in_transaction:
        records.append((BeginTransactionRecord(name="Bootstrap records"), 0))
    records += bootstrap.records
    if bootstrap.level(ELIGIBLE_LEADER_REPLICAS_VERSION) > 0:
        # The ELR depends on this value, so it must not come from each node's own properties.
        records.append(
            (
                ConfigRecord(
                    resource_type=CLUSTER_DEFAULT.type,
                    resource_name=CLUSTER_DEFAULT.name,
                    name=MIN_INSYNC_REPLICAS,
                    value=min_insync_replicas,
                ),
                0,
            )
        )
    if in_transaction:
        records.append((EndTransactionRecord(), 0))
    return records
