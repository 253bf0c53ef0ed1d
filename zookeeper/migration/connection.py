"""The migration's ZooKeeper connection: reads a cluster's znodes into a Tree, and writes changes to znodes.

Requests are retried after a lost connection or session.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from kazoo.exceptions import AuthFailedError, InvalidACLError, KazooException, NoAuthError, NodeExistsError, NoNodeError
from kazoo.retry import KazooRetry, RetryFailedError
from kazoo.security import ACL

from zookeeper.migration.errors import MigrationError
from zookeeper.migration.kazoo_client import (
    CONNECT_S,
    INVALID_ACL,
    LOST,
    RESPONSE_TIMEOUT_S,
    Change,
    Login,
    ask,
    begin_changes,
    inherit_acl,
    new_client,
    portions,
)
from zookeeper.migration.tree import Tree, Znode
from zookeeper.migration.znodes.cluster import (
    BROKERS,
    CLUSTER_ID,
    CONTROLLER,
    CONTROLLER_EPOCH,
    MIGRATION,
    PRODUCER_IDS,
)
from zookeeper.migration.znodes.topics import TOPICS, read_assignment, state_path

SESSION_S: Final = 10.0
RETRY_S: Final = 60.0
"""How long a ZooKeeper request is retried after a lost connection."""

SINGLE: Final = (CLUSTER_ID, CONTROLLER, CONTROLLER_EPOCH, MIGRATION, PRODUCER_IDS)
WHOLE: Final = (BROKERS, "/config", "/kafka-acl", "/kafka-acl-extended", "/delegation_token", "/admin")
"""The znodes whose whole subtrees the migration reads, except for the part under `CHANGES`."""
CHANGES: Final = "/config/changes"
"""The znode that notifies running brokers of changed settings. The migration does not need it."""


class ZooKeeper:
    def __init__(self, address: str, login: Login = Login()) -> None:  # noqa: B008
        """Connects to ZooKeeper at `address` (HOST:PORT,HOST:PORT/CHROOT). Raises MigrationError if that fails."""
        self.address = address
        retry = KazooRetry(max_tries=-1, delay=0.1, max_delay=2, max_jitter=0.1, deadline=RETRY_S)
        self._client = new_client(address, login, SESSION_S, retry)
        self._acls: dict[str, list[ACL]] = {}
        with _translate_errors(address):
            self._client.start(timeout=CONNECT_S)

    def __enter__(self) -> ZooKeeper:
        return self

    def __exit__(self, *_: object) -> None:
        self._client.stop()
        self._client.close()

    # ---- reading

    def read(self) -> Tree:
        """Returns all znodes of a cluster. Raises MigrationError."""
        with _translate_errors(self.address):
            nodes = dict(self._get(SINGLE))
            names = self._children(TOPICS)
            topics = Tree(dict(self._get([TOPICS, *(f"{TOPICS}/{name}" for name in names)])))
            nodes.update(topics.nodes)
            states = (state_path(name, each) for name in names for each in read_assignment(topics, name).replicas)
            for path, state in self._get(states):
                partition = path.rpartition("/")[0]
                # These parents hold no data, and a large cluster has many, so they are not read.
                nodes |= {partition.rpartition("/")[0]: Znode(), partition: Znode(), path: state}
            left = [*WHOLE]
            while left:
                nodes.update(self._get(left))
                found = self._all_children(left)
                left = [f"{path}/{name}" for path, names in found for name in names if f"{path}/{name}" != CHANGES]
            return Tree(nodes)

    def read_standing(self) -> Tree:
        """Returns only the znodes that show whether the cluster is running."""
        with _translate_errors(self.address):
            brokers = [f"{BROKERS}/{name}" for name in self._children(BROKERS)]
            return Tree(dict(self._get([*SINGLE, BROKERS, *brokers])))

    def _get(self, paths: Iterable[str]) -> Iterator[tuple[str, Znode]]:
        """Reads the znodes at `paths`, and yields (path, znode) for each that exists."""
        for path, (data, stat) in ask(paths, self._client.get_async, self._client.retry):
            yield path, Znode(data or b"", stat.version, stat.ephemeralOwner or 0, stat.czxid, stat.mtime)

    def _children(self, path: str) -> list[str]:
        return next((names for _, names in self._all_children([path])), [])

    def _all_children(self, paths: Iterable[str]) -> Iterator[tuple[str, list[str]]]:
        return ask(paths, self._client.get_children_async, self._client.retry)

    # ---- changing

    def claim(self, data: bytes, controller_epoch_version: int) -> bool:
        """Tries to create /controller as a persistent znode, so that no old broker can become the controller. Returns
        True on success.

        The attempt fails if the znode already exists with other data. It also fails if /controller_epoch no longer has
        the version `controller_epoch_version`. A different version means that a controller has been elected in the
        meantime.
        """
        with _translate_errors(self.address):
            known = {CONTROLLER_EPOCH: controller_epoch_version} if controller_epoch_version >= 0 else {}
            if self._is_made([Change(CONTROLLER, data)], known):
                return True
            # The request may have succeeded although its response was lost.
            found = self._client.retry(self._client.exists, CONTROLLER)
            return found is not None and self._client.retry(self._client.get, CONTROLLER)[0] == data

    def apply(self, changes: Sequence[Change]) -> None:
        """Writes `changes` to ZooKeeper in order.

        A change that has already been made counts as a success. Raises MigrationError.
        """
        with _translate_errors(self.address):
            for part in portions(changes):
                if not self._is_made(part, {}):
                    for change in part:
                        self._client.retry(self._apply_one, change)

    def _is_made(self, changes: Sequence[Change], known: Mapping[str, int]) -> bool:
        """Tries to make the changes in one ZooKeeper transaction. Returns True if ZooKeeper confirms that they were
        made.

        The transaction fails unless each znode in `known` has the given version. If the response is lost, the result is
        False, although the changes may have been applied.
        """
        try:
            results = begin_changes(self._client, changes, self._acl_for, known).get(timeout=RESPONSE_TIMEOUT_S)
        except LOST:
            return False
        return not any(isinstance(result, Exception) for result in results)

    def _apply_one(self, change: Change) -> None:
        if change.data is None:
            try:
                self._client.delete(change.path, recursive=True)
            except NoNodeError:
                return
        elif change.version is None:
            try:
                self._client.create(change.path, change.data, acl=self._acl_for(change.path))
            except NodeExistsError:
                self._client.set(change.path, change.data)
        else:
            self._client.set(change.path, change.data)

    def _acl_for(self, path: str) -> list[ACL]:
        """Returns the ACL for a new znode at `path`, which is the ACL of its nearest existing ancestor.

        Kafka's brokers would give the znode the same ACL.
        """
        parent = path.rpartition("/")[0]
        if parent not in self._acls:
            try:
                acl, _ = self._client.retry(self._client.get_acls, parent or "/")
                self._acls[parent] = inherit_acl(self._client, acl)
            except NoNodeError:
                self._acls[parent] = self._acl_for(parent) if parent else []
        self._acls[path] = self._acls[parent]
        return self._acls[path]


class _translate_errors:
    """Translates kazoo's exceptions into a MigrationError that explains them."""

    def __init__(self, address: str) -> None:
        self._address = address

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        if isinstance(error, NoAuthError | AuthFailedError):
            why = "it denied access to this user: log in as the brokers do (--jaas FILE, or --digest FILE)"
        elif isinstance(error, InvalidACLError):
            why = INVALID_ACL
        elif isinstance(error, (*LOST, RetryFailedError)):
            why = "no response. Check that ZooKeeper is running, and that the address matches zookeeper.connect"
        elif isinstance(error, KazooException | OSError):
            why = str(error) or type(error).__name__
        else:
            return
        raise MigrationError(f"ZooKeeper at {self._address}: {why}") from error
