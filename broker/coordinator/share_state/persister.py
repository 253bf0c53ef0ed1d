"""The client through which the group coordinator and partition leaders call the share coordinators.

A share partition's key hashes to a partition of `__share_group_state`, whose leader is the key's coordinator. The first
call triggers the creation of that topic. If the coordinator is on this node, it is called directly instead of over the
network.

Each key has at most one call in progress, and further calls for that key wait in a queue. Queued writes are merged into
one write. While the coordinator is moving or loading, a call is retried for up to `PATIENCE_S`. Retries are safe,
because a repeated write never moves the share partition's start offset back. Counterparts: DefaultStatePersister,
PersisterStateManager.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final

from broker.coordinator.runtime.timers import AlarmClock
from broker.coordinator.share_state.share_coordinator import ShareCoordinator
from broker.coordinator.share_state.values import (
    Call,
    SharePartitionKey,
    StateBatch,
    StateResult,
    Write,
    refusal,
    state_partition_for,
)
from broker.environment.environment import Clock
from broker.metadata.image import MetadataImage
from broker.metadata.registrations import Endpoint
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.errors import ErrorCode

if TYPE_CHECKING:
    from broker.coordinator.share_state.remote_coordinator import CoordinatorConnection, RemoteCoordinator

PATIENCE_S: Final = 20.0
"""How long a call to the share coordinator is retried.

