"""`barnabas apply` and `barnabas export` against a running node."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from barnabas.testing import Broker
from client.acls import Entry, Pattern, create_acls
from client.connection import Connection
from client.schemas.registry import Definition, Registry
from client.topics import NewTopic, create_topics
from client.users import describe_passwords
from commands.cluster_file.declarations import read_declarations
from commands.cluster_file.plan import Applier
from protocol.acls import Operation, PatternType, Permission, ResourceType
from schemas import parse
from tests.features.apply.support import WITH_ACLS, Target, generate, rows
from tests.support.kafka_commands import Commands

FILE = """\
cluster: {config: {log.retention.ms: 999999999}}
topics:
  orders: {partitions: 2, config: {retention.ms: 604800000, min.cleanable.dirty.ratio: 0.10}}
  events:
groups: {workers: {config: {share.auto.offset.reset: earliest}}}
users: {shop: {password-env: SHOP_PASSWORD}}
acls:
  - allow: User:shop produce,consume topic orders group shop-*
  - {deny: User:shop write topic orders, from: 10.0.0.7}
quotas: {user shop: {producer_byte_rate: 10MB}}
"""
WITH_LOGINS = {
    "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
    "sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512",
}


@pytest.fixture(scope="module")
def broker():
    with Broker(WITH_ACLS) as broker:
        yield broker


@pytest.fixture
def target(broker, tmp_path, monkeypatch):
    broker.reset()
    monkeypatch.setenv("SHOP_PASSWORD", "hunter2")
    return Target(broker.bootstrap_servers, tmp_path)


def test_it_prints_the_differences_applies_them_and_then_finds_none(target, monkeypatch):
    dry = target.apply(FILE, "--dry-run")
    assert (dry.code, target.export()) == (1, "{}\n")
    done = target.apply(FILE)
    assert (done.code, done.out) == (0, dry.out) and "hunter2" not in done.out + done.errors
    assert [each["kind"] for each in rows(done)] == [
        "cluster",
        "topic",
        "topic",
        "group",
        "user",
        "quota",
        *["acl"] * 3,
    ]
    assert yaml.safe_load(target.export())["topics"] == {
        "events": {"partitions": 1},
        "orders": {"partitions": 2, "config": {"retention.ms": 604800000, "min.cleanable.dirty.ratio": "0.1"}},
    }
    monkeypatch.delenv("SHOP_PASSWORD")
    before = target.export()
    for text in (FILE, "{}", "topics: {orders: }\nusers:\nacls: []"):
        assert target.apply(text, "--dry-run")[:2] == target.apply(text)[:2] == (0, "")
    assert target.export() == before


@pytest.mark.parametrize(
    ("change", "is_risky"),
    [
        ("topics: {orders: {partitions: 3}}", True),
        ("topics: {orders: {config: {retention.ms: 604799999}}}", True),
        ("topics: {events: {config: {retention.ms: 999999998}}}", True),
        ("topics: {orders: {config: {retention.bytes: 99999999999}}}", True),
        ("topics: {orders: {config: {cleanup.policy: [delete, compact]}}}", True),
        ("topics: {orders: {config: {unclean.leader.election.enable: True}}}", True),
        ("cluster: {config: {log.retention.ms: 1000}}", True),
        ("cluster: {config: {log.cleanup.policy: compact}}", True),
        ("cluster: {config: {log.retention.ms: 1000}}\ntopics: {events: {config: {retention.ms: -1}}}", False),
        ("topics: {orders: {config: {retention.ms: -1, delete.retention.ms: 1}}}", False),
        ("topics: {events: {config: {retention.ms: 999999999}}}", False),
    ],
)
def test_a_change_that_deletes_records_or_moves_keys_needs_a_confirmation(change, is_risky, target):
    target.apply(FILE)
    before, text = target.export(), f"{change}\nquotas: {{user x: {{producer_byte_rate: 1}}}}"
    done = target.apply(text)
    assert (done.code, "--yes" in done.errors, target.export() == before) == (int(is_risky), is_risky, is_risky)
    assert target.apply(text, "-y").code == target.apply(text, "--dry-run").code == 0


def test_all_impossible_changes_are_reported_before_anything_changes(target):
    target.apply(FILE)
    before = target.export()
    text = """\
