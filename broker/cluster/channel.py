"""The channel to the active controller. It carries the broker's own requests, and the client requests that the broker
forwards.

If the active controller is in this process, it gets each request immediately, so the requests of a connection keep
their order. If it is on another node, the channel sends the request to the quorum leader that this node knows. During
an election, requests wait. When the leader changes, the channel stops waiting for responses from the old leader. A
request that got no response is sent again, as in Kafka, although its first attempt may have succeeded.

Client requests go in an envelope with the client's principal. The broker's own requests need no envelope, because the
connection identifies the broker. Counterpart: NodeToControllerChannelManager, RaftControllerNodeProvider,
ForwardingManager (KIP-590).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import closing
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from broker.environment.environment import Clock, Random
from broker.network.generations import OwnGeneration
from broker.network.reachability import OnAttempt
from broker.security.origin import Origin
from common.backoff import Backoff
from credentials.outgoing import Outgoing
from protocol import apis
from protocol.acls import ANONYMOUS
from protocol.errors import ApiError, ErrorCode
from protocol.schema import Message
from raft.voters import Node

if TYPE_CHECKING:
    from broker.cluster.controller_peers import ControllerPeers

logger = logging.getLogger(__name__)

FORWARDABLE: Final = frozenset(
    {
        apis.CREATE_TOPICS,
        apis.DELETE_TOPICS,
        apis.CREATE_ACLS,
        apis.DELETE_ACLS,
        apis.ALTER_CONFIGS,
        apis.CREATE_PARTITIONS,
        apis.CREATE_DELEGATION_TOKEN,
        apis.RENEW_DELEGATION_TOKEN,
        apis.EXPIRE_DELEGATION_TOKEN,
        apis.ELECT_LEADERS,
        apis.INCREMENTAL_ALTER_CONFIGS,
        apis.ALTER_PARTITION_REASSIGNMENTS,
        apis.LIST_PARTITION_REASSIGNMENTS,
        apis.ALTER_CLIENT_QUOTAS,
        apis.ALTER_USER_SCRAM_CREDENTIALS,
        apis.DESCRIBE_QUORUM,
        apis.UPDATE_FEATURES,
        apis.UNREGISTER_BROKER,
        apis.ADD_RAFT_VOTER,
        apis.REMOVE_RAFT_VOTER,
        apis.UNREGISTER_CONTROLLER,
    }
)
"""The APIs that brokers forward from clients to the controller."""

LOOPBACK: Final = "127.0.0.1"
WAITING_MAX: Final = 1000
RETRY_S: Final = 0.05
"""The initial delay before looking for the active controller again. It doubles after each attempt."""
RETRY_MAX_S: Final = 0.5


class ControllerChannel(Protocol):
    def send(
        self, request: Message, version: int | None = None, *, timeout_s: float | None = None
    ) -> asyncio.Future[Message]:
        """Sends a request to the active controller. `version` is the API version of the request, and defaults to the
        newest. Set it if the response depends on the version.

        The future fails with REQUEST_TIMED_OUT if no active controller was found in time, or if the controller did not
        answer. In the latter case the request may still succeed.
        """
        ...


class ForwardingChannel(ControllerChannel, Protocol):
    def forward(self, request: Message, version: int, origin: Origin) -> asyncio.Future[Message]:
        """Forwards a client's request to the active controller. The response has the same API version as the
        request."""
        ...

    async def ask_controller(self, controller: Node, request: Message) -> Message:
        """Sends one request to a certain controller, which need not be active. Raises ApiError and OSError."""
        ...


class LocalController(Protocol):
    @property
    def is_active(self) -> bool: ...

    def handle(self, request: Message, version: int, origin: Origin) -> asyncio.Future[Message]: ...

    def add_leadership_listener(self, listener: Callable[[], None]) -> None: ...


class _PendingRequest(NamedTuple):
    """A request to the active controller."""

    request: Message
    version: int
    origin: Origin


class ClusterControllerChannel:
    def __init__(
        self,
        node_id: int,
        local: LocalController | None,
        leader: Callable[[], Node | None],
        clock: Clock,
        random: Random,
        timeout_s: float,
        security: Outgoing,
        on_attempt: OnAttempt | None = None,
        generation: OwnGeneration | None = None,
    ) -> None:
        """Creates the channel. `local` is this process's controller, if any. `leader` returns the quorum leader's
        address.
        """
        self._security = security
        self._generation = generation
        self._node_id = node_id
        self._local = local
        self._leader = leader
        self._clock = clock
        self._random = random
        self._on_attempt = on_attempt
        self._timeout_s = timeout_s
        self._peers: ControllerPeers | None = None
        self._waiting: set[asyncio.Task[Message]] = set()
        self._changed = asyncio.Event()
        self._origin = Origin(0, f"{node_id}-forwarding", ANONYMOUS, LOOPBACK, "")
        if local is not None:
            local.add_leadership_listener(self.on_change)

    def on_change(self) -> None:
        """Makes waiting requests look for the active controller again, after a leader change."""
        if self._peers is not None and self._leader() != self._peers.address:
            self._drop_peers()
        self._changed.set()

    def close(self) -> None:
        for task in self._waiting:
            task.cancel()
        self._drop_peers()

    def send(
        self, request: Message, version: int | None = None, *, timeout_s: float | None = None
    ) -> asyncio.Future[Message]:
        newest = request.SPEC.versions.highest if version is None else version
        return self._start(
            _PendingRequest(request, newest, self._origin), self._timeout_s if timeout_s is None else timeout_s
        )

    def forward(self, request: Message, version: int, origin: Origin) -> asyncio.Future[Message]:
        return self._start(_PendingRequest(request, version, origin), self._timeout_s)

    async def ask_controller(self, controller: Node, request: Message) -> Message:
        with closing(self._connect(controller)) as peers:
            return await peers.ask(request, request.SPEC.versions.highest)

    def _start(self, pending: _PendingRequest, timeout_s: float) -> asyncio.Future[Message]:
        loop = asyncio.get_running_loop()
        first = None
        if self._local is not None and self._local.is_active:
            first = self._local.handle(*pending)
            if first.done() and first.exception() is None:
                return first
        if len(self._waiting) >= WAITING_MAX:
            refused: asyncio.Future[Message] = loop.create_future()
            refused.set_exception(ApiError(ErrorCode.REQUEST_TIMED_OUT, "Too many requests wait for the controller."))
            return refused
        task = loop.create_task(self._in_time(first, pending, timeout_s))
        self._waiting.add(task)
        task.add_done_callback(self._waiting.discard)
        return task

    async def _in_time(
        self, first: asyncio.Future[Message] | None, pending: _PendingRequest, timeout_s: float
    ) -> Message:
        try:
            async with asyncio.timeout(timeout_s):
                return await self._finish(first, pending)
        except TimeoutError:
            is_known = self._leader() is not None or (self._local is not None and self._local.is_active)
            what = "The active controller did not answer" if is_known else "No controller was active"
            raise ApiError(ErrorCode.REQUEST_TIMED_OUT, f"{what} in time.") from None

    async def _finish(self, first: asyncio.Future[Message] | None, pending: _PendingRequest) -> Message:
        attempt, backoff = first, Backoff(RETRY_S, RETRY_MAX_S)
        while True:
            try:
                if attempt is None and self._local is not None and self._local.is_active:
                    attempt = self._local.handle(*pending)
                if attempt is not None:
                    return await attempt
                node = self._leader()
                if node is not None and node.id != self._node_id:
                    peers = self._peers_at(node)
                    if not pending.origin.is_own:
                        return await peers.forward(*pending)
                    return await peers.ask(pending.request, pending.version)
            except ApiError as error:
                if error.code != ErrorCode.NOT_CONTROLLER:
                    raise
            except OSError as error:
                logger.debug("the active controller did not answer: %s", error)
            attempt = None
            if await self._wait_for_controller(backoff.next_delay()):
                backoff.reset()

    async def _wait_for_controller(self, pause_s: float) -> bool:
        """Waits until the quorum leader changes, but no longer than `pause_s`. Returns whether the leader changed."""
        self._changed.clear()
        try:
            async with asyncio.timeout(pause_s):
                await self._changed.wait()
        except TimeoutError:
            return False
        return True

    def _peers_at(self, node: Node) -> ControllerPeers:
        if self._peers is None or self._peers.address != node:
            self._drop_peers()
            self._peers = self._connect(node)
        return self._peers

    def _connect(self, node: Node) -> ControllerPeers:
        from broker.cluster.controller_peers import ControllerPeers  # a node by itself never needs it

        return ControllerPeers(
            self._node_id,
            node,
            self._timeout_s,
            self._clock,
            self._random,
            self._security,
            self._on_attempt,
            self._generation,
        )

    def _drop_peers(self) -> None:
        if self._peers is not None:
            self._peers.close()
            self._peers = None
