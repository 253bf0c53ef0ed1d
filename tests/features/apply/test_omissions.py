"""`apply` and `export` say what they leave out, and a dry run writes nothing."""

import pytest
import yaml

from barnabas.testing import Broker
from client.client import Client
from client.errors import UnsupportedApiError
from commands.cluster_file import access, history
from commands.cluster_file.declarations import read_declarations
from commands.cluster_file.document import COMMA_HINT, NOT_EXPANDED, FileError
from protocol.messages.describe_configs import DescribeConfigsRequest
from tests.features.apply.support import WITH_ACLS, Target, rows
from tests.support.manual import blocks
from tests.support.waiting import wait_until

SCHEMA = """topics: {orders: {value-schema: {text: '"int"', compatibility: BACKWARD}}}"""


@pytest.fixture(scope="module")
def broker():
    with Broker(WITH_ACLS | {"log.retention.hours": "-1", "message.max.bytes": "5000000"}) as broker:
        yield broker


@pytest.fixture
def target(broker, tmp_path):
    broker.reset()
    return Target(broker.bootstrap_servers, tmp_path, broker.schema_registry_url)


@pytest.fixture
def read(tmp_path):
    def read(text):
        (tmp_path / "cluster.yaml").write_text(text)
        return read_declarations(str(tmp_path / "cluster.yaml"))

    return read


@pytest.mark.extended
def test_a_permission_that_was_taken_out_is_named(target):
    target.apply("acls:\n- allow: User:shop read,write topic orders\n- allow: User:other read topic orders")
    done = target.apply("acls:\n- allow: User:shop read topic orders", "--table")
    assert done.code == 0 and "User:shop keeps ACLs that are not in the file: allow write topic orders;" in done.errors
    assert "other" not in done.errors and "matches" not in done.out + done.errors


@pytest.mark.extended
def test_schemas_and_inherited_settings(target):
    assert [each["kind"] for each in rows(target.apply(SCHEMA, "--dry-run"))] == ["topic", "schema", "schema"]
    assert target.export() == "{}\n"
    assert target.commands.text("kafka-topics --list").split() == []
    for text in (SCHEMA, SCHEMA.replace("int", "long")):
        assert target.apply(text).errors.startswith("Applied")
    assert "the newer version 2 stays the latest" in target.apply(SCHEMA, "--dry-run").errors
    done = target.commands.run(f"export{target.registry}")
    assert "schema ids" in done.errors and "max.message.bytes=5000000" in done.errors
    assert yaml.safe_load(done.out)["topics"]["orders"]["config"] == {"retention.ms": -1}


@pytest.mark.extended
def test_a_tenant_exports_what_it_may_read_and_learns_what_is_left_out(tmp_path):
    with Broker(WITH_ACLS | {"super.users": "", "allow.everyone.if.no.acl.found": "true"}) as broker:
        target = Target(broker.bootstrap_servers, tmp_path)
        done = target.apply(
            "topics: {orders: {partitions: 2, config: {retention.ms: 5000}}, secret: {partitions: 1}}\n"
            "acls: [allow: User:ANONYMOUS describe topic secret, allow: User:ANONYMOUS cluster-action cluster]"
        )
        assert done.code == 0, done.errors
        wait_until(lambda: target.commands.run("acl list").code != 0, "the ACLs apply")
        done, accepted = (target.commands.run(f"export --no-schemas {more}") for more in ("", "--allow-partial"))
    assert (done.code, accepted.code, accepted.out) == (1, 0, done.out) and "--allow-partial" in done.errors
    assert done.out.startswith("# This export is incomplete")
    assert yaml.safe_load(done.out) == {
        "topics": {"orders": {"partitions": 2, "replicas": 1, "config": {"retention.ms": 5000}}}
    }
    for part in ("the settings of the cluster", "the topics secret", "any users", "any acls", "any quotas"):
        assert all(f"left out: {part}. No right to" in text for text in (done.out, done.errors))


