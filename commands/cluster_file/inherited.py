"""Finds the settings that topics inherit from the brokers' server.properties.

These settings are not set on the topics themselves. So a cluster that is created from an exported cluster file would
lack them.
"""

from __future__ import annotations

from collections.abc import Mapping

from admin.settings import SOURCES
from client.configs import TOPIC, Entry, Resource
from client.topics import Topic
from commands.cluster_file.omissions import Omissions
from common.listing import some_of
from config.keys import TOPIC_KEYS
from config.retention import POLICY, RETENTION_KEYS, parse_limit, parse_policies


class InheritedSettings:
    def __init__(self, configs: Mapping[int, Mapping[Resource, list[Entry]]]) -> None:
        """`configs` maps the id of each running broker to the topic settings that the broker reports."""
        self._configs = configs
        self._left_out: set[str] = set()
        self._differing: set[str] = set()
        self._stopped: set[int] = set()
        self._is_guessed = False
        """Whether some topic has no replica on a running broker, so that its retention is that of other brokers."""

    def retention_of(self, topic: Topic) -> dict[str, str]:
        """Returns the retention settings that the topic inherits from the brokers' server.properties.

        Values that equal Kafka's defaults are left out.
        """
        replicas = {broker for each in topic.partitions for broker in each.replicas}
        self._stopped |= replicas - self._configs.keys()
        self._is_guessed |= replicas.isdisjoint(self._configs)
        values: dict[str, set[str]] = {}
        for broker in replicas & self._configs.keys() or self._configs:
            for entry in self._configs[broker][Resource(TOPIC, topic.name)]:
                source = SOURCES.get(entry.config_source)
                if source in ("topic", "cluster") or entry.value is None or entry.name not in TOPIC_KEYS:
                    continue
                # Kafka reports the value of log.retention.hours as a default, so the source does not tell.
                if entry.name in RETENTION_KEYS:
                    values.setdefault(entry.name, set()).add(entry.value)
                elif source == "file" and entry.value != TOPIC_KEYS[entry.name].default_text:
                    self._left_out.add(f"{entry.name}={entry.value}")
        self._differing.update(key for key, found in values.items() if len(found) > 1)
        chosen = {key: _keeps_most(key, found) for key, found in sorted(values.items())}
        return {key: value for key, value in chosen.items() if value != TOPIC_KEYS[key].default_text}

    def report(self, omissions: Omissions) -> None:
        if self._left_out:
            omissions.add(f"what topics inherit from the brokers' files: {', '.join(sorted(self._left_out))}")
        if self._differing:
            keys = some_of(sorted(self._differing))
            omissions.add(f"other values of {keys}: the brokers differ, and the value that keeps most is written")
        if self._stopped:
            stopped = some_of(sorted(self._stopped))
            omissions.add(f"any retention in the file of broker {stopped}, which is down", is_unread=self._is_guessed)


def _keeps_most(key: str, values: set[str]) -> str:
    if key == POLICY:
        return ",".join(sorted(set.intersection(*map(parse_policies, values))))
    return max(values, key=parse_limit)
