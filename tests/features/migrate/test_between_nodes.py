"""Copies between two real nodes, and what the destination's other features make of a copy."""

import json
import subprocess
import threading

import pytest
import yaml

from admin.migration import activity
from client import groups
from client.addresses import parse_addresses
from client.client import Client
from client.connection import Connection
from client.errors import RefusedError
from client.settings import Settings
from client.share_consumer import ShareConsumer
from client.share_groups import alter_start_offsets
from client.topics import NewTopic, create_topics
from commands.connecting.target import Target
from config.migration import SOURCE_KEY
from gateway.console.serving import console_of
from protocol.ids import TopicPartition
from protocol.internal_topics import MIGRATIONS_TOPIC
from protocol.records.batch import iter_batches
from tests.features.migrate.applications import CODECS, commit, read_commits, read_details, write_transactions
from tests.support.asgi import ask
from tests.support.compacted_logs import QUICK_CLEANER, segments_of
from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS
from tests.support.librdkafka import create_topic, produce
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.tiering import QUICK_TIERING, wait_until_remote
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.extended


@pytest.fixture(autouse=True)
def _short_pause(monkeypatch):
    monkeypatch.setattr(activity, "QUIET_S", 0.0)


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    settings = {"log.retention.hours": "1000", "transaction.state.log.num.partitions": "1"}
    with running_node(tmp_path_factory.mktemp("old"), settings) as node:
        yield node


@pytest.fixture(scope="module")
def new(tmp_path_factory):
    store = {"barnabas.tiered.url": f"file://{tmp_path_factory.mktemp('store')}"}
    with running_node(tmp_path_factory.mktemp("new"), QUICK_CLEANER | QUICK_TIERING | store) as node:
        yield node


def migrate(old, new, words):
    return Commands(new.bootstrap).rows(f"migrate topics {words} --from {old.bootstrap}")


def test_a_topic_moves_with_its_groups(old, new):
    commands = Commands(new.bootstrap)
    create_topic(old.bootstrap, "orders", 2, {"segment.ms": "999999", "message.timestamp.type": "LogAppendTime"})
    for codec in CODECS:
        write_transactions(old.bootstrap, "orders", codec, partitions=2, codec=codec)
    Commands(old.bootstrap).text("topic trim orders --before 3 --yes")
    commit(old.bootstrap, "billing", "orders", [15, 40])
    (plan,) = migrate(old, new, "orders --dry-run")
    assert (plan["action"], plan["left_out"]) == ("create", ["segment.ms=999999"])
    assert plan["bytes"] == sum(each.stat().st_size for each in old.data.glob("orders-*/*.log"))
    assert plan["settings"]["retention.ms"] == "3600000000" and "orders" not in commands.text("topic list")

    assert migrate(old, new, "orders")[0]["records"] == 194
    assert read_details(new.bootstrap, "orders", 2) == read_details(old.bootstrap, "orders", 2)
    assert "an unfinished copy" in commands.refusal("produce orders early")
    exported = yaml.safe_load(commands.text("export --no-schemas"))["topics"]
    assert SOURCE_KEY not in exported["orders"]["config"]
    assert MIGRATIONS_TOPIC in commands.text("topic list") and MIGRATIONS_TOPIC not in exported
    findings = {each["kind"]: each["severity"] for each in commands.rows("doctor")}
    assert findings["copy-unfinished"] == "note"

    new.kill()
    new.check_files()
    new.start()
    Commands(old.bootstrap).text("topic alter orders -p 3 -y")
    write_transactions(old.bootstrap, "orders", "later", partitions=3)
    assert migrate(old, new, "orders --finish")[0]["state"] == "writable"
    assert migrate(old, new, "orders --check")[0]["records"] == 234
    assert read_commits(new.bootstrap, "billing", "orders", 2) == [(15, "note", None), (40, "note", None)]
    # This producer gets an id that the source's writer had.
    added = produce(new.bootstrap, "orders", [b"a", b"b", b"c"], {"enable.idempotence": True}, values_at_once=1)
    found = read_details(new.bootstrap, "orders", 3)
    assert [each for each in found if each[4] not in added] == read_details(old.bootstrap, "orders", 3)
    assert len(found) == 237 and "copy-unfinished" not in commands.text("doctor")


def test_only_the_destination_learns_who_runs_sudo(old, new, monkeypatch):
    claims, negotiate = set(), Connection._negotiate_versions

    def note_claim(connection, deadline):
        claims.add((connection._socket.getpeername()[1], connection._claimed_name))
        return negotiate(connection, deadline)

    create_topic(old.bootstrap, "private", 1)
    monkeypatch.setenv("SUDO_USER", "ann")
    monkeypatch.setattr(Connection, "_negotiate_versions", note_claim)
    migrate(old, new, "private --dry-run")
    assert claims == {(old.port, ""), (new.port, "ann")}


