"""Starting a node: a refusal gives its reason in one line without a traceback, and "ready" means ready."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from bench.servers import answers
from tests.support.node import BarnabasNode, NodeFailedError, running_node

pytestmark = pytest.mark.extended


def refusal(node: BarnabasNode, environment: dict[str, str] | None = None) -> str:
    """Returns the message of a node that refuses to start."""
    with pytest.raises(NodeFailedError) as failure:
        node.start(environment)
    text = str(failure.value)
    assert "Traceback" not in text, text
    return text


def test_the_first_request_after_the_ready_line_is_answered(tmp_path: Path) -> None:
    for _ in range(3):
        with running_node(tmp_path / "node") as node:
            assert answers(node.bootstrap)


# Modules that cost start time and memory, and are imported only by nodes that use them.
LOADED_ON_DEMAND = {
    *("cramjam", "lz4", "zlib_ng", "zstandard"),  # codecs
    *("cryptography", "credentials.contexts", "credentials.login", "broker.network.tls"),
    *("prometheus_client", "kazoo"),
    *("difflib", "encodings.idna"),
    "commands.dump_log",
}
COMMON_TO_HANDLERS = {"broker.api.handlers.context", "broker.api.handlers.errors"}


def test_a_ready_node_has_imported_no_optional_modules(tmp_path: Path) -> None:
    node = BarnabasNode(tmp_path / "node")
    try:
        node.start({"PYTHONPROFILEIMPORTTIME": "1"})
        loaded = set(re.findall(r"^import time:[ \d|]+\| +(\S+)$", node.log_text(), re.MULTILINE))
    finally:
        node.kill()
    assert "broker.node.node" in loaded
    assert not loaded & LOADED_ON_DEMAND
    assert {name for name in loaded if name.startswith("broker.api.handlers.")} == COMMON_TO_HANDLERS


def test_a_second_start_on_the_same_directory_is_refused(tmp_path: Path) -> None:
    with running_node(tmp_path / "node") as node:
        second = BarnabasNode(tmp_path / "second")
        second.data = node.data
        assert "in use" in refusal(second)
        assert answers(node.bootstrap)


def test_a_directory_of_another_node_or_cluster_is_refused(tmp_path: Path) -> None:
    with running_node(tmp_path / "node") as node:
        assert node.stop() == 0
        other = BarnabasNode(tmp_path / "other", {"node.id": "7"})
        other.data = node.data
        assert "belongs to node 1" in refusal(other)
        other_node = BarnabasNode(tmp_path / "other-cluster")
        other_node.data = node.data
        assert "CLUSTER_ID" in refusal(other_node, {"CLUSTER_ID": "AAAAAAAAAAAAAAAAAAAAAA"})
        node.start()


def test_a_port_in_use_is_refused(tmp_path: Path) -> None:
    with running_node(tmp_path / "node") as node:
        second = BarnabasNode(tmp_path / "second")
        second.port = node.port
        assert f"127.0.0.1:{node.port}" in refusal(second)


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("authorizer.class.name", "com.example.Authorizer"),
        ("ssl.engine.factory.class", "com.example.Factory"),
        ("sasl.login.class", "com.example.Login"),
        ("create.topic.policy.class.name", "com.example.Policy"),
        ("remote.log.storage.system.enable", "true"),
    ],
)
def test_settings_that_would_weaken_security_or_durability_are_refused(tmp_path: Path, key: str, value: str) -> None:
    said = refusal(BarnabasNode(tmp_path / "node", {key: value}))
    assert key in said
    assert "--insecure-ignore" in said