topics:
  fine:
  orders: {partitions: 1}
  events: {replicas: 2}
  wide: {replicas: 3}
  small: {config: {segment.bytes: 1}}
groups: {g: {config: {share.isolation.level: none}}}
users: {new: {password-env: NOT_SET}}
acls: [{allow: User:a read topic t, from: example.org}]
quotas: {ip 10.0.0.1: {connection_creation_rate: 0.5}}
"""
    done = target.apply(text, "-y")
    assert sorted(map(int, re.findall(r"cluster.yaml:(\d+):", done.errors))) == list(range(3, 11))
    assert (done.code, target.export()) == (1, before)


@pytest.mark.extended
def test_the_next_run_completes_one_that_stopped_after_any_step(target, broker):
    target.apply(FILE)
    complete, count = target.export(), 0
    wanted = read_declarations(str(target.folder / "cluster.yaml"))
    while True:
        broker.reset()
        with target.client() as client:
            steps = Applier(client, None, wanted).plan().steps
            for step in steps[: (count := count + 1)]:
                step()
            assert (target.apply(FILE).code, target.export()) == (0, complete)
            assert len(describe_passwords(client)["shop"]) == 2
        if count == len(steps):
            break


def test_two_runs_with_the_same_plan_do_no_harm(target):
    target.apply("topics: {orders: }")
    (target.folder / "both.yaml").write_text(FILE.replace("999999999", "9999999999"))
    wanted = read_declarations(str(target.folder / "both.yaml"))
    with target.client() as first, target.client() as second, ThreadPoolExecutor() as pool:
        appliers = [Applier(client, None, wanted) for client in (first, second)]
        list(pool.map(Applier.apply, appliers, [each.plan() for each in appliers]))
        assert appliers[0].plan().changes == []


def test_unchanged_topics_cost_no_requests(target, monkeypatch):
    asked, ask, counts = [], Connection._encode, []
    monkeypatch.setattr(Connection, "_encode", lambda *arguments: asked.append(arguments[1]) or ask(*arguments))
    for count in (2, 200):
        text = "topics:\n" + "".join(f"  t{n}: {{replicas: 1, config: {{retention.ms: 5}}}}\n" for n in range(count))
        assert target.apply(text).code == 0
        asked.clear()
        assert target.apply(text)[:2] == (0, "")
        counts.append(len(asked))
    assert 0 < counts[0] == counts[1]


@pytest.mark.extended
def test_a_password_changes_only_on_request(tmp_path, monkeypatch):
    file = tmp_path / "start.yaml"
    file.write_text("users: {shop: {password-file: old, mechanisms: [scram-sha-256]}}")
    (tmp_path / "old").write_text("\ufeffold\r\n")
    monkeypatch.setenv("SHOP_PASSWORD", "new")

    def run(line, password, mechanism="SCRAM-SHA-256"):
        module = "org.apache.kafka.common.security.scram.ScramLoginModule"
        (tmp_path / "login").write_text(
            f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n"
            f'sasl.jaas.config={module} required username="shop" password="{password}";'
        )
        return Commands(broker.bootstrap_servers).run(f"{line} --command-config {tmp_path}/login")

    login = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    logins = {f"listener.name.sasl_plaintext.scram-sha-{bits}.sasl.jaas.config": login for bits in (256, 512)}
    with Broker(WITH_LOGINS | logins, apply=file) as broker:
        file.write_text("users: {shop: {password-env: SHOP_PASSWORD}}")
        assert run(f"apply {file}", "old")[:2] == (0, "")
        assert run("user list", "new").code == run("user list", "new", "SCRAM-SHA-512").code == 1
        assert run(f"apply {file} --update-passwords", "old").code == 0
        assert (run("user list", "old").code, run("user list", "new").code) == (1, 0)


def test_schemas_are_registered_with_their_references_and_checked_first(target, broker):
    target = Target(broker.bootstrap_servers, target.folder, broker.schema_registry_url)
    (target.folder / "money.proto").write_text('syntax = "proto3"; message Money { int64 cents = 1; }')
    text = """\
topics:
  orders:
    key-schema: {text: '"int"'}
    value-schema:
      text: syntax = "proto3"; import "money.proto"; message Order { Money total = 1; }
      references: {money.proto: money.proto}
      compatibility: full
