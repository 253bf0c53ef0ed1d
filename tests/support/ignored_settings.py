"""Finds the settings that a test gives to a node, and that the node ignores.

A node only warns of such a setting, so the test would pass without ever reaching the case that it was written for.
tests/conftest.py fails that test, unless it has the mark `ignored_settings`.
"""

import functools
import re

from broker.metadata.dynamic_config import DynamicConfig
from config.checks import notices, unknown_keys
from config.keys import TOPIC_KEYS
from config.stored_settings import topic_problems
from tests.support.cluster import ClusterNode
from tests.support.node import ROOT, BarnabasNode

FOR_KAFKA = {
    "metric.reporters",
    "plugin.setting",
    "remote.log.metadata.manager.listener.name",
    "remote.log.storage.manager.class.path",
    "zookeeper.connect",
}
"""Shared fixtures give these to both Apache Kafka and Barnabas."""


def watch(monkeypatch):
    """Returns a set that collects the ignored keys from now on."""
    found = set()

    def after(owner, name, find):
        original = getattr(owner, name)

        @functools.wraps(original)
        def call(*arguments, **options):
            result = original(*arguments, **options)
            found.update(set(find(*arguments)) - FOR_KAFKA)
            return result

        monkeypatch.setattr(owner, name, call)

    # A test can write metadata directly into a node in this process. A process validates dynamic settings itself.
    after(DynamicConfig, "__init__", lambda dynamic, *_: [*unknown_keys(dynamic.config), *notices(dynamic.config)])
    after(DynamicConfig, "take", lambda dynamic, _: [*(key.name for key in dynamic.layers.ignored), *dynamic._unknown])
    after(DynamicConfig, "_check_topic", lambda _, topic, own: [*topic_problems(own), *own.keys() - TOPIC_KEYS.keys()])
    after(BarnabasNode, "await_ready", lambda node: _read_warnings(node) & node.properties.keys())
    after(ClusterNode, "await_ready", lambda node: _read_warnings(node) & {*node.cluster.properties, *node.extra})
    return found


def _read_warnings(node):
    if node.checkout != ROOT:
        return set()  # An earlier release does not know the newer keys.
    lists = re.findall(r"(?:unknown key|set, but without effect:) ([\w.-]+(?:, [\w.-]+)*)", node.log_since_start())
    return {key for each in lists for key in each.split(", ")}
