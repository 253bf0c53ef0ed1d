"""A protected topic keeps its records, whichever client tries to delete them."""

import json
import shutil

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from config.protection import PROTECTED
from tests.features.apply.support import Target
from tests.features.rest.proxy import proxy_of_node
from tests.kafka.ecosystem.program import Program
from tests.support import java_tools
from tests.support.kafka_commands import Commands
from tests.support.kafka_peer import VERSION
from tests.support.librdkafka import produce, read_all
from tests.support.node import running_node
from tests.support.waiting import wait_until

WEEK = {"cleanup.policy": "delete", "retention.ms": "604800000", "retention.bytes": "-1"}


@pytest.fixture(scope="module")
def proxy(tmp_path_factory):
    with proxy_of_node(tmp_path_factory.mktemp("node")) as running:
        yield running


@pytest.fixture
def run(proxy):
    return Commands(proxy.bootstrap)


@pytest.fixture
def topic(proxy, run, unique):
    create_protected(proxy.bootstrap, name := unique("orders"))
    yield name
    check_intact(proxy.bootstrap, name)


def create_protected(bootstrap, name):
    run = Commands(bootstrap)
    run.text(f"topic create {name}")
    produce(bootstrap, name, [b"a", b"b"])
    assert run.rows(f"topic protect {name}") == [{"topic": name, "result": "protected", "stored": WEEK}]


def describe(bootstrap, name):
    with Client(parse_addresses(bootstrap)) as client:
        (entries,) = describe_configs(client, [Resource(TOPIC, name)]).values()
    return {each.name: each for each in entries if each.config_source == 1}


def own_settings(bootstrap, name):
    return {key: each.value for key, each in describe(bootstrap, name).items()}


def check_intact(bootstrap, name):
    assert own_settings(bootstrap, name) == {**WEEK, PROTECTED: "true"}
    assert [each.value for each in read_all(bootstrap, name)] == [b"a", b"b"]


def test_the_commands_refuse_before_they_ask(proxy, run, topic):
    for line in (
        f"topic delete {topic}",
        f"topic trim {topic} --before end",
        f"topic trim {topic} --read",
        f"topic delete {topic} --dry-run",
        f"config set topic {topic} retention.ms=1 --dry-run",
        f"topic alter {topic} -c retention.ms=1",
        f"topic alter {topic} --unset retention.ms",
        f"config set topic {topic} retention.ms=1",
        f"config set topic {topic} cleanup.policy=compact",
        f"config unset topic {topic} {PROTECTED}",
        f"config unset topic {topic} retention.ms segment.ms -y --force",
        f"topic alter {topic} --unset retention.bytes -c segment.ms=600000 -y",
    ):
        errors = run.refusal(line)
        assert f"topic unprotect {topic}" in errors and "--yes" not in errors, line
    mixed = run.run(f"kafka-configs --alter --topic {topic} --delete-config retention.ms,segment.ms")
    assert mixed.code == 1 and f"topic unprotect {topic}" in mixed.errors
    assert [key for key, each in describe(proxy.bootstrap, topic).items() if each.read_only] == [PROTECTED]


def test_unprotect_allows_everything_again(proxy, run, unique):
    create_protected(proxy.bootstrap, name := unique("orders"))
    run.text(f"topic create {name}-other")
    assert [each["protected"] for each in run.rows(f"topic list {name}*")] == [True, False]
    assert run.rows(f"topic unprotect {name}") == [{"topic": name, "result": "unprotected"}]
    assert own_settings(proxy.bootstrap, name) == WEEK
    assert run.rows(f"topic trim {name} --before end -y")[0]["deleted"] == 2
    run.text(f"topic delete {name} -y")


def test_the_rest_proxy(proxy, topic):
    path = f"{proxy.cluster()}/topics/{topic}"
    for method, rest, body in (
        ("DELETE", "", None),
        ("PUT", "/configs/retention.ms", {"value": "1"}),
        ("DELETE", f"/configs/{PROTECTED}", None),
    ):
        answer = proxy.ask(method, path + rest, body)
        assert answer.status == 400 and "topic unprotect" in answer.json["message"]