This is longer than the controller needs to fence a dead broker, so a retry can reach the new coordinator. It is shorter
than the clients' request timeout, so a client gets a response before it gives up.
"""
BACKOFF_S: Final = 0.01
BACKOFF_MAX_S: Final = 0.5
WAITING_MAX: Final = 10_000
"""The maximum number of calls that may be queued for one share partition."""
MERGED_BATCHES_MAX: Final = 10_000

_PASSING: Final = frozenset(
    {
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.NETWORK_EXCEPTION,
    }
)
_UNAVAILABLE: Final = refusal(ErrorCode.COORDINATOR_NOT_AVAILABLE, "The share coordinator is not available.")


class _Pending:
    __slots__ = ("backoff_s", "call", "deadline_s", "futures")

    def __init__(self, call: Call, future: asyncio.Future[StateResult], deadline_s: float) -> None:
        self.call = call
        self.futures = [future]
        self.deadline_s = deadline_s
        self.backoff_s = BACKOFF_S

    def finish(self, result: StateResult) -> None:
        for future in self.futures:
            if not future.done():
                future.set_result(result)


class StatePersister:
    def __init__(
        self,
        node_id: int,
        local: ShareCoordinator,
        image: Callable[[], MetadataImage],
        endpoint_of: Callable[[int], Endpoint | None],
        connect: Callable[[Endpoint], CoordinatorConnection],
        create_topic: Callable[[], None],
        alarms: AlarmClock,
        clock: Clock,
    ) -> None:
        """Creates the client of the share coordinators.

        `endpoint_of` returns a live broker's endpoint. `create_topic` requests the creation of `__share_group_state`.
        """
        self._node_id = node_id
        self._local = local
        self._image = image
        self._endpoint_of = endpoint_of
        self._connect = connect
        self._create_topic = create_topic
        self._alarms = alarms
        self._clock = clock
        self._queues: dict[SharePartitionKey, deque[_Pending]] = {}
        """The queued calls for each share partition. The first in each queue is in progress."""
        self._remotes: dict[int, RemoteCoordinator] = {}
        self._is_closed = False

    def write(
        self,
        key: SharePartitionKey,
        state_epoch: int,
        leader_epoch: int,
        start_offset: int,
        delivery_complete_count: int,
        batches: Sequence[StateBatch],
    ) -> asyncio.Future[StateResult]:
        return self.call(key, Write(state_epoch, leader_epoch, start_offset, delivery_complete_count, batches))

    def call(self, key: SharePartitionKey, call: Call) -> asyncio.Future[StateResult]:
        future: asyncio.Future[StateResult] = asyncio.get_running_loop().create_future()
        pending = _Pending(call, future, self._clock.monotonic() + PATIENCE_S)
        queue = self._queues.get(key)
        if self._is_closed or (queue is not None and len(queue) >= WAITING_MAX):
            pending.finish(_UNAVAILABLE)
        elif queue is None:
            self._queues[key] = deque([pending])
            self._attempt(key)
        else:
            queue.append(pending)
        return future

    def close(self) -> None:
        """Fails all pending calls, and closes the connections to other brokers."""
        self._is_closed = True
        queues, self._queues = self._queues, {}
        for queue in queues.values():
            for pending in queue:
                pending.finish(_UNAVAILABLE)
        for remote in self._remotes.values():
            remote.close()
        self._remotes.clear()

    # ---- the call at the head of a queue

    def _attempt(self, key: SharePartitionKey) -> None:
        if self._is_closed:
            return
        queue = self._queues[key]
        if len(queue) > 1:
            _merge_writes(queue)
        coordinator = self._coordinator_of(key)
        if coordinator is None:
            self._on_result(key, _UNAVAILABLE)
        else:
            coordinator.call(key, queue[0].call, lambda result: self._on_result(key, result))

    def _on_result(self, key: SharePartitionKey, result: StateResult) -> None:
        if self._is_closed:
            return
        queue = self._queues[key]
        pending = queue[0]
        if result.error and self._may_pass(key, result.error):
            again_s = self._clock.monotonic() + pending.backoff_s
            if again_s < pending.deadline_s:
                pending.backoff_s = min(2 * pending.backoff_s, BACKOFF_MAX_S)
                self._alarms.schedule(again_s, lambda: self._attempt(key))
                return
            result = _UNAVAILABLE
        queue.popleft().finish(result)
        if queue:
            asyncio.get_running_loop().call_soon(self._attempt, key)
        else:
            del self._queues[key]

    def _may_pass(self, key: SharePartitionKey, error: ErrorCode) -> bool:
        """Whether an error is temporary, so that the call should be retried.

        UNKNOWN_TOPIC_OR_PARTITION is temporary if this node's metadata has the partition. The share coordinator may not
        have received that metadata yet.
        """
        return error in _PASSING or (error == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and self._local.exists(key))

    def _coordinator_of(self, key: SharePartitionKey) -> ShareCoordinator | RemoteCoordinator | None:
        topic = self._image().topics.by_name.get(SHARE_STATE_TOPIC)
        if topic is None:
            self._create_topic()
            return None
        leader = topic.partitions[state_partition_for(key, len(topic.partitions))].leader
        if leader == self._node_id:
            return self._local
        endpoint = self._endpoint_of(leader)
        return None if endpoint is None else self._remote(leader, endpoint)

    def _remote(self, broker_id: int, endpoint: Endpoint) -> RemoteCoordinator:
        remote = self._remotes.get(broker_id)
        if remote is None or remote.endpoint != endpoint:
            from broker.coordinator.share_state.remote_coordinator import RemoteCoordinator  # one node needs none

            if remote is not None:
                remote.close()
            # A coordinator that missed its session timeout leaves time to ask its successor.
            remote = self._remotes[broker_id] = RemoteCoordinator(endpoint, self._connect(endpoint), PATIENCE_S / 2)
        return remote


def _merge_writes(queue: deque[_Pending]) -> None:
    """Merges consecutive writes at the head of a queue into one, if their state epochs and leader epochs match."""
    head, write = queue[0], queue[0].call
    if not isinstance(write, Write):
        return
    batches, progress = list(write.batches), (write.start_offset, write.delivery_complete_count)
    while len(queue) > 1 and len(batches) < MERGED_BATCHES_MAX:
        later = queue[1].call
        if not isinstance(later, Write) or later[:2] != write[:2]:
            break
        batches += later.batches
        progress = later.progress_after(*progress)
        head.futures += queue[1].futures
        del queue[1]
    head.call = Write(write.state_epoch, write.leader_epoch, *progress, batches)
