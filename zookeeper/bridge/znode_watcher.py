"""Keeps the bridge's in-memory copy of the znodes up to date.

All znodes are read at the start, and again after a lost connection. Any other poll needs only a few requests: it lists
the children of some znodes, and reads the znodes whose watches have fired. Config znodes have no watches. Like a
ZooKeeper-mode broker, the bridge rereads a config znode when a tool announces a change to it under /config/changes.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from zookeeper.bridge.brokers import FOLDERS
from zookeeper.bridge.configs import CHANGES, noted_path
from zookeeper.bridge.elections import ELECTIONS
from zookeeper.bridge.session import Session
from zookeeper.bridge.tree import SEEN, Node, Tree, ancestors
from zookeeper.migration.kazoo_client import ANY_VERSION, Change
from zookeeper.migration.znodes.cluster import BROKERS, CLUSTER_ID, CONTROLLER
from zookeeper.migration.znodes.configs import BROKER_CONFIGS, TOPIC_CONFIGS
from zookeeper.migration.znodes.quotas import ADDRESSES, CLIENTS, USERS
from zookeeper.migration.znodes.topics import DELETED_TOPICS, REASSIGNMENTS, TOPICS

SINGLE: Final = (CLUSTER_ID, CONTROLLER, REASSIGNMENTS, ELECTIONS)
CONFIG_FOLDERS: Final = (TOPIC_CONFIGS, BROKER_CONFIGS, USERS, CLIENTS, ADDRESSES)
WATCHED: Final = (BROKERS, TOPICS, DELETED_TOPICS, CHANGES, "/admin")


class ChangedZnodes(NamedTuple):
    """The topics and settings that may have changed in ZooKeeper."""

    topics: set[str]
    configs: set[str]
    notes: list[Change]
    """One pending deletion for each notification znode that the poll has found.

    Tools create these znodes under /config/changes. Apply the deletions only after processing the notifications.
    """


class ZnodeWatcher:
    def __init__(self, session: Session) -> None:
        self._session = session
        self._watched: set[str] = set()
        """The names of the topics whose znode has a watch."""
        self.tree = Tree()

    def poll(self) -> ChangedZnodes:
        """Reads the changed znodes into `self.tree`, and returns the topics and settings that may have changed.

        Raises DisconnectedError.
        """
        changed = self._session.changed()
        if self._session.has_watches:
            self._watched -= {path.rpartition("/")[2] for path in changed}
            return self._read_changes()
        self._session.has_watches = True
        try:
            return self._read_all()
        except BaseException:
            self._session.has_watches = False
            raise

    def _read_all(self) -> ChangedZnodes:
        self.tree = Tree()
        self._watched.clear()
        self._read([*FOLDERS, *SINGLE])
        names = dict(self._session.names(WATCHED, watch=True))
        self._read(f"{folder}/{name}" for folder in (BROKERS, DELETED_TOPICS) for name in names.get(folder, []))
        self._read_topics(names.get(TOPICS, []))
        configs = [f"{folder}/{name}" for folder, all_ in self._session.names(CONFIG_FOLDERS) for name in all_]
        of_users = [f"{path}/clients" for path in configs if path.startswith(f"{USERS}/")]
        configs += [f"{folder}/{name}" for folder, all_ in self._session.names(of_users) for name in all_]
        self._read([*configs, *of_users])
        self._read(f"{SEEN}/{name}" for _, all_ in self._session.names([SEEN]) for name in all_)
        notes = [Change(f"{CHANGES}/{name}", None, ANY_VERSION) for name in names.get(CHANGES, [])]
        return ChangedZnodes(self.topics(), self.configs(), notes)

    def topics(self) -> set[str]:
        """Returns the names of all topics in the in-memory copy of the znodes."""
        return {*self.tree.children(TOPICS), *self.tree.children(DELETED_TOPICS)}

    def configs(self) -> set[str]:
        """Returns the paths of all znodes in the in-memory `tree` that may hold settings or quotas."""
        found = {f"{folder}/{name}" for folder in CONFIG_FOLDERS for name in self.tree.children(folder)}
        return found | {
            f"{USERS}/{user}/clients/{name}"
            for user in self.tree.children(USERS)
            for name in self.tree.children(f"{USERS}/{user}/clients")
        }

    def _read_changes(self) -> ChangedZnodes:
        names = dict(self._session.names(WATCHED, watch=True))
        admin = names.get("/admin", [])
        for path in (REASSIGNMENTS, ELECTIONS):
            if path.rpartition("/")[2] not in admin:
                self.tree.remove(path)
        self._read_anew(
            [CONTROLLER, *(path for path in (REASSIGNMENTS, ELECTIONS) if path.rpartition("/")[2] in admin)]
        )
        for folder in (BROKERS, DELETED_TOPICS):
            there, now = {*self.tree.children(folder)}, {*names.get(folder, [])}
            self._read_anew([f"{folder}/{name}" for name in there ^ now])
        topics = self._read_topics(names.get(TOPICS, []))
        notes = [f"{CHANGES}/{name}" for name in names.get(CHANGES, [])]
        noted = (noted_path(node.data) for _, node in self._session.get(notes))
        # A tool that creates a topic writes its settings first, without a notification.
        configs = {path for path in noted if path is not None} | {f"{TOPIC_CONFIGS}/{name}" for name in topics}
        self._read_anew({each for path in configs for each in (*ancestors(path), path)})
        return ChangedZnodes(
            topics | {*names.get(DELETED_TOPICS, [])}, configs, [Change(path, None, ANY_VERSION) for path in notes]
        )

    def _read_topics(self, names: Iterable[str]) -> set[str]:
        """Reads the znodes of the changed topics, with their subtrees, and returns the topics' names.

        The partition state znodes get no watches, because only the bridge writes them.
        """
        now = {*names}
        changed = {*self.tree.children(TOPICS)} - now
        self._watched &= now
        found = dict(self._session.get([f"{TOPICS}/{name}" for name in now - self._watched], watch=True))
        self._watched |= {path.rpartition("/")[2] for path in found}
        changed |= {path.rpartition("/")[2] for path, node in found.items() if self.tree.get(path) != node}
        paths = [f"{TOPICS}/{name}" for name in changed]
        for path in paths:
            self.tree.remove(path)
            if path in found:
                self.tree.put(path, found[path])
        states = []
        for folder, numbers in self._session.names([f"{path}/partitions" for path in paths]):
            self.tree.put(folder, Node(version=ANY_VERSION))
            for number in numbers:
                self.tree.put(f"{folder}/{number}", Node(version=ANY_VERSION))
                states.append(f"{folder}/{number}/state")
        self._read(states)
        return changed

    def _read(self, paths: Iterable[str]) -> None:
        for path, node in self._session.get(paths):
            self.tree.put(path, node)

    def _read_anew(self, paths: Iterable[str]) -> None:
        """Rereads znodes from ZooKeeper, and updates the in-memory `tree`. Znodes that no longer exist are dropped."""
        paths = [*paths]
        found = dict(self._session.get(paths))
        for path in paths:
            if path in found:
                self.tree.put(path, found[path])
            else:
                self.tree.remove(path)
