"""The bridge's ZooKeeper session: elects one active bridge, and fences the writes of previously active bridges.

The bridge that creates the ephemeral znode ACTIVE becomes active. Other bridges wait until that znode disappears. The
active bridge increments /controller_epoch and makes every write conditional on the version of /controller_epoch, so
late writes of a predecessor fail. Kafka's controllers did the same.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, Final

from kazoo.client import KazooClient
from kazoo.exceptions import InvalidACLError, KazooException, NoAuthError, NodeExistsError
from kazoo.protocol.states import KazooState, WatchedEvent

from zookeeper.bridge.brokers import FOLDERS, why_not_here
from zookeeper.bridge.errors import NOT_AUTHORIZED, BridgeError, DisconnectedError, VersionConflictError
from zookeeper.bridge.tree import ACTIVE, BRIDGE, Node, Tree
from zookeeper.migration.kazoo_client import (
    INVALID_ACL,
    LOST,
    RESPONSE_TIMEOUT_S,
    Change,
    ask,
    begin_changes,
    inherit_acl,
    portions,
)
from zookeeper.migration.znodes.cluster import BROKERS, CLUSTER_ID, CONTROLLER, CONTROLLER_EPOCH
from zookeeper.migration.znodes.content import write_object
from zookeeper.migration.znodes.topics import TOPICS, topic_path

TRANSACTIONS_AT_ONCE: Final = 20


class Session:
    def __init__(self, client: KazooClient, wake: Callable[[], None]) -> None:
        """Wraps a connected kazoo client.

        `wake` is called from another thread when a watched znode or the connection state changes.
        """
        self._client = client
        self._wake = wake
        self._changed: set[str] = set()
        with _translate_errors():
            self._acl = inherit_acl(client, client.get_acls("/")[0])
        self._is_active = False
        self._epoch_version = 0
        self.epoch = 0
        self.has_watches = False
        """Whether the bridge's ZooKeeper watches are intact, so that no change has been missed.

        A lost connection sets this to False.
        """
        client.add_listener(self._state_changed)

    @property
    def id(self) -> int:
        """The ZooKeeper session id. Raises DisconnectedError while there is no connection."""
        found = self._client.client_id
        if found is None:
            raise DisconnectedError
        return int(found[0])

    @property
    def is_active(self) -> bool:
        return self._is_active

    def close(self) -> None:
        """Ends the session, which removes the brokers' ephemeral znodes."""
        self._client.stop()
        self._client.close()

    # ---- election

    def take_over(self, cluster_id: str) -> bool:
        """Tries to become the active bridge, and returns whether that succeeded.

        Raises BridgeError if this ZooKeeper path belongs to Apache Kafka or to another cluster.
        """
        with _translate_errors():
            tree = self._read_ownership()
            if BRIDGE not in tree:
                self._check(cluster_id, tree)
                for path in (BRIDGE.rpartition("/")[0], BRIDGE):
                    self._make(path, write_object({"version": 1, "cluster_id": cluster_id}) if path == BRIDGE else b"")
            if not self._make(ACTIVE, b"", is_ephemeral=True):
                found = self._client.exists(ACTIVE, watch=self._node_changed)
                if found is None or found.ephemeralOwner != self.id:
                    return False
            try:
                self._check(cluster_id, self._read_ownership())
            except BridgeError:
                self._client.delete(ACTIVE)
                raise
            self._make(CONTROLLER_EPOCH, b"0")
            data, stat = self._client.get(CONTROLLER_EPOCH)
            self.epoch = (int(data) if data.isdigit() else 0) + 1
            self._epoch_version = self._client.set(CONTROLLER_EPOCH, str(self.epoch).encode(), stat.version).version
            for path in FOLDERS:
                self._make(path, b"")
            self._is_active = True
            self.has_watches = False
            return True

    def _read_ownership(self) -> Tree:
        """Reads the znodes that show whether a bridge or Apache Kafka owns this ZooKeeper path.

        A bridge writes the same znodes as Kafka, but first creates the marker znode BRIDGE. This method reads the
        marker last, because another bridge may be starting right now. If the method read the marker first, it could
        find no marker, then find the new bridge's znodes, and mistake them for Kafka's.
        """
        ids = [f"{BROKERS}/{name}" for name in self._names(BROKERS)]
        topics = {topic_path(name): Node() for name in self._names(TOPICS)}
        return Tree({**topics, **dict(self.get([CLUSTER_ID, CONTROLLER, *ids, BRIDGE]))})

    def check(self, cluster_id: str, tree: Tree) -> None:
        """Raises BridgeError if `tree` has znodes that belong to Apache Kafka or another cluster."""
        try:
            self._check(cluster_id, tree)
        except BridgeError:
            if not self._is_active:
                raise DisconnectedError from None  # They belong to an expired session of this bridge.
            raise

    def _check(self, cluster_id: str, tree: Tree) -> None:
        reason = why_not_here(cluster_id, tree, self.id)
        if reason is not None:
            raise BridgeError(
                f"the bridge will not write to this ZooKeeper: {reason}. Give the bridge its own chroot, such as "
                "HOST:PORT/barnabas, and point the tools to the same address"
            )

    def _names(self, path: str) -> list[str]:
        return next((names for _, names in self.names([path])), [])

    def _make(self, path: str, data: bytes, *, is_ephemeral: bool = False) -> bool:
        try:
            self._client.create(path, data, acl=self._acl, ephemeral=is_ephemeral)
            return True
        except NodeExistsError:
            return False

    # ---- reading

    def get(self, paths: Iterable[str], *, watch: bool = False) -> Iterator[tuple[str, Node]]:
        """Reads znodes, and yields (path, znode) for each that exists.

        With `watch`, the next change of each znode is reported by `changed`.
        """
        told = self._node_changed if watch else None
        for path, (data, stat) in self._ask(paths, lambda path: self._client.get_async(path, watch=told)):
            yield path, Node(data or b"", stat.version, stat.ephemeralOwner or 0)

    def names(self, paths: Iterable[str], *, watch: bool = False) -> Iterator[tuple[str, list[str]]]:
        """Yields (path, child names) for each znode that exists.

        With `watch`, a change of the children wakes the bridge.
        """
        told = self._children_changed if watch else None
        yield from self._ask(paths, lambda path: self._client.get_children_async(path, watch=told))

    def changed(self) -> set[str]:
        """Returns the paths of the watched znodes whose data has changed since the last call."""
        changed, self._changed = self._changed, set()
        return changed

    def _ask(self, paths: Iterable[str], begin: Callable[[str], Any]) -> Iterator[tuple[str, Any]]:
        if self._client.client_id is None:
            raise DisconnectedError  # Requests would block until a reconnect.
        with _translate_errors():
            yield from ask(paths, begin)

    # ---- writing

    def apply(self, changes: Sequence[Change], tree: Tree) -> None:
        """Writes `changes` to ZooKeeper in order, and updates the in-memory `tree` to match.

        Raises VersionConflictError if someone else has changed one of the znodes. The changes are sent in several
        pipelined transactions, so the transactions after the failed one may still have been applied.
        """
        under_way: deque[tuple[list[Change], Any]] = deque()
        parts = portions(changes)
        while True:
            # ZooKeeper syncs its disk for each transaction, but only once for all that are queued.
            for part in islice(parts, TRANSACTIONS_AT_ONCE - len(under_way)):
                under_way.append((part, self._begin(part)))
            if not under_way:
                return
            part, response = under_way.popleft()
            try:
                with _translate_errors():
                    results = response.get(timeout=RESPONSE_TIMEOUT_S)
            except DisconnectedError:
                self.has_watches = False  # It may have been applied anyway.
                raise
            self._check_results(part, results)
            for change in part:
                tree.take(change, self.id)

    def _begin(self, part: Sequence[Change]) -> Any:
        if not self._is_active:
            raise DisconnectedError
        return begin_changes(self._client, part, lambda _: self._acl, {CONTROLLER_EPOCH: self._epoch_version})

    def _check_results(self, part: Sequence[Change], results: Sequence[object]) -> None:
        if not any(isinstance(result, Exception) for result in results):
            return
        self.has_watches = False  # Everything is read again.
        with _translate_errors():
            for result in results:
                if isinstance(result, NoAuthError | InvalidACLError):
                    raise result
            epoch = self._client.exists(CONTROLLER_EPOCH)
        if epoch is None or epoch.version != self._epoch_version:
            self._is_active = False
        raise VersionConflictError(", ".join(_describe_refusals(part, results)))

    # ---- callbacks from kazoo's thread

    def _state_changed(self, state: str) -> None:
        if state != KazooState.CONNECTED:
            self.has_watches = False
        if state == KazooState.LOST:
            self._is_active = False
        self._wake()

    def _node_changed(self, event: WatchedEvent) -> None:
        if event.path is not None:
            self._changed.add(event.path)
        self._wake()

    def _children_changed(self, event: WatchedEvent) -> None:
        self._wake()


def _describe_refusals(part: Sequence[Change], results: Sequence[object]) -> Iterator[str]:
    for change, result in zip(part, results[1:], strict=False):
        if isinstance(result, KazooException) and type(result).__name__ not in (
            "RolledBackError",
            "RuntimeInconsistency",
        ):
            yield f"{change.path}: {type(result).__name__}"


class _translate_errors:
    """Translates kazoo's exceptions into the bridge's own exceptions."""

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        if isinstance(error, LOST):
            raise DisconnectedError from error
        if isinstance(error, NoAuthError):
            raise BridgeError(NOT_AUTHORIZED) from error
        if isinstance(error, InvalidACLError):
            raise BridgeError(f"ZooKeeper: {INVALID_ACL}") from error
        if isinstance(error, KazooException):
            raise VersionConflictError(str(error) or type(error).__name__) from error
