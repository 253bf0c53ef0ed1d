"""A background task that keeps a running node's znodes up to date.

The task also passes the other nodes' addresses from ZooKeeper to Raft. `running.py` decides what the task does. The
node does not depend on this task: if ZooKeeper is down, the node continues with the last known addresses.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Coroutine, Mapping
from concurrent.futures import Future
from contextlib import suppress
from threading import Thread
from typing import TYPE_CHECKING, Any, Final

from msgspec.structs import replace

from broker.environment.errors import StartupError
from common.times import now_ms
from config.checks import find_key
from config.node_config import NodeConfig
from config.zookeeper import CONNECT
from protocol.ids import uuid_from_string, uuid_to_string
from raft.voters import Address, ReplicaKey
from zookeeper.bridge.errors import DisconnectedError
from zookeeper.discovery.auto_voters import maintain_voters
from zookeeper.discovery.bridge_runner import BridgeRunner
from zookeeper.discovery.connection import ZooKeeperConnection
from zookeeper.discovery.disk import Disk
from zookeeper.discovery.roster import Presence, Roster, View
from zookeeper.discovery.running import KeepRoster, NodeState, StandAside, Stop, next_action

if TYPE_CHECKING:
    from broker.node.node import Node

logger = logging.getLogger(__name__)


POLL_INTERVAL_S: Final = 1.0
HURRIED_S: Final = 0.2
"""The ZooKeeper poll interval while this node is starting. This shorter interval applies only during the first HURRY_S
seconds."""
HURRY_S: Final = 10.0
LEAVE_S: Final = 1.0
NEWEST: Final = 5


class RosterSync:
    def __init__(
        self,
        config: NodeConfig,
        given: Mapping[str, str],
        link: ZooKeeperConnection,
        disk: Disk,
        presence: Presence,
        roster: Roster,
        release_port: Callable[[], None],
    ) -> None:
        """Prepares the task that keeps a running node's znodes up to date.

        `given` has the settings as the user wrote them.
        """
        self._config = config
        self._given = given
        self._link = link
        self._disk = disk
        self._presence = replace(presence, is_running=True)
        self._roster = roster
        self._member = roster.members[config.node_id]
        self._release_port = release_port
        self._bridging = BridgeRunner(config, link.access, self._member, roster.cluster_id)
        self._began_s = time.monotonic()
        self._was_listed = False
        self._has_advised = False
        self._trouble: str | None = None

    def beside(self, node: Node) -> Coroutine[Any, Any, None]:
        self._release_port()
        self._node = node
        return self._run()

    async def _run(self) -> None:
        while not (self._node.is_wired and self._node.quorum.raft.is_started):
            await asyncio.sleep(HURRIED_S / 10)
        self._use_addresses()
        seating = asyncio.ensure_future(maintain_voters(self._node.quorum))
        loop, changed = asyncio.get_running_loop(), asyncio.Event()

        def wake() -> None:
            with suppress(RuntimeError):  # The loop has ended.
                loop.call_soon_threadsafe(changed.set)

        self._link.wake = wake
        try:
            while not seating.done():
                changed.clear()
                is_settled = await self._poll()
                with suppress(TimeoutError):
                    async with asyncio.timeout(POLL_INTERVAL_S if is_settled else HURRIED_S):
                        await changed.wait()
            await seating
        finally:
            seating.cancel()
            await _in_thread(self._bridging.stop, LEAVE_S)

    async def _poll(self) -> bool:
        """Polls ZooKeeper once, and acts on the result.

        Returns True if the next poll can wait for the normal interval, and False if it should come sooner.

        The result is False while this node is not ready or other nodes are waiting to start. But once the task has run
        for `HURRY_S` seconds, the result is always True.
        """
        view = View()
        try:
            view = await _in_thread(self._link.poll, self._presence.token)
            await self._follow(view)
        except DisconnectedError as error:
            self._bridging.stop()
            self._report(f"{error}. The cluster continues with the last known addresses")
        is_settled = self._node.why_not_ready() is None and not view.waiting
        if is_settled and not self._has_advised:
            self._has_advised = True
            logger.info("%s", advice(self._given, self._config, self._roster))
        return is_settled or time.monotonic() - self._began_s > HURRY_S

    async def _follow(self, view: View) -> None:
        own = self._node_state(view)
        match step := next_action(own, view):
            case Stop():
                raise StartupError(f"ZooKeeper at {self._link.access.address}: {step.reason}")
            case StandAside():
                self._bridging.stop()
                self._report(f"{step.reason}. This node continues with the last known addresses")
                await _in_thread(self._link.hide)
            case KeepRoster() if step.roster == view.roster or await _in_thread(self._link.write, step.roster):
                self._was_listed = True
                self._report(None)
                if view.roster is None or view.roster.cluster_id != step.roster.cluster_id:
                    logger.warning(
                        "ZooKeeper had lost the record of cluster %s; it has been restored", step.roster.cluster_id
                    )
                await self._keep(step)
                await _in_thread(self._link.show, own.presence)
                if not own.presence.leads:
                    self._bridging.stop()
                elif self._node.why_not_ready() is None:
                    self._bridging.ensure(self._link.sessions)
            case _:
                pass  # Another node has changed the roster, and its watch has fired.

    def _node_state(self, view: View) -> NodeState:
        quorum = self._node.quorum
        raft = quorum.raft
        return NodeState(
            self._config.node_id,
            replace(self._presence, leads=raft.is_leader, seen=view.waiting),
            self._member,
            self._roster,
            voters={key.id: uuid_to_string(key.wire_directory_id) for key in raft.voters.keys},
            highest_id=max(quorum.cache.image.cluster.brokers, default=-1),
            leaderless_s=min(raft.leader_silence_s, time.monotonic() - self._began_s),
            was_listed=self._was_listed,
            now_ms=now_ms(),
        )

    async def _keep(self, step: KeepRoster) -> None:
        if step.roster != self._roster:
            self._roster = step.roster
            self._use_addresses()
            await _in_thread(self._disk.remember, step.roster)
        if step.lost:
            logger.warning(
                "voters %s have come back with empty disks, so this node continues as the only voter, and they will "
                "rejoin. Metadata changes that only they had are lost",
                ", ".join(map(str, step.lost)),
            )
            lost = (ReplicaKey(each, uuid_from_string(directory)) for each, directory in step.lost.items())
            self._node.quorum.raft.force_sole_voter(lost)

    def _use_addresses(self) -> None:
        roster, own_id = self._roster, self._config.node_id
        # The roster may hold many nodes that are gone for good. The newest ones are the likeliest to run.
        wanted = {*roster.voters, *sorted(roster.members)[-NEWEST:]} - {own_id}
        addresses = {each: Address(*member.controller) for each, member in roster.members.items() if each in wanted}
        self._node.quorum.raft.use_addresses(addresses)

    def _report(self, trouble: str | None) -> None:
        where = f"ZooKeeper at {self._link.access.address}"
        if trouble is not None and self._trouble is None:
            logger.warning("%s: %s", where, trouble)
        elif trouble is None and self._trouble is not None:
            logger.info("%s is available again", where)
        self._trouble = trouble


def advice(given: Mapping[str, str], config: NodeConfig, roster: Roster) -> str:
    """Returns the log line that explains how to run without ZooKeeper."""
    servers = ",".join(str(member.controller) for _, member in sorted(roster.members.items()))
    texts = {**config.original, "controller.quorum.bootstrap.servers": servers}
    needed = [
        f"{name}={key.shown(text)}"
        for name, text in sorted(texts.items())
        if name != "broker.id" and given.get(name) != text and (key := find_key(name)) is not None
    ]
    return (
        "this cluster needs no ZooKeeper: its nodes use it only to find each other. To remove it, restart one node "
        f"at a time with these settings in place of {CONNECT} and broker.id: {' '.join(needed)}"
    )


async def _in_thread[T](work: Callable[..., T], *arguments: object) -> T:
    """Runs a blocking function on a new thread, and returns its result.

    The thread is a daemon, so that a name lookup for a ZooKeeper host that no longer exists cannot delay the process's
    exit.
    """
    result: Future[T] = Future()

    def run() -> None:
        if result.set_running_or_notify_cancel():
            try:
                result.set_result(work(*arguments))
            except Exception as error:
                result.set_exception(error)

    Thread(target=run, name="zookeeper", daemon=True).start()
    return await asyncio.wrap_future(result)
