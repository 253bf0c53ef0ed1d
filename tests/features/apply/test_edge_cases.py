"""Subjects with several versions in one file, brokers that differ, omissions of `export`, and unusual starts."""

import json
import os
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest
from msgspec.structs import replace

from barnabas.testing import Broker, BrokerError
from broker.environment.program import ENTRY
from client.configs import BROKER, Resource, alter_configs
from client.schemas.registry import Definition, Reference, Registry
from client.topics import NewTopic, all_topics, create_topics
from client.users import NewPassword, alter_passwords
from commands.client.config import CLIENT_METRICS
from commands.cluster_file.declarations import read_declarations
from commands.cluster_file.document import FileError
from commands.cluster_file.plan import Applier
from commands.cluster_file.topics import BrokerUnavailableError
from protocol.sasl.scram import MECHANISMS
from tests.features.apply.support import WITH_ACLS, Target
from tests.support.node import BarnabasNode, NodeFailedError
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


def record(name, **fields):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": k, "type": v} for k, v in fields.items()]})


def version(number):
    """Each version can read the earlier ones, but not the later ones."""
    return Definition(record("Customer", id=("int", "long", "double")[number - 1]))


def referring_to(subject, number):
    return Definition(record("Order", customer="Customer"), references=(Reference("Customer", subject, number),))


@pytest.fixture(scope="module")
def broker():
    with Broker() as broker:
        yield broker


@pytest.fixture
def target(broker, tmp_path):
    broker.reset()
    return Target(broker.bootstrap_servers, tmp_path, broker.schema_registry_url)


@pytest.fixture
def registry(broker, target):
    with Registry(broker.schema_registry_url) as registry:
        yield registry


def create(target, *names):
    with target.client() as client:
        assert not create_topics(client, [NewTopic(name, 1) for name in names])


def history(registry, subject):
    return [json.loads(registry.version(subject, each).schema) for each in registry.versions(subject)]


@pytest.mark.parametrize("subject", ["a-value", "common"])
def test_an_export_keeps_the_order_of_the_versions_that_are_referred_to(subject, target, registry, broker):
    create(target, "a", "b", "c")
    for number in (1, 2, 3):
        registry.register(subject, version(number))
    registry.register("b-value", referring_to(subject, 2))
    registry.register("c-value", referring_to(subject, 1))
    expected, file = history(registry, subject), target.export()
    broker.reset()
    done = target.apply(file)
    assert done.code == 0, done.errors
    assert history(registry, subject) == (expected if subject == "a-value" else expected[:2])
    assert target.export() == file


def test_versions_that_differ_only_in_their_references_stay_apart(target, registry, broker):
    create(target, "a", "b")
    for number in (1, 2):
        registry.register("common", version(number))
        registry.register("a-value", referring_to("common", number))
    registry.register("b-value", Definition(record("B", order="Order"), references=(Reference("Order", "a-value", 1),)))
    file = target.export()
    broker.reset()
    assert target.apply(file).code == 0
    assert target.export() == file


OLD_REFERENCE = json.dumps(
    {
        "topics": {
            "a": {"value-schema": {"text": version(2).schema, "compatibility": "NONE"}},
            "b": {
                "value-schema": {
                    "text": referring_to("a-value", 1).schema,
                    "references": {"Customer": {"subject": "a-value", "text": version(1).schema}},
                }
            },
        }
    }
)


def test_a_reference_does_not_replace_the_latest_schema_of_a_topic(target, registry):
    registry.register("a-value", version(2))
    done = target.apply(OLD_REFERENCE)
    assert done.code == 1
    assert "would become the latest version of a-value" in done.errors
    assert registry.versions("a-value") == [1]


def test_versions_that_another_run_registers_meanwhile_are_no_conflict(target, registry, monkeypatch):
    def look_up_and_fall_behind(subject, definition):
        monkeypatch.undo()
        found = registry.look_up(subject, definition)
        assert target.apply(OLD_REFERENCE).code == 0
        return found

    (file := target.folder / "slow.yaml").write_text(OLD_REFERENCE)
    monkeypatch.setattr(registry, "look_up", look_up_and_fall_behind)
    with target.client() as client:
        applier = Applier(client, registry, read_declarations(str(file)))
        plan = applier.plan()
        assert plan.problems == []
        applier.apply(plan)
    assert history(registry, "a-value") == [json.loads(version(number).schema) for number in (1, 2)]