@pytest.mark.extended
def test_the_export_of_a_migration_has_the_logins_but_not_the_defaults_of_the_old_cluster(tmp_path, monkeypatch):
    (line,) = [
        each
        for block in blocks("start/migrate-topics", "Steps", "sh")
        for each in block.splitlines()
        if "export" in each
    ]
    words = "export" + line.partition("old.properties")[2].partition(">")[0]
    monkeypatch.setenv("SHOP_PASSWORD", "a long secret")
    with Broker(WITH_ACLS | {"super.users": "", "allow.everyone.if.no.acl.found": "true"}) as broker:
        target = Target(broker.bootstrap_servers, tmp_path)
        done = target.apply(
            "cluster: {config: {log.retention.ms: 5000}}\n"
            "topics: {orders: {partitions: 2}}\n"
            "groups: {workers: {config: {share.isolation.level: read_committed}}}\n"
            "users: {shop: {password-env: SHOP_PASSWORD}}\n"
            "quotas: {user shop: {producer_byte_rate: 1000}}\n"
            "acls:\n"  # The permissions that the manual prescribes.
            "- allow: User:ANONYMOUS read,describe-configs topic *\n"
            "- allow: User:ANONYMOUS describe,describe-configs group *\n"
            "- allow: User:ANONYMOUS describe,describe-configs cluster\n"
        )
        assert done.code == 0, done.errors
        wait_until(lambda: len(target.commands.text("acl list").splitlines()) > 5, "the ACLs apply")
        exported = target.commands.text(words)
        assert yaml.safe_load(exported).keys() == {"groups", "users", "acls", "quotas"} and "left out" not in exported

        def ask_without_describe_configs(client, address, request, *others):
            if isinstance(request, DescribeConfigsRequest):
                raise UnsupportedApiError("it does not serve DescribeConfigs")
            return ask_at(client, address, request, *others)

        ask_at = Client.ask_at
        monkeypatch.setattr(Client, "ask_at", ask_without_describe_configs)
        for line in (words, "export --no-schemas --allow-partial"):
            assert yaml.safe_load(target.commands.text(line)).keys() == {"users", "acls", "quotas"}


def test_an_unknown_registry_fails_the_export_only_if_the_cluster_has_schemas(target):
    assert target.commands.run("export").code == 0
    assert target.apply(SCHEMA).code == 0
    done = target.commands.run("export")
    assert done.code == 1 and "# left out: any schemas. No Schema Registry is known" in done.out
    assert list(yaml.safe_load(done.out)["topics"]) == ["orders"]
    assert target.commands.run("export --no-schemas").code == 0


@pytest.mark.long
def test_more_acls_than_a_request_takes(target):
    text = "acls:\n" + "".join(f"- allow: User:u{n} produce,consume topic t{n} group g{n}\n" for n in range(2100))
    assert target.apply(text).code == 0
    assert target.apply(text, "--dry-run")[:2] == (0, "")


def test_denials_come_first_and_the_acls_of_the_cluster_last(read, monkeypatch):
    monkeypatch.setattr(access, "ACLS_PER_REQUEST", 2)
    lines = read("acls: [deny: User:a alter cluster, allow: User:b read topic t, deny: User:c read topic t]").acls
    acls = [(pattern, entry) for line in lines for pattern, (entry,) in line.entries.items()]
    batches = [[entry.principal for (entry,) in each.values()] for each in access.acl_batches(acls)]
    assert batches == [["User:c"], ["User:b", "User:a"]]


def test_a_file_with_more_entries_than_digests_is_remembered_whole(read, monkeypatch):
    monkeypatch.setattr(history, "DIGESTS_MAX", 1)
    wanted = read("acls: [allow: User:a read topic t, allow: User:b read topic t, allow: User:c read topic t]")
    record = history.History(wanted, []).record(set())
    assert record.count(",") == 1
    assert history.History(wanted, [record]).existed == set(map(history.acls_digest, wanted.acls))


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("topics: {a: {config: {cleanup.policy: compact,delete}}}", COMMA_HINT),
        ("acls:\n- {allow: User:shop produce,consume topic orders}", COMMA_HINT),
        ("topics:\n  a:\n    partitions: ${COUNT}", NOT_EXPANDED),
        ("topics: {a: {partitions: ${COUNT}}}", NOT_EXPANDED),
        ("topics:\n  ${STAGE}-orders:", NOT_EXPANDED),
    ],
)
def test_an_error_names_its_likely_cause(read, text, hint):
    with pytest.raises(FileError) as raised:
        read(text)
    assert hint in str(raised.value)


def test_a_variable_gets_a_warning_except_in_a_schema(read):
    (warning,) = read(SCHEMA.replace("int", "${DOC}") + "\nacls:\n- allow: User:${NAME} read topic a").warnings
    assert f"cluster.yaml:3: {NOT_EXPANDED}" in warning


def test_the_state_of_a_restore_is_refused(read):
    with pytest.raises(FileError, match=r"barnabas\.restore\.leader\.epoch"):
        read("cluster: {config: {barnabas.restore.leader.epoch: 1000}}")
