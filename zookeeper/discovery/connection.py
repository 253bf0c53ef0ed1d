"""A node's blocking connection to ZooKeeper, for the znodes by which nodes find each other (`roster.py`).

After any failure, the next call creates a new kazoo client, because ZooKeeper may have lost its data. A client
remembers the highest transaction id that it has seen. After a data loss, the server's transaction id is lower than
that, so the server would reject the old client forever.

With `zookeeper.set.acl=true`, only the node's own login may change the znodes that it creates. Otherwise a new znode
gets a copy of its parent's ACL. ZooKeeper may hide some entries of the parent's ACL from the node; see `inherit_acl`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Thread
from typing import Any, Final, NamedTuple

import msgspec
from kazoo.client import KazooClient
from kazoo.exceptions import (
    AuthFailedError,
    BadVersionError,
    ConnectionClosedError,
    InvalidACLError,
    KazooException,
    NoAuthError,
    NodeExistsError,
    NoNodeError,
    SessionClosedRequireSaslError,
)
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.hosts import collect_hosts
from kazoo.security import CREATOR_ALL_ACL, READ_ACL_UNSAFE

from broker.network.reachability import cause_of
from client.zookeeper import ROSTER
from common.tcp import open_connection
from zookeeper.bridge.errors import DisconnectedError
from zookeeper.bridge.tree import ACTIVE, BRIDGE, content
from zookeeper.discovery.roster import NODES, Presence, Roster, View
from zookeeper.migration.kazoo_client import INVALID_ACL, LOST, Login, inherit_acl, new_client
from zookeeper.migration.znodes.cluster import BROKERS, CLUSTER_ID
from zookeeper.migration.znodes.topics import TOPICS

SESSION_S: Final = 6.0
"""The ZooKeeper session timeout. After a node is killed, its ephemeral znode remains for this long."""
PROBE_S: Final = 1.0
HANDSHAKE_S: Final = 10.0
RESPONSE_TIMEOUT_S: Final = 3.0
_NEEDS_LOGIN: Final = (
    "it rejected the ACL of a new znode: zookeeper.set.acl=true needs a login to ZooKeeper. Set a JAAS file with a "
    "Client section in KAFKA_OPTS, or set zookeeper.set.acl=false"
)


class AccessDeniedError(DisconnectedError):
    """Raised when ZooKeeper responds, but the node cannot use ZooKeeper with the current configuration. Retrying does
    not help.

    For example, ZooKeeper may reject the node's login, or a znode may have unreadable content.
    """


class ZooKeeperConfig(NamedTuple):
    address: str
    """The ZooKeeper address, in the form HOST:PORT,HOST:PORT/CHROOT."""
    login: Login = Login()
    sets_acl: bool = False
    """The value of zookeeper.set.acl: whether only this node's login may change the znodes that the node creates."""