def test_export_warns_of_settings_that_the_file_cannot_express(target, registry):
    create(target, "a")
    registry.register("a-value", version(1))
    (warning,) = target.commands.run(f"export{target.registry}").errors.splitlines()
    assert "schema ids" in warning
    registry.set_level("FULL")
    body = {"schema": version(1).schema, "metadata": {"properties": {"owner": "shop"}}}
    registry._transport.ask("POST", "/subjects/a-value/versions", body)
    with target.client() as client:
        (node,) = client.view().nodes
        alter_configs(client, Resource(BROKER, str(node)), {"log.retention.ms": "-1"})
        alter_configs(client, Resource(CLIENT_METRICS, "apps"), {"interval.ms": "5000"})
    errors = target.commands.run(f"export{target.registry}").errors
    for part in (f"broker {node}: log.retention.ms", "subscriptions apps", "level FULL", "metadata of a-value"):
        assert part in errors


def test_the_default_of_any_broker_makes_a_lower_retention_a_risk(target, monkeypatch):
    """Broker 9 is the same node, whose responses get a longer retention."""
    create(target, "orders")
    with target.client() as client:
        view, ask = client.view(), client.ask
        (node,) = view.nodes.values()

        def ask_two_brokers(request, response_type, to=None, **options):
            response = ask(request, response_type, **options)
            for result in response.results if to == 9 else ():
                result.configs[:] = [
                    replace(each, value="-1") if each.name == "retention.ms" else each for each in result.configs
                ]
            return response

        def risks(text):
            (file := target.folder / "cluster.yaml").write_text(text)
            return [each.risk for each in Applier(client, None, read_declarations(str(file))).plan().changes]

        own = "topics: {orders: {config: {retention.ms: 999999999}}}"
        default = "cluster: {config: {log.retention.ms: 999999999}}"
        assert risks(own) == risks(default) == [None]
        monkeypatch.setattr(client, "view", lambda: view._replace(nodes={**view.nodes, 9: node}))
        monkeypatch.setattr(client, "ask", ask_two_brokers)
        assert risks(own) == ["deletes records"]
        assert risks(default) == ["deletes records of orders"]


@pytest.mark.parametrize(
    "is_stopped", [False, True], ids=["a node cannot ask a running broker", "with a stopped broker"]
)
def test_the_unknown_default_of_another_replica_makes_a_first_limit_a_risk(target, monkeypatch, is_stopped):
    create(target, "orders")
    with target.client() as client:
        assert not create_topics(client, [NewTopic("limited", 1, configs={"retention.ms": "1000"})])
        view, topics = client.view(), all_topics(client)
        shared = [
            each._replace(partitions=[one._replace(replicas=(*one.replicas, 9)) for one in each.partitions])
            for each in topics
        ]
        monkeypatch.setattr("commands.cluster_file.topics.all_topics", lambda _: shared)

        def ask_all_but_9(request, response_type, to=-1, ask=client.ask, **versions):
            if to == 9:
                raise BrokerUnavailableError("no response")
            return ask(request, response_type, to, **versions)

        monkeypatch.setattr(client, "ask", ask_all_but_9)

        def risks(text):
            (file := target.folder / "cluster.yaml").write_text(text)
            applier = Applier(
                client, None, read_declarations(str(file)), running_brokers=None if is_stopped else [*view.nodes, 9]
            )
            return [each.risk for each in applier.plan().changes]

        assert risks("topics: {orders: {config: {retention.ms: 999999999}}}") == ["may delete records"]
        assert risks("cluster: {config: {log.retention.ms: 999999999}}") == ["may delete records of orders"]
        assert (
            risks("topics: {orders: {config: {retention.ms: -1}}, limited: {config: {retention.ms: 2000}}}")
            == [None] * 2
        )


def test_a_default_that_deletes_the_state_of_queues_needs_a_confirmation(target, broker):
    with target.client() as client:
        assert not create_topics(client, [NewTopic("jobs", 1, configs={"retention.bytes": "-1"})])
    assert target.commands.run("group seek workers --share -t jobs --to start -y").code == 0
    file = "cluster: {config: {log.retention.bytes: 1000}}"
    done = target.apply(file)
    assert done.code != 0
    assert "deletes records of __share_group_state" in done.out
    broker.reset()
    assert target.apply(file).code == 0