def test_the_cleaner_removes_the_markers_only_after_the_finish(old, new):
    commands = Commands(new.bootstrap)
    create_topic(old.bootstrap, "table", 1, {"cleanup.policy": "compact"})
    quick = "-c internal.segment.bytes=1500 -c min.cleanable.dirty.ratio=0 -c delete.retention.ms=0"
    commands.text(f"topic create table {quick}")
    write_transactions(old.bootstrap, "table", "a")
    write_transactions(old.bootstrap, "table", "b")
    migrate(old, new, "table")
    before = read_details(old.bootstrap, "table")
    assert read_details(new.bootstrap, "table") == before
    migrate(old, new, "table --finish")

    def count_markers():
        produce(new.bootstrap, "table", [bytes(1400)])  # Only new segments make the cleaner run again.
        try:
            return sum(
                each.is_control for path in segments_of(new.data, "table") for each in iter_batches(path.read_bytes())
            )
        except FileNotFoundError:
            return -1

    wait_until(lambda: count_markers() == 0, "the markers have expired")
    latest = {each[3]: each for each in before}
    kept = [each for each in read_details(new.bootstrap, "table") if each[4] not in (None, bytes(1400))]
    assert kept == sorted(each for each in latest.values() if each[4] is not None)
    migrate(old, new, "table --check")


def test_markers_are_tiered_and_skipped_by_a_queue(old, new):
    create_topic(old.bootstrap, "jobs")
    write_transactions(old.bootstrap, "jobs", "a", count=40)
    with Client(parse_addresses(old.bootstrap)) as client:
        alter_start_offsets(client, "workers", {TopicPartition("jobs", 0): 30})
    tiered = "-c remote.storage.enable=true -c local.retention.ms=1 -c internal.segment.bytes=1500"
    Commands(new.bootstrap).text(f"topic create jobs {tiered}")
    Commands(old.bootstrap).text("config set group workers share.isolation.level=read_committed")
    migrate(old, new, "jobs")
    wait_until_remote(new.bootstrap, "jobs", 82)
    migrate(old, new, "jobs --finish")
    assert "read_committed" in Commands(new.bootstrap).text("config get group workers")
    expected = read_details(old.bootstrap, "jobs")
    with Client(parse_addresses(new.bootstrap)) as client:
        worker, offsets = ShareConsumer(client, "workers", ["jobs"]), []

        def has_all():
            for each in worker.poll(0.2, 500):
                acquired = {offset for run in each.runs for offset in range(run.first_offset, run.last_offset + 1)}
                batches = (batch for batch in iter_batches(each.data) if not batch.is_control)
                offsets.extend(one.offset for batch in batches for one in batch.records() if one.offset in acquired)
            return expected[-1][1] in offsets

        wait_until(has_all, "the queue has delivered the last job")
        worker.close()
    assert offsets == [each[1] for each in expected[30:]]
    assert read_details(new.bootstrap, "jobs") == expected


def test_a_mistake_gets_a_clear_error_before_anything_is_created(old, new, tmp_path):
    commands = Commands(new.bootstrap)
    create_topic(old.bootstrap, "clicks")
    (tmp_path / "quick").write_text("default.api.timeout.ms=300\n")
    (tmp_path / "login").write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="
        'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";\n'
    )
    (tmp_path / "iam").write_text("security.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\n")
    nowhere = f"127.0.0.1:{free_ports(1)[0]}"
    for words, message in {
        f"clicks --from {nowhere} --from-config {tmp_path}/quick": f"Cannot read the source {nowhere}",
        f"clicks --from {old.bootstrap} --from-config {tmp_path}/login": f"Cannot read the source {old.bootstrap}",
        f"clicks --from {old.bootstrap} --from-config {tmp_path}/missing": "missing",
        f"clicks --from {nowhere} --from-config {tmp_path}/iam": "sasl.oauthbearer.token.endpoint.url=file:",
        f"clicks clicsk --from {old.bootstrap}": "did you mean clicks",
        f"clicks x* --from {old.bootstrap}": "No topic matches x*",
        f"clicks --from {new.bootstrap}": "The source is the destination itself",
    }.items():
        assert message in commands.refusal(f"migrate topics {words}")
    assert "clicks" not in commands.text("topic list")


def test_an_error_of_the_source_does_not_name_the_settings_of_the_destination(new, tmp_path, monkeypatch):
    monkeypatch.setattr(Target, "explain", lambda self, is_unreachable: "The command used the profile new.")
    commands = Commands(new.bootstrap)
    assert "the profile new" in commands.refusal("migrate topics none --finish --force")
    for name in ("missing", "quick"):
        (tmp_path / "quick").write_text("default.api.timeout.ms=300\n")
        errors = commands.refusal(
            f"migrate topics a --from 127.0.0.1:{free_ports(1)[0]} --from-config {tmp_path / name}"
        )
        assert "Cannot read the source" in errors and "the profile new" not in errors