class ZooKeeperConnection:
    def __init__(self, access: ZooKeeperConfig) -> None:
        """Prepares a connection, which is opened on first use. Raises ValueError if the address is malformed."""
        self.access = access
        self.wake: Callable[[], None] = lambda: None
        """A callback for changes of the znodes that list the cluster's members and running processes.

        It is called from another thread.
        """
        hosts, _, chroot = access.address.partition("/")
        self._hosts = "".join(hosts.split())
        self._servers = collect_hosts(self._hosts)[0]
        if not all(host for host, _ in self._servers):
            raise ValueError(hosts)
        self._root = f"/{chroot.strip('/')}".rstrip("/")
        self._client: KazooClient | None = None
        self._version: int | None = None
        """The znode version of the cluster's member list, as read by the last poll.

        None if the znode was missing.
        """
        self._shown: Presence | None = None
        self.sessions = 0
        self.local_host: str | None = None
        """The local address of the connection to ZooKeeper."""

    def poll(self, token: str) -> View:
        """Reads and watches the cluster's member list and the znodes that announce the other running nodes.

        `token` identifies this process. Raises DisconnectedError.
        """
        with self._connected() as client:
            found = _wait_for_result(client.get_async(self._root + ROSTER, watch=self._on_change))
            tokens = _wait_for_result(client.get_children_async(self._root + NODES, watch=self._on_change)) or []
            if token not in tokens:
                self._shown = None
            asked = [client.get_async(self._path(each), watch=self._on_change) for each in tokens if each != token]
            others = [_decode(each[0], Presence) for each in map(_wait_for_result, asked) if each is not None]
            self._version = None if found is None else found[1].version
            return View(found and _decode(found[0], Roster), others, *self._occupant(client))

    def _occupant(self, client: KazooClient) -> tuple[bool, str | None]:
        """Finds out which cluster uses this ZooKeeper path. Returns a pair:

        - Whether an Apache Kafka cluster uses the path.
        - The cluster id in /cluster/id, or None if that znode is missing.

        A Barnabas bridge writes the same znodes as Kafka, and can be recognized only by its marker znodes, BRIDGE and
        ACTIVE. A bridge may start or stop while this method is reading. So the markers are read twice: before and after
        the other znodes. A marker counts as present if either read finds it.
        """
        before = client.exists_async(self._root + ACTIVE), client.exists_async(self._root + BRIDGE)
        cluster = client.get_async(self._root + CLUSTER_ID)
        folders = [client.exists_async(self._root + each) for each in (BROKERS, TOPICS)]
        after = client.exists_async(self._root + ACTIVE), client.exists_async(self._root + BRIDGE)
        is_active, has_bridge = (any(map(_wait_for_result, pair)) for pair in zip(before, after, strict=True))
        has_brokers, has_topics = (stat is not None and stat.numChildren > 0 for stat in map(_wait_for_result, folders))
        found = _wait_for_result(cluster)
        shown_id = None if found is None else str(content(found[0] or b"").get("id"))
        return (has_brokers and not is_active) or (not has_bridge and (has_topics or found is not None)), shown_id

    def write(self, roster: Roster) -> bool:
        """Writes the cluster's member list to its znode, unless that znode has changed since the last poll.

        Returns False if another node has changed the znode first. Raises DisconnectedError.
        """
        with self._connected() as client:
            data = msgspec.json.encode(roster)
            try:
                if self._version is None:
                    self._create(client, self._root + ROSTER, data)
                else:
                    client.set_async(self._root + ROSTER, data, self._version).get(timeout=RESPONSE_TIMEOUT_S)
            except NodeExistsError, NoNodeError, BadVersionError:
                return False
            return True

    def show(self, presence: Presence) -> None:
        """Creates or updates the ephemeral znode that announces this process to other nodes.

        Raises DisconnectedError.
        """
        with self._connected() as client:
            path, data = self._path(presence.token), msgspec.json.encode(presence)
            if self._shown is None:
                # It belongs to an earlier session, and would expire with it.
                _wait_for_result(client.delete_async(path))
                self._create(client, path, data, is_ephemeral=True)
            elif self._shown != presence:
                client.set_async(path, data).get(timeout=RESPONSE_TIMEOUT_S)
            self._shown = presence

    def hide(self) -> None:
        """Deletes the ephemeral znode that announces this process, if that znode exists. Raises DisconnectedError."""
        if self._shown is not None:
            with self._connected() as client:
                _wait_for_result(client.delete_async(self._path(self._shown.token)))
                self._shown = None

    def close(self, wait_s: float = 0.0) -> None:
        """Ends the ZooKeeper session on another thread, and waits at most `wait_s` for that thread.

        A separate thread is used because closing takes a long time if ZooKeeper is down.
        """
        client, self._client, self._shown = self._client, None, None
        if client is not None:
            thread = Thread(target=_end, args=(client,), name="zookeeper-close", daemon=True)
            thread.start()
            thread.join(wait_s)

    def _path(self, token: str) -> str:
        return f"{self._root}{NODES}/{token}"

    def _on_change(self, _: object) -> None:
        self.wake()

    def _create(self, client: KazooClient, path: str, data: bytes, *, is_ephemeral: bool = False) -> None:
        """Creates a znode and any missing parents.

        New znodes inherit their parent's ACL, unless zookeeper.set.acl is on.
        """
        parent = path.rpartition("/")[0] or "/"
        if _wait_for_result(client.exists_async(parent)) is None:
            with suppress(NodeExistsError):
                self._create(client, parent, b"")
        acl = [*CREATOR_ALL_ACL, *READ_ACL_UNSAFE]
        if not self.access.sets_acl:
            acl = inherit_acl(client, client.get_acls_async(parent).get(timeout=RESPONSE_TIMEOUT_S)[0])
        client.create_async(path, data, acl=acl, ephemeral=is_ephemeral).get(timeout=RESPONSE_TIMEOUT_S)

    @contextmanager
    def _connected(self) -> Iterator[KazooClient]:
        try:
            if self._client is None:
                self._connect()
            client = self._client
            if client is None or not (client.connected or client.client_state == "AUTH_FAILED"):
                raise KazooTimeoutError
            yield client
        except (NoAuthError, AuthFailedError, SessionClosedRequireSaslError) as error:
            self.close()
            raise AccessDeniedError(
                "it rejected this login: set a JAAS file with a Client section in KAFKA_OPTS"
            ) from error
        except InvalidACLError as error:
            self.close()
            raise AccessDeniedError(_NEEDS_LOGIN if self.access.sets_acl else INVALID_ACL) from error
        except (KazooException, KazooTimeoutError, OSError) as error:
            self.close()
            raise DisconnectedError(_describe_failure(error)) from error

    def _connect(self) -> None:
        self.local_host = self._probe()
        self._client = new_client(self._hosts, self.access.login, SESSION_S)
        self.sessions += 1
        self._client.start_async().wait(HANDSHAKE_S)

    def _probe(self) -> str:
        """Opens a test connection to any ZooKeeper server, and returns the connection's local address.

        If no server is reachable, this fails at once and reports the cause, which kazoo does not do.
        """
        *others, last = self._servers
        for server in others:
            with suppress(OSError):
                return _local_host(server)
        return _local_host(last)


def _describe_failure(error: Exception) -> str:
    if isinstance(error, OSError):
        return cause_of(error)
    if isinstance(error, (*LOST, ConnectionClosedError)):
        return "it is not responding"
    return f"a request failed with {type(error).__name__}"


def _local_host(server: tuple[str, int]) -> str:
    with open_connection(server, lambda: PROBE_S) as connection:
        return str(connection.getsockname()[0])


def _wait_for_result(asked: Any) -> Any:
    """Waits for the result of a kazoo request. Returns None if the znode does not exist."""
    try:
        return asked.get(timeout=RESPONSE_TIMEOUT_S)
    except NoNodeError:
        return None


def _decode(data: bytes | None, kind: type[Any]) -> Any:
    try:
        return msgspec.json.decode(data or b"", type=kind)
    except msgspec.DecodeError as error:
        raise AccessDeniedError(
            f"a znode below /barnabas cannot be read ({error}): remove it, or use another chroot"
        ) from None


def _end(client: KazooClient) -> None:
    with suppress(Exception):  # kazoo has errors of its own for a connection that hangs.
        client.stop()
        client.close()