@pytest.mark.parametrize(("path", "mode"), [("/mode/a-value", "READONLY"), ("/mode", "READONLY"), ("/mode", "IMPORT")])
def test_a_subject_that_takes_no_schemas_is_reported_before_any_change(target, broker, path, mode):
    body, headers = json.dumps({"mode": mode}).encode(), {"Content-Type": "application/json"}
    urllib.request.urlopen(
        urllib.request.Request(broker.schema_registry_url + path, body, headers, method="PUT")
    ).close()
    done = target.apply("""topics: {a: {value-schema: {text: '"int"'}}}""")
    assert f"the mode {mode}" in done.errors
    assert "Nothing was changed" in done.errors


def test_export_warns_of_a_higher_iteration_count(target):
    with target.client() as client:
        alter_passwords(client, "shop", {MECHANISMS["SCRAM-SHA-512"]: NewPassword("secret", 8192)})
    assert "left out: the 8192 SCRAM iterations of user shop" in target.commands.run("export --no-schemas").errors


def test_an_invalid_network_is_reported_before_any_change(tmp_path):
    with Broker(WITH_ACLS) as broker:
        target = Target(broker.bootstrap_servers, tmp_path)
        done = target.apply("topics: {a: }\nacls: [{allow: User:a read topic a, from: 10.0.0.0/99}]")
        assert "10.0.0.0/99 is not a network" in done.errors
        assert target.commands.rows("topic list") == []


def test_a_user_who_may_only_create_topics_is_not_told_that_it_failed(tmp_path):
    (file := tmp_path / "start.yaml").write_text("acls: [{allow: 'User:ANONYMOUS create,describe topic a'}]")
    with Broker(
        {**WITH_ACLS, "super.users": "User:admin", "allow.everyone.if.no.acl.found": "true"}, apply=file
    ) as broker:
        done = Target(broker.bootstrap_servers, tmp_path).apply("topics: {a: {config: {retention.ms: 5000000}}}")
    assert done.code == 0, done.errors
    assert "the result is not verified: No right to describe-configs topic a" in done.errors


def test_a_single_test_broker_does_not_wait_for_more_brokers(tmp_path):
    (file := tmp_path / "start.yaml").write_text("topics: {a: {replicas: 3}}")
    with pytest.raises(BrokerError, match=r"cannot be applied: .*replication factor 3"), Broker(apply=file):
        pass


@pytest.mark.parametrize("is_named", [False, True])
def test_a_node_refuses_a_pipe_as_its_file_and_does_not_hang(tmp_path, is_named):
    os.mkfifo(pipe := tmp_path / "pipe")
    node = BarnabasNode(tmp_path)
    try:
        with pytest.raises(NodeFailedError, match="cannot be a pipe or standard input"):
            node.start({"KAFKA_BARNABAS_APPLY_FILE": str(pipe) if is_named else "-"})
    finally:
        node.kill()


def test_several_processes_start_with_a_file_that_has_schemas(tmp_path):
    (file := tmp_path / "start.yaml").write_text("""topics: {a: {replicas: 2, value-schema: {text: '"int"'}}}""")
    listeners = f"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{free_ports(1)[0]}"
    settings = [listeners, "gateway.registry.port=0", "metrics.port=-1"]
    command = [sys.executable, "-P", ENTRY, "serve", "--no-environment", "--processes=2", f"--apply={file}"]
    command += [f"--data={tmp_path / 'data'}", *(f"--override={each}" for each in settings)]
    log = tmp_path / "log"
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as nodes:
        try:
            wait_until(lambda: nodes.poll() or log.read_text().count("Server started") == 2, "both are ready", 60)
            assert nodes.poll() is None, log.read_text()
        finally:
            nodes.terminate()
    first = next(line for line in log.read_text().splitlines() if "Server started" in line)
    assert first.startswith("node 1 ")
    assert "applied: schema a-value: create" in log.read_text()


DAY_MS = 86_400_000
LONG_DEFAULT = f"cluster: {{config: {{log.retention.ms: {365 * DAY_MS}}}}}\n"


def tiered_topic(local_days, more=""):
    return (
        f"topics: {{a: {{config: {{remote.storage.enable: true, local.retention.ms: {local_days * DAY_MS}{more}}}}}}}\n"
    )


@pytest.fixture(scope="module")
def tiered_broker(tmp_path_factory):
    with Broker({"barnabas.tiered.url": f"file://{tmp_path_factory.mktemp('store')}"}) as broker:
        yield broker