def test_a_group_with_more_offsets_than_one_commit_holds_moves(old, new):
    create_topic(old.bootstrap, "wide", 300)
    offsets = {TopicPartition("wide", number): 0 for number in range(300)}
    notes = {key: f"{key.partition:4000}" for key in offsets}
    with Client(parse_addresses(old.bootstrap)) as client:
        groups.commit(client, "sink", offsets, metadata=notes)
        with pytest.raises(RefusedError, match=r"Only 255 of the 300 .* \(wide-0 to wide-199, wide-201 to wide-255\)"):
            groups.commit(client, "partial", offsets, metadata=notes | {TopicPartition("wide", 200): "x" * 4097})
        assert len(groups.committed(client, "partial")) == 255
    migrate(old, new, "wide --finish --exclude-group partial")
    with Client(parse_addresses(new.bootstrap)) as client:
        assert {key: each.metadata for key, each in groups.committed(client, "sink").items()} == notes


@pytest.mark.long
def test_a_group_with_50_000_offsets_moves(tmp_path):
    names = [f"shop.orders.created{number}" for number in range(10)]
    offsets = {TopicPartition(name, number): 0 for name in names for number in range(5000)}
    with running_node(tmp_path / "old") as old, running_node(tmp_path / "new") as new:
        with Client(parse_addresses(old.bootstrap)) as client:
            assert not create_topics(client, [NewTopic(name, 5000) for name in names])
            groups.commit(client, "warehouse-sink", offsets)
        migrate(old, new, "shop.* --finish")
        with Client(parse_addresses(new.bootstrap)) as client:
            assert groups.committed(client, "warehouse-sink").keys() == offsets.keys()


def test_the_console_offers_no_writes_to_an_unfinished_copy(old, new, monkeypatch):
    monkeypatch.setattr("gateway.console.poller.WATCHED_S", 0.0)
    create_topic(old.bootstrap, "views")
    produce(old.bootstrap, "views", [b"a"])
    before = set(threading.enumerate())
    for words, is_offered in (("views", False), ("views --finish", True)):
        migrate(old, new, words)
        console = console_of(parse_addresses(new.bootstrap), Settings())
        page = ask(console, "/topics/views").text
        assert [f"/topics/views/{each}" in page for each in ("produce", "empty", "delete")] == [is_offered] * 2 + [True]
        assert ("unfinished copy" in page) != is_offered
    pollers = [each for each in threading.enumerate() if each not in before and each.name == "cluster-poller"]
    # A poller that is still running would use the virtual network of a later test.
    wait_until(lambda: not any(each.is_alive() for each in pollers), "the console has stopped polling")


@pytest.mark.long
def test_the_previous_release_opens_a_finished_copy(old, tmp_path):
    create_topic(old.bootstrap, "history")
    write_transactions(old.bootstrap, "history", "a")
    commit(old.bootstrap, "archive", "history", [3])
    node = BarnabasNode(tmp_path)
    current, previous = node.checkout, build_checkout(PREVIOUS_RELEASE)
    try:
        commands = Commands(node.start().bootstrap)
        migrate(old, node, "history --finish")
        node.checkout = previous
        node.kill()  # The previous release recovers the log, with its placeholders.
        node.start()
        assert read_details(node.bootstrap, "history") == read_details(old.bootstrap, "history")
        produce(node.bootstrap, "history", [b"more"])
        assert not [json.dumps(each) for each in commands.rows("doctor") if each["severity"] != "note"]
        node.checkout = current
        node.restart()
        assert migrate(old, node, "history --check")[0]["state"] == "equal"
    finally:
        node.kill()


@pytest.mark.long
def test_the_command_of_the_previous_release_still_copies_and_finishes(old, new):
    for name in ("older.created", "older.adopted"):
        create_topic(old.bootstrap, name, 1, {"cleanup.policy": "compact"})
        write_transactions(old.bootstrap, name, "a")
    create_topic(new.bootstrap, "older.adopted")
    line = [*BARNABAS, "migrate", "topics", "older.*", "--from", old.bootstrap, "-b", new.bootstrap]
    for options in ([], ["--finish", "--force"]):
        subprocess.run([*line, *options], cwd=build_checkout(PREVIOUS_RELEASE), check=True, timeout=DEADLINE_S)
    assert [each["state"] for each in migrate(old, new, "older.* --check")] == ["equal"] * 2
    for name in ("older.created", "older.adopted"):
        assert read_details(new.bootstrap, name) == read_details(old.bootstrap, name)
        produce(new.bootstrap, name, [b"more"])
