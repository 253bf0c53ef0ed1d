"""Reads a snapshot of the cluster from its brokers.

DescribeConfigs responses are large, because they contain all settings of a topic or broker. So settings are cached. A
poll reads them for a topic or broker only if it is new, or if the bridge has just altered it. To notice changes by
other clients, each poll also rereads the settings of some other topics and brokers, in rotation.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial
from itertools import batched
from typing import Final

from client.client import Client
from client.cluster import describe_quorum
from client.configs import BROKER, TOPIC, Resource, describe_configs
from client.errors import RefusedError, UnreachableError
from client.quotas import describe_quotas
from client.reassignments import reassignments
from client.topics import everything
from protocol.errors import ErrorCode
from zookeeper.bridge.plan import Config, Snapshot
from zookeeper.migration.znodes.configs import BROKER_CONFIGS, TOPIC_CONFIGS
from zookeeper.migration.znodes.content import DEFAULT
from zookeeper.migration.znodes.quotas import path_of, quota_texts

TOPICS_PER_POLL: Final = 200
"""The number of topics whose settings one poll refreshes."""
TOPICS_A_REQUEST: Final = 500
POLLS_AFTER_CHANGE: Final = 3
"""After the settings of a topic or broker have changed, `poll` rereads them this many times.

Once is not enough, because the responding broker may not know about the change yet.
"""
OF_TOPIC: Final = 1
OF_BROKER: Final = 2
OF_ALL_BROKERS: Final = 3
"""The config source of cluster-wide broker defaults in DescribeConfigs."""


class ClusterReader:
    def __init__(self, client: Client) -> None:
        self._client = client
        self._configs: dict[str, Config] = {}
        self._altered: dict[str, int] = {}
        self.recent: set[str] = set()
        """The paths of the config znodes whose settings were altered within the last few polls."""
        self._turn: list[str] = []
        self._brokers_turn: list[str] = []

    def altered(self, path: str) -> None:
        """Marks the cached settings for the config znode `path` as stale, so that the next polls reread them."""
        self._configs.pop(path, None)
        self._altered[path] = POLLS_AFTER_CHANGE

    def poll(self) -> Snapshot:
        """Reads and returns the cluster's current state. Raises ClientError if that fails."""
        # Read before the topics, so that a finished reassignment has its final replicas there.
        under_way = reassignments(self._client)
        quorum, _ = describe_quorum(self._client, of_controllers=False)
        view, topics = everything(self._client)
        by_name = {topic.name: topic for topic in topics}
        now = {f"{TOPIC_CONFIGS}/{name}" for name in by_name}
        now |= {f"{BROKER_CONFIGS}/{number}" for number in (DEFAULT, *view.nodes)}
        for path in self._configs.keys() - now:
            del self._configs[path]
        self.recent = {*self._altered}
        altered = self.recent & now
        self._altered = {path: left - 1 for path, left in self._altered.items() if left > 1}
        self._read_topics({*(name for name in by_name if f"{TOPIC_CONFIGS}/{name}" not in self._configs)}, altered)
        self._read_brokers([DEFAULT, *map(str, view.nodes)], altered)
        quotas = {
            path_of(tuple(entity.items())): quota_texts(of)
            for entity, of in describe_quotas(self._client, {}, is_strict=False)
        }
        return Snapshot(
            cluster_id=view.cluster_id or "",
            brokers=view.nodes,
            controller=quorum.leader_id,
            topics=by_name,
            reassignments=under_way,
            configs={**self._configs, **quotas},
            knows_quotas=True,
        )

    def _read_topics(self, new: set[str], altered: Iterable[str]) -> None:
        if not self._turn:
            self._turn = [path for path in self._configs if path.startswith(TOPIC_CONFIGS)]
        turn, self._turn = self._turn[:TOPICS_PER_POLL], self._turn[TOPICS_PER_POLL:]
        known = {path.removeprefix(f"{TOPIC_CONFIGS}/") for path in (*turn, *altered) if path.startswith(TOPIC_CONFIGS)}
        names = sorted(new | known)
        for batch in batched(names, TOPICS_A_REQUEST, strict=False):
            self._read(TOPIC, batch, TOPIC_CONFIGS, OF_TOPIC)

    def _read_brokers(self, names: Sequence[str], altered: Iterable[str]) -> None:
        """Reads the settings of all brokers that are new or in `altered`.

        To notice changes by other clients, each call also rereads one more broker, in rotation. Each broker needs a
        separate request, because a broker reports only its own settings.
        """
        if not self._brokers_turn:
            self._brokers_turn = [*names]
        due = {
            name
            for name in names
            if f"{BROKER_CONFIGS}/{name}" not in self._configs or f"{BROKER_CONFIGS}/{name}" in altered
        }
        due.add(self._brokers_turn.pop())
        for name in due & {*names}:
            self._client.retry(partial(self._read_broker, name))

    def _read_broker(self, name: str) -> None:
        try:
            self._read(BROKER, [name], BROKER_CONFIGS, OF_ALL_BROKERS if name == DEFAULT else OF_BROKER)
        except UnreachableError:
            return  # It is shutting down, and not worth waiting for.

    def _read(self, type_: int, names: Sequence[str], folder: str, source: int) -> None:
        resources = [Resource(type_, "" if name == DEFAULT else name) for name in names]
        try:
            found = describe_configs(self._client, resources)
        except RefusedError as error:
            if error.code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                return  # One was just deleted. The next poll reads the others.
            raise
        for resource, entries in found.items():
            # Passwords are not reported, and ZooKeeper stores them in another form anyway.
            self._configs[f"{folder}/{resource.name or DEFAULT}"] = {
                entry.name: entry.value
                for entry in entries
                if entry.config_source == source and entry.value is not None and not entry.is_sensitive
            }