@pytest.fixture
def tiered(tiered_broker, tmp_path):
    tiered_broker.reset()
    return Target(tiered_broker.bootstrap_servers, tmp_path)


@pytest.mark.parametrize(
    "files",
    [
        [LONG_DEFAULT, tiered_topic(30)],
        [LONG_DEFAULT + tiered_topic(30)],
        [tiered_topic(1), LONG_DEFAULT + tiered_topic(30)],
        [tiered_topic(1), "cluster: {config: {log.cleanup.policy: compact}}"],
    ],
    ids=["default first", "new topic", "existing topic", "default that came later"],
)
def test_a_topic_that_depends_on_a_default_is_applied_and_so_is_its_export(tiered_broker, tiered, files):
    for text in files:
        assert (done := tiered.apply(text, "-y")).code == 0, done.errors
    exported = tiered.export()
    tiered_broker.reset()
    assert (done := tiered.apply(exported)).code == 0, done.errors
    assert tiered.export() == exported


@pytest.mark.parametrize("before", ["{}", tiered_topic(1)], ids=["new", "existing"])
def test_a_topic_that_fits_neither_default_changes_nothing(tiered, before):
    assert tiered.apply(before).code == 0
    exported, done = tiered.export(), tiered.apply(LONG_DEFAULT + tiered_topic(400))
    assert done.code == 1 and f"must not be above retention.ms ({365 * DAY_MS})" in done.errors
    assert tiered.export() == exported


def test_a_topic_that_waits_for_one_default_is_still_protected_from_another(tiered, tmp_path):
    assert tiered.apply(tiered_topic(1)).code == 0
    cluster = f"cluster: {{config: {{log.retention.ms: {365 * DAY_MS}, log.retention.bytes: 1}}}}\n"
    (file := tmp_path / "next.yaml").write_text(cluster + tiered_topic(30, ", retention.bytes: -1"))
    with tiered.client() as client:
        plan = Applier(client, None, read_declarations(str(file))).plan()
        assert not plan.problems
        plan.steps[0]()
    assert "retention.bytes: -1" in (exported := tiered.export()) and "log.retention" not in exported


@pytest.mark.parametrize("text", ["users: {a:hunter}", "users: {a: {password-env: P, hunter}}"])
def test_a_password_in_the_place_of_a_key_is_not_printed(tmp_path, text):
    (file := tmp_path / "f.yaml").write_text(text)
    with pytest.raises(FileError, match="password-env") as caught:
        read_declarations(str(file))
    assert "hunter" not in str(caught.value)


def run_script(name, *arguments):
    script = Path(__file__).parents[3] / "ops" / name
    return subprocess.run(["sh", script, *arguments], capture_output=True, text=True, check=False)


def test_the_trust_store_is_not_replaced_after_its_key_was_moved_away(tmp_path):
    assert run_script("certificates.sh", tmp_path, "node1").returncode == 0
    trusted = (tmp_path / "ca.pem").read_text()
    (tmp_path / "ca.key").unlink()
    assert run_script("certificates.sh", tmp_path, "node1").returncode == 0
    done = run_script("certificates.sh", tmp_path, "node2")
    assert done.returncode == 1 and "ca.key is missing" in done.stderr
    assert (tmp_path / "ca.pem").read_text() == trusted


def test_a_lost_trust_store_is_made_again_for_the_existing_certificates(tmp_path):
    assert run_script("certificates.sh", tmp_path, "node1").returncode == 0
    (tmp_path / "ca.pem").unlink()
    assert run_script("certificates.sh", tmp_path, "node2").returncode == 0
    subprocess.run(["openssl", "verify", "-CAfile", "ca.pem", "node1.pem", "node2.pem"], cwd=tmp_path, check=True)


@pytest.mark.parametrize(("name", "reason"), [("node1=", "openssl x509 has failed"), ("ca", "another name")])
def test_a_certificate_that_cannot_be_made_is_reported(tmp_path, name, reason):
    done = run_script("certificates.sh", tmp_path, name)
    assert done.returncode == 1 and reason in done.stderr


def test_a_minimum_of_one_replica_is_exported_if_it_overrides_the_brokers_file(target, tmp_path):
    assert "min.insync.replicas" not in target.export()
    with Broker({"min.insync.replicas": "2"}) as broker:
        strict = Target(broker.bootstrap_servers, tmp_path)
        assert strict.apply("cluster: {config: {min.insync.replicas: 1}}").code == 0
        assert "min.insync.replicas: 1" in strict.export()
