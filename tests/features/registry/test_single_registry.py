"""One registry and a real node."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from client.client import Client
from client.configs import TOPIC, Resource, alter_configs
from client.topics import NewTopic, create_topic, delete_topics
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.registry import RegistryProcess, record_schema, running_registry
from tests.support.waiting import wait_until

ONE, TWO, THREE = (record_schema("R", *"abc"[:count]) for count in (1, 2, 3))
AN_HOUR_MS = "3600000"


@pytest.mark.extended
def test_writes_wait_for_no_rebalance_and_outlast_kills(tmp_path: Path) -> None:
    slow_group = {"kafkagroup.rebalance.timeout.ms": AN_HOUR_MS, "kafkagroup.session.timeout.ms": "600000"}
    with (
        running_node(tmp_path / "node", {"group.initial.rebalance.delay.ms": AN_HOUR_MS}) as node,
        running_registry(tmp_path, node.bootstrap, slow_group) as registry,
    ):
        assert registry.register("a", ONE) == 1
        registry.kill()
        assert registry.start().register("a", TWO) == 2
        node.kill()
        assert registry.ask("GET", "/schemas/ids/1").json == ONE
        assert registry.register("a", TWO) == 2
        node.start()
        assert registry.register("a", THREE) == 3
        assert "the leader of the registries" not in registry.log_text()


def test_without_a_cluster_the_answer_names_the_cause(tmp_path: Path) -> None:
    nobody = f"127.0.0.1:{free_ports(1)[0]}"
    with running_registry(tmp_path, nobody, {"kafkastore.init.timeout.ms": "100"}) as registry:
        wait_until(lambda: "cannot read its topic" in registry.log_text())
        status, error = registry.ask("GET", "/subjects")
    assert (status, error["error_code"]) == (500, 50001)
    assert f"{nobody}: Connection refused" in error["message"]


def test_the_topic_is_checked_and_a_deleted_one_is_created_again(
    tmp_path: Path, node: BarnabasNode, client: Client, alone: dict[str, str]
) -> None:
    def says(words: str) -> bool:
        return words in str(registry.ask("GET", "/subjects").json)

    name = alone["kafkastore.topic"]
    create_topic(client, NewTopic(name, 2))
    with running_registry(tmp_path, node.bootstrap, alone) as registry:
        assert says("has 2 partitions")
        registry.kill()
        delete_topics(client, [name])
        create_topic(client, NewTopic(name, 1))
        assert registry.start() and says("cleanup.policy=delete")
        alter_configs(client, Resource(TOPIC, name), {"cleanup.policy": "compact"})
        wait_until(lambda: says("[]"))
        registry.register("a", ONE)
        delete_topics(client, [name])
        wait_until(lambda: says("[]"))
        assert registry.register("b", TWO) == 1


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory, node: BarnabasNode) -> Iterator[RegistryProcess]:
    properties = {"kafkastore.topic": "bad-input", "schema.registry.group.id": "bad-input", "mode.mutability": "false"}
    with running_registry(tmp_path_factory.mktemp("registry"), node.bootstrap, properties) as registry:
        yield registry


def _documented(characters: int) -> dict[str, str]:
    return {"schema": json.dumps({"type": "record", "name": "R", "doc": "x" * characters, "fields": []})}


_BAD = {
    "10 MB": (_documented(10 << 20), 413, "4194304 bytes"),
    "3 MB": (_documented(3 << 20), 42201, "limit"),
    "above max.message.bytes": (_documented(3 << 19), 42209, "max.message.bytes"),
    "Avro nesting": ({"schema": '{"type":"array","items":' * 1000 + '"int"' + "}" * 1000}, 42201, "nest"),
    "JSON nesting": ({"schema": '{"items":' * 1000 + "{}" + "}" * 1000, "schemaType": "JSON"}, 42201, "nest"),
    "Protobuf nesting": ({"schema": "message M {" * 1000 + "}" * 1000, "schemaType": "PROTOBUF"}, 42201, "nest"),
    "references": ({**ONE, "references": [{"name": "a", "subject": "bad", "version": 1}] * 10_000}, 42201, "1,000"),
}


@pytest.mark.extended
@pytest.mark.parametrize("kind", _BAD)
def test_bad_input_is_refused_in_bounded_memory(shared: RegistryProcess, kind: str) -> None:
    body, code, words = _BAD[kind]
    error = shared.ask("POST", "/subjects/bad/versions", body).json
    assert error["error_code"] == code
    assert words in error["message"]
    assert shared.process is not None
    assert psutil.Process(shared.process.pid).memory_info().rss < 150 << 20
    assert shared.register("good", ONE) == 1


def test_modes_can_be_fixed(shared: RegistryProcess) -> None:
    assert shared.ask("PUT", "/mode", {"mode": "READONLY"}).json["error_code"] == 42205
