"""Runs the bridge in a thread on the quorum leader. The bridge mirrors the cluster into ZooKeeper for old Kafka
tools.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from threading import Event, Thread
from typing import TYPE_CHECKING, Final

from config.node_config import NodeConfig
from zookeeper.discovery.connection import SESSION_S, ZooKeeperConfig
from zookeeper.discovery.roster import Member

if TYPE_CHECKING:
    from kazoo.client import KazooClient

logger = logging.getLogger(__name__)

AGAIN_S: Final = 10.0


class BridgeRunner:
    def __init__(self, config: NodeConfig, access: ZooKeeperConfig, member: Member, cluster_id: str) -> None:
        self._config = config
        self._access = access
        self._member = member
        self._cluster_id = cluster_id
        self._thread: Thread | None = None
        self._stop, self._wake = Event(), Event()
        self._session = 0
        self._began_s = 0.0
        self._logged_reason = ""

    def ensure(self, session: int) -> None:
        """Starts the bridge's thread if it is not running, and restarts the thread if `session` has changed.

        `session` is the number of ZooKeeper sessions that the node has opened so far. The node opens a new session
        after a failure, because a ZooKeeper that has lost its data rejects its earlier clients (see connection.py). The
        bridge's thread has its own ZooKeeper client, which would be rejected too. Restarting the thread replaces that
        client.

        While `session` is unchanged, the thread is started at most once in `AGAIN_S` seconds.
        """
        is_recent = time.monotonic() - self._began_s < AGAIN_S
        if self._thread is not None and session == self._session and (self._thread.is_alive() or is_recent):
            return
        self.stop()
        self._stop, self._wake = Event(), Event()
        self._session, self._began_s = session, time.monotonic()
        self._thread = Thread(target=self._run, args=(self._stop, self._wake), name="zookeeper-bridge", daemon=True)
        self._thread.start()

    def stop(self, wait_s: float = 0.0) -> None:
        thread, self._thread = self._thread, None
        if thread is not None:
            self._stop.set()
            self._wake.set()
            thread.join(wait_s)

    def _run(self, stop: Event, wake: Event) -> None:
        # Only the leader imports the bridge and the client.
        from kazoo.exceptions import KazooException

        from admin.node_file import NodeFile
        from client.address_overrides import overriding_addresses
        from client.client import Client
        from client.errors import ClientError
        from client.settings import Settings, settings_of
        from zookeeper.bridge.bridge import Bridge
        from zookeeper.bridge.connecting import connect
        from zookeeper.bridge.errors import BridgeError, DisconnectedError, VersionConflictError
        from zookeeper.bridge.session import Session

        def sleep(seconds: float) -> None:
            if stop.wait(seconds):
                raise ClientError("stopped")

        own = self._member
        try:
            properties = NodeFile("this node", self._config).client_properties((), of_controllers=False)
            settings = settings_of(properties, Settings(client_id="barnabas-bridge", api_timeout_s=10.0))
            zookeeper = connect(self._access.address, self._access.login, SESSION_S)
            try:
                _remove_other_cluster(zookeeper, self._cluster_id)
                with (
                    overriding_addresses({own.advertised: own.direct}),
                    Client([own.advertised], settings, sleep=sleep) as client,
                ):
                    echo = self._echo_unless(stop)
                    Bridge(Session(zookeeper, wake.set), client, wake, properties["security.protocol"], echo).run(stop)
            finally:
                zookeeper.stop()
                zookeeper.close()
        except (BridgeError, ClientError, KazooException, DisconnectedError, VersionConflictError, OSError) as error:
            why = str(error) or type(error).__name__
            if not stop.is_set() and why != self._logged_reason:
                self._logged_reason = why
                logger.warning("tools that need ZooKeeper see no cluster there: %s", why)

    @staticmethod
    def _echo_unless(stop: Event) -> Callable[[str], None]:
        return lambda text: None if stop.is_set() else logger.info("bridge: %s", text)


def _remove_other_cluster(zookeeper: KazooClient, cluster_id: str) -> None:
    """Deletes the znodes that the bridge of a former cluster has left at this ZooKeeper path.

    `cluster_id` is the id of the current cluster. The znode that names the former cluster is deleted last, so that an
    interrupted cleanup is resumed.
    """
    from zookeeper.bridge.brokers import FOLDERS
    from zookeeper.bridge.tree import ACTIVE, BRIDGE, content

    if not zookeeper.exists(BRIDGE) or zookeeper.exists(ACTIVE):
        return
    if content(zookeeper.get(BRIDGE)[0] or b"").get("cluster_id") != cluster_id:
        tops = [each for each in FOLDERS if each.count("/") == 1 and not BRIDGE.startswith(each)]
        for path in (*tops, BRIDGE):
            zookeeper.delete(path, recursive=True)
