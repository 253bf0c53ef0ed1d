"""The entry point to this process's controller. Requests come from the controller listener, or from a broker in the
same process.

Every request for the controller or Raft passes through this module. If there is an authorizer, the sender's permissions
are checked here. Requests about the quorum itself go to Raft, all others to the controller. The resulting changes are
written to the audit log. Counterpart: ControllerApis.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

from broker.controller.audited_changes import Images, audit_request
from broker.controller.broker_monitor import BrokerMonitor, MonitoredConnection
from broker.controller.controller import Controller
from broker.controller.heartbeats import BrokerIncarnation
from broker.environment.deferred import then
from broker.security.audit import AuditLog
from broker.security.origin import Origin
from broker.security.quotas.client_quotas import NO_CHARGE, Charge, MutationQuota
from broker.security.required_acls import RequiredAcl, check
from protocol import apis
from protocol.acls import CLUSTER_NAME, Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.migration_call import MIGRATION_CLIENT_ID
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.schema import Message
from raft.driver import RaftDriver

if TYPE_CHECKING:
    from broker.security.authorizer import Authorizer

HANDLED_BY_RAFT: Final = frozenset({apis.DESCRIBE_QUORUM, apis.ADD_RAFT_VOTER, apis.REMOVE_RAFT_VOTER})
"""The APIs that brokers forward to the controller, but that Raft answers."""
CHANGES_OF_ACLS: Final = frozenset({apis.CREATE_ACLS, apis.DELETE_ACLS})
"""The APIs that change ACLs. A node without an authorizer rejects them."""
_CHARGED: Final[dict[int | None, int]] = {apis.CREATE_TOPICS: 6, apis.DELETE_TOPICS: 5, apis.CREATE_PARTITIONS: 3}
"""The APIs that count against the controller mutation quota. Maps each API key to a request version. If the quota is
exceeded, requests of this version or newer are rejected. Requests of older versions are throttled instead."""


class ControllerRequests:
    def __init__(
        self,
        controller: Controller,
        raft: RaftDriver,
        monitor: BrokerMonitor,
        quota: MutationQuota,
        audit: AuditLog,
        authorizer: Authorizer | None = None,
        required_acls: Mapping[int, tuple[RequiredAcl, ...]] | None = None,
    ) -> None:
        """Creates the controller's entry point for requests. `required_acls` maps each API key to the ACLs that the
        request as a whole needs.
        """
        self._authorizer = authorizer
        self._required_acls = required_acls or {}
        self._quota = quota
        self._audit = audit
        self._controller = controller
        self._raft = raft
        self._monitor = monitor

    @property
    def is_active(self) -> bool:
        return self._controller.is_active

    @property
    def leader_id(self) -> int | None:
        return self._raft.leader_and_epoch.leader_id

    def add_leadership_listener(self, listener: Callable[[], None]) -> None:
        self._controller.add_leadership_listener(listener)

    def handle(self, request: Message, version: int, origin: Origin) -> asyncio.Future[Message]:
        """Authorizes a request and starts handling it. Returns a future for the response. The future may fail with
        ApiError, for example with NOT_CONTROLLER if this controller is not active.
        """
        if request.SPEC.key in HANDLED_BY_RAFT:
            return self.handle_raft(request, version, origin)
        authorizer = self._authorizer
        if authorizer is None:
            if request.SPEC.key in CHANGES_OF_ACLS:
                return _failed_future(ApiError(ErrorCode.SECURITY_DISABLED, "there is no authorizer"))
            return self._decide(request, version, origin)
        from broker.controller.authorization import Requester, authorize  # only needed with an authorizer

        try:
            self._check(request, origin)
            permit = authorize(request, Requester(authorizer, origin), self._controller.image)
        except ApiError as error:
            return _failed_future(error)
        if permit is None:
            return self._decide(request, version, origin)
        left, finish = permit
        return then(self._decide(left, version, origin), finish)

    def _decide(self, request: Message, version: int, origin: Origin) -> asyncio.Future[Message]:
        """Passes the request to the controller. A request that creates or deletes topics or partitions counts against
        the sender's controller mutation quota.
        """
        strict_version = _CHARGED.get(request.SPEC.key)
        if strict_version is None or not self._quota.is_active or origin.is_own:
            return self._submit(request, version, origin, NO_CHARGE)
        charge = self._quota.charge(*origin.client, is_strict=version >= strict_version)
        decided = self._submit(request, version, origin, charge)
        return then(decided, lambda response: _with_throttle_time(response, charge))

    def _submit(self, request: Message, version: int, origin: Origin, charge: Charge) -> asyncio.Future[Message]:
        is_application = request.SPEC.key == apis.CREATE_TOPICS and not self._is_administrator(origin)
        images: list[Images] = []
        decided = self._controller.handle(
            request,
            version,
            origin.principal,
            charge,
            is_application=is_application,
            is_migration=origin.client_id == MIGRATION_CLIENT_ID,
            on_decided=lambda before, after: images.append(Images(before, after)),
        )
        return audit_request(self._audit, request, origin, decided, images)

    def _is_administrator(self, origin: Origin) -> bool:
        if self._authorizer is None:
            return True
        return self._authorizer.authorize(origin, Operation.ALTER, ResourceType.CLUSTER, CLUSTER_NAME, log=False)

    def heartbeat(
        self,
        request: BrokerHeartbeatRequest,
        version: int,
        origin: Origin,
        connection: MonitoredConnection,
    ) -> asyncio.Future[Message]:
        """Handles a broker's heartbeat, and from then on monitors `connection` in order to notice if the broker
        dies.
        """
        try:
            self._check(request, origin)
        except ApiError as error:
            return _failed_future(error)
        if self._controller.is_active:
            self._monitor.on_heartbeat(BrokerIncarnation(request.broker_id, request.broker_epoch), connection)
        return self._controller.handle(request, version, origin.principal)

    def handle_raft(self, request: Message, version: int, origin: Origin) -> asyncio.Future[Message]:
        """Authorizes a request and passes it to Raft. If this node is not the quorum leader, the future does not fail.
        Its response has an error code instead.
        """
        key = request.SPEC.key
        assert key is not None
        try:
            self._check(request, origin)
        except ApiError as error:
            return _failed_future(error)
        decided = self._raft.handle_request(key, version, request, listener_name=origin.listener_name)
        return audit_request(self._audit, request, origin, decided, ())

    def _check(self, request: Message, origin: Origin) -> None:
        """Raises ApiError if the sender is not authorized for the request."""
        if self._authorizer is not None and request.SPEC.key is not None:
            check(self._authorizer, origin, self._required_acls.get(request.SPEC.key, ()), request)


def _failed_future(error: ApiError) -> asyncio.Future[Message]:
    refused: asyncio.Future[Message] = asyncio.get_running_loop().create_future()
    refused.set_exception(error)
    return refused


def _with_throttle_time(response: Any, charge: Charge) -> Message:
    response.throttle_time_ms = charge.throttle_ms
    message: Message = response
    return message
