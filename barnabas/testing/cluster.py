"""A test cluster of several brokers. Its nodes can be killed, paused and cut off from the network."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping
from os import PathLike
from types import TracebackType
from typing import Final, Self

from . import clock
from .arguments import check_arguments, node_settings
from .errors import BrokerError
from .helpers import Helpers
from .members import Member, Members
from .messages import ActiveController, Cut
from .timeouts import scale_timeout

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

CONTROLLER_TIMEOUT_S: Final = 30.0


class Cluster(Helpers):
    """A cluster for tests, with the node ids 1 to `nodes`. Each node is a separate process that acts as both broker and
    controller.

    with Cluster(3) as cluster:
        cluster.kill(cluster.leader("orders"))
    """

    @check_arguments
    def __init__(
        self,
        nodes: int = 3,
        config: Mapping[str, str] | None = None,
        *,
        apply: str | PathLike[str] | None = None,
        secure: bool = False,
    ) -> None:
        """Configures a cluster without starting it. `config` has `server.properties` settings that apply to all nodes.
        `apply` is a file for `barnabas apply`. With `secure`, clients need TLS, a password and ACLs, which the method
        `client` provides.
        """
        super().__init__(secure)
        if nodes < 1:
            raise ValueError("a cluster has at least one node")
        self._count = nodes
        self._config = node_settings(config, apply)
        self._nodes: Members | None = None
        self._cuts: set[frozenset[int]] = set()
        """The pairs of nodes that a simulated network partition separates."""
        self._without_clients: set[int] = set()

    @property
    def nodes(self) -> list[int]:
        """The ids of all nodes, running or not."""
        return list(self._all.by_id)

    @property
    def bootstrap_servers(self) -> str:
        """The addresses of all nodes, running or not."""
        return ",".join(endpoint for member in self._all.by_id.values() for endpoint in member.endpoints[:1])

    @check_arguments
    def start(self, *nodes: int) -> Self:
        """Restarts killed or stopped nodes with their data.

        Without arguments, starts all nodes that are not running.
        """
        if self._nodes is None:
            self._nodes = Members(self._count, self._config, is_secure=self._is_secure)
        for node in nodes:
            self._member(node)
        down = [member.id for member in self._nodes.by_id.values() if not member.process.is_running]
        try:
            self._nodes.start(*(node for node in down if not nodes or node in nodes))
        except BaseException:
            self.close()
            raise
        self._apply_cuts()
        return self

    def close(self) -> None:
        """Stops all nodes and removes their data."""
        self._keep_hits()
        members, self._nodes = self._nodes, None
        if members is not None:
            members.close()

    @check_arguments
    def leader(self, topic: str, partition: int = 0) -> int:
        """Waits until a partition has a leader that clients can reach, and returns the leader's node id."""
        leaders = self._queries.leaders(topic)
        if partition not in leaders:
            raise ValueError(f"there is no partition {partition} of topic {topic}")
        return leaders[partition].id

    def controller(self) -> int:
        """Waits for an active controller, and returns its id."""
        timeout_s = scale_timeout(CONTROLLER_TIMEOUT_S)
        deadline_s = clock.monotonic() + timeout_s
        while clock.monotonic() < deadline_s:
            for member in self._members:
                leader: int | None = member.process.ask(ActiveController(), int | None)
                if leader == member.id:
                    return leader
            time.sleep(0.01)
        raise BrokerError(f"no controller became active in {timeout_s:g} s")

    # Faults of whole nodes.

    def kill(self, node: int) -> None:
        """Kills a node, as a crash would. `start` restarts it with its data."""
        self._member(node).process.kill()

    def stop(self, node: int) -> None:
        """Stops a node by controlled shutdown, which moves its leaderships first. `start` restarts it."""
        self._member(node).process.stop()

    def pause(self, node: int) -> None:
        """Freezes a node: it neither responds nor closes connections."""
        self._member(node).process.pause()

    def resume(self, node: int) -> None:
        """Resumes a paused node."""
        self._member(node).process.resume()
        self._apply_cuts()

    @check_arguments
    def cut(self, one: int, other: int) -> None:
        """Partitions the network between two nodes."""
        self._member(one), self._member(other)
        if one == other:
            raise ValueError("a node cannot be cut off from itself")
        self._cuts.add(frozenset((one, other)))
        self._apply_cuts()

    @check_arguments
    def cut_off(self, node: int, *, clients: bool = True) -> None:
        """Isolates a node from all other nodes.

        Unless `clients` is False, the node also stops responding to clients.
        """
        self._member(node)
        self._cuts |= {frozenset((node, other)) for other in self.nodes if other != node}
        if clients:
            self._without_clients.add(node)
        self._apply_cuts()

    def heal(self) -> None:
        """Removes all network partitions."""
        self._cuts.clear()
        self._without_clients.clear()
        self._apply_cuts()

    def _apply_cuts(self) -> None:
        for member in self._running:
            lost = [other for other in self.nodes if frozenset((member.id, other)) in self._cuts]
            member.process.ask(Cut(lost, member.id in self._without_clients))

    @property
    def _all(self) -> Members:
        if self._nodes is None:
            raise BrokerError("the cluster has not been started")
        return self._nodes

    @check_arguments
    def _member(self, node: int) -> Member:
        if node not in self._all.by_id:
            raise ValueError(f"there is no node {node}; the nodes are {', '.join(map(str, self.nodes))}")
        return self._all.by_id[node]

    @property
    def _all_members(self) -> list[Member]:
        return [] if self._nodes is None else list(self._nodes.by_id.values())

    @property
    def _members(self) -> list[Member]:
        return [member for member in self._running if member.id not in self._without_clients]

    @property
    def _connected(self) -> list[Member]:
        return [member for member in self._members if 2 * sum(member.id in cut for cut in self._cuts) < self._count]

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    async def __aenter__(self) -> Self:
        return await asyncio.to_thread(self.start)

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await asyncio.to_thread(self.close)