def test_apply_cannot_make_it_keep_less(proxy, topic, tmp_path):
    target = Target(proxy.bootstrap, tmp_path)
    for config in ({"retention.ms": 1}, {PROTECTED: False}):
        for options in ("", "--yes"):
            done = target.apply(json.dumps({"topics": {topic: {"config": config}}}), options)
            assert done.code != 0 and "topic unprotect" in done.errors and "--yes" not in done.errors
    assert target.apply(json.dumps({"topics": {topic: None}})).code == 0


def test_a_file_protects_topics_with_its_own_defaults_and_is_exported(tmp_path):
    text = "topics: {new: {config: {barnabas.protected: true}}}"
    (tmp_path / "start.yaml").write_text(text)
    with running_node(tmp_path, {"barnabas.apply.file": str(tmp_path / "start.yaml")}) as node:
        assert own_settings(node.bootstrap, "new") == {**WEEK, PROTECTED: "true"}
        target = Target(node.bootstrap, tmp_path)
        target.commands.text("topic create old -c cleanup.policy=compact")
        text = "cluster: {config: {log.retention.ms: 30d}}\n" + text.replace("new", "old")
        assert '"protect"' in target.apply(text, "--dry-run").out
        assert PROTECTED not in own_settings(node.bootstrap, "old")
        assert target.apply(text).code == 0
        stored = own_settings(node.bootstrap, "old")
        assert (stored["retention.ms"], stored["delete.retention.ms"]) == ("2592000000", "86400000")
        assert own_settings(node.bootstrap, "new") == {**WEEK, PROTECTED: "true"}
        exported = target.export()
        assert exported.count(f"{PROTECTED}: true") == 2 and target.apply(exported, "--dry-run").code == 0


@pytest.mark.extended
def test_kafkas_admin_client(proxy, topic, tmp_path):
    offsets = tmp_path / "offsets.json"
    offsets.write_text(json.dumps({"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": -1}]}))
    alter = ("configs", "--alter", "--topic", topic)
    for tool, *arguments in (
        ("topics", "--delete", "--topic", topic),
        ("delete-records", "--offset-json-file", str(offsets)),
        (*alter, "--add-config", "retention.ms=1"),
        (*alter, "--delete-config", f"{PROTECTED},retention.ms"),
    ):
        printed = java_tools.attempt(VERSION, tool, "--bootstrap-server", proxy.bootstrap, *arguments)
        assert "PolicyViolationException" in printed.text or "topic unprotect" in printed.text, arguments


@pytest.mark.extended
def test_a_restart_a_restore_and_a_shorter_default(tmp_path):
    (tmp_path / "backup").mkdir()
    with running_node(tmp_path, {"barnabas.backup.url": f"file://{tmp_path}/backup"}) as node:
        create_protected(node.bootstrap, "orders")
        node.properties |= {"log.retention.ms": "1", "log.retention.check.interval.ms": "10"}
        for loses_disk in (False, True):
            assert node.stop() == 0
            if loses_disk:
                shutil.rmtree(node.data)
            node.start()
            assert "topic unprotect" in Commands(node.bootstrap).run("kafka-topics --delete --topic orders").out
            check_intact(node.bootstrap, "orders")


@pytest.mark.long
def test_a_streams_application_still_purges_its_own_topics(proxy, run, tmp_path):
    for name in ("lines", "left", "right", "counts", "pairs"):
        run.text(f"topic create {name}")
    run.text("topic protect lines counts")
    settings = {
        "bootstrap.servers": proxy.bootstrap,
        "application.id": "words",
        "commit.interval.ms": "100",
        "repartition.purge.interval.ms": "100",
        "window.ms": "100",
        "state.dir": str(tmp_path / "state"),
    }

    def list_starts(pattern):
        names = [each["topic"] for each in run.rows("topic list") if pattern in each["topic"]]
        described = (each for name in names for each in run.rows(f"topic describe {name}"))
        return [each["start_offset"] for topic in described for each in topic["partitions"]]

    def is_purged():
        program.check()
        produce(proxy.bootstrap, "lines", [b"one two"])  # Streams purges only when it commits.
        return any(list_starts("-repartition"))

    program = Program(tmp_path / "streams", "WordsAndPairs", settings, VERSION)
    try:
        program.start()
        wait_until(is_purged, "the repartition topic is purged")
    finally:
        program.kill()
    assert list_starts("lines") == [0]