"""
    assert target.apply(text).code == 0
    exported = target.export()
    refused = target.apply(text.replace('"int"', '"string"') + "  other:\n", "-y")
    assert (refused.code, target.export()) == (1, exported) and "not compatible with orders-key" in refused.errors
    # The new level decides, although the registry does not have it yet.
    assert target.apply("""topics: {orders: {key-schema: {text: '"long"', compatibility: FULL}}}""").code == 1
    assert target.apply("""topics: {orders: {key-schema: {text: '"long"'}}}""").code == 0
    assert target.apply(text)[:2] == (0, ""), "an earlier version counts as unchanged"
    broker.reset()
    assert (target.apply(exported).code, target.export()) == (0, exported)


@pytest.mark.extended
def test_a_protobuf_schema_is_found_by_its_descriptor_and_by_its_text(target, broker):
    target = Target(broker.bootstrap_servers, target.folder, broker.schema_registry_url)
    text = """syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Payment { google.protobuf.Timestamp at = 2; int64 cents = 1; }"""
    (target.folder / "payment.proto").write_text(text)
    written = Definition(text, schema_type="PROTOBUF")
    descriptor = Definition(parse("PROTOBUF", text).formatted("serialized"), schema_type="PROTOBUF")
    file = "topics: {new: {value-schema: payment.proto}, old: {value-schema: payment.proto}}"
    with Registry(broker.schema_registry_url) as registry:
        registry.register("old-value", written)
        assert target.apply(file).code == 0
        assert target.apply(file)[:2] == (0, "")
        assert registry.look_up("new-value", descriptor, normalize=True).version == 1
        for subject in "new-value", "old-value":
            assert registry.look_up(subject, written).version == 1
            again = f"schema register {subject} {target.folder}/payment.proto"
            assert "unchanged" in target.commands.run(f"{again} --schema-registry {broker.schema_registry_url}").out
            registry.register(subject, written)
            assert registry.versions(subject) == [1]


@pytest.mark.extended
def test_a_descriptor_does_not_get_the_id_of_a_form_with_other_message_indexes(target, broker):
    target = Target(broker.bootstrap_servers, target.folder, broker.schema_registry_url)
    text = 'syntax = "proto3"; message Outer { map<string, string> tags = 1; message Item {} message Other {} }'
    (target.folder / "outer.proto").write_text(text)
    assert target.apply("topics: {nested: {value-schema: outer.proto}}").code == 0
    entry = "message TagsEntry { option map_entry = true; string key = 1; string value = 2; }"
    as_descriptor = text.replace("map<string, string> tags = 1;", f"repeated TagsEntry tags = 1; {entry}")
    with Registry(broker.schema_registry_url) as registry:
        assert parse("PROTOBUF", as_descriptor).normalized() == parse("PROTOBUF", text).normalized()
        registry.register("nested-value", Definition(as_descriptor, schema_type="PROTOBUF"))
        assert registry.versions("nested-value") == [1, 2]


def test_export_leaves_out_an_acl_that_would_come_back_wider(target):
    with target.client() as client:
        entry = Entry("User:a", "*", Operation.READ, Permission.ALLOW)
        create_acls(client, Pattern(ResourceType.GROUP, "a*", PatternType.LITERAL), [entry])
        assert create_topics(client, [NewTopic("_schemas")]) == {}
    done = target.commands.run("export --no-schemas")
    assert (done.code, yaml.safe_load(done.out)) == (0, {})
    assert all("left out: the ACL `User:a read group a*`" in text for text in (done.out, done.errors))


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(8))
def test_an_export_applied_to_an_empty_cluster_exports_the_same(seed, target, broker, monkeypatch):
    with target.client() as client:
        counts = generate(client, seed)
    done = target.commands.run("export --no-schemas")
    content = yaml.safe_load(done.out)
    assert (tuple(len(content[key]) for key in ("topics", "users", "groups")), done.errors) == (counts, "")
    assert done.out.replace("\n", "").isprintable()
    broker.reset()
    for user in content["users"].values():
        monkeypatch.setenv(user["password-env"], "secret")
    assert target.apply(done.out).code == 0
    assert target.export() == done.out
