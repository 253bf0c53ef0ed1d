"""The server.properties that a node gets from the settings of other nodes."""

import pytest
from msgspec.structs import replace

from commands.setup.carried_settings import SettingsPlanner
from commands.setup.cluster_key import create_key
from commands.setup.default_changes import DefaultChange
from commands.setup.file_changes import read_settings
from commands.setup.installation import Installation
from commands.setup.node_options import read_given_settings
from commands.setup.node_settings import NodeSpec, Ports, build_server_settings
from commands.setup.node_setup import NodeSetup, WantedFiles
from commands.setup.plan import Plan, SetupError
from commands.setup.rules import settings as rules
from config.cluster_settings import report_settings
from config.property_writer import as_properties
from restore.original_settings import find_lacking_settings
from tests.support.s3_server import ACCESS_KEY, SECRET_KEY, S3Server

KEY = replace(create_key("cluster"), brokers=("localhost:9094",), controllers=("localhost:9093",))
FOREVER = {"log.retention.hours": "-1"}
AN_HOUR = {"log.retention.ms": "3600000"}
UNSYNCED = {"log.flush.interval.messages": None}
SECRET = {"delegation.token.secret.key": "hush"}
TWO, FIVE = {"num.partitions": "2"}, {"num.partitions": "5"}
OPEN = {"allow.everyone.if.no.acl.found": "true"}
SUPER_USERS = "User:CN=barnabas-node;User:CN=barnabas-admin;User:barnabas-admin"
PLAIN_LOGIN = {
    "listener.name.clients.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required "
    'user_a="hush";'
}
WITH_PLAIN = {"sasl.enabled.mechanisms": "SCRAM-SHA-512,PLAIN"} | PLAIN_LOGIN


@pytest.fixture
def generate(tmp_path):
    """All arguments and the result are edits of a generated file, in which None removes a key."""
    installation = Installation(str(tmp_path))
    node = NodeSpec(3, "localhost", "127.0.0.1", Ports(), tmp_path / "data", 3)
    defaults = build_server_settings(installation, node, KEY)

    def edit(changes):
        return {name: value for name, value in (defaults | changes).items() if value is not None}

    def run(others, file=None, given=None, is_rejoin=False):
        installation.server_settings.unlink(missing_ok=True)
        if file is not None:
            installation.server_settings.write_text(as_properties(edit(file)))
        (tmp_path / "given").write_text(as_properties(given or {}), "utf-8-sig")
        setup = NodeSetup(Plan(), installation, node, KEY)
        planner = SettingsPlanner(setup, None if given is None else read_given_settings(tmp_path / "given"))
        reported = {number: report_settings(edit(each), {}) for number, each in zip((1, 2, 4), others, strict=False)}
        settings = (planner.plan_rejoin if is_rejoin else planner.plan_new_member)(reported)
        setup.plan_files(None, WantedFiles(settings))
        setup.plan.execute(is_dry_run=False)
        written = read_settings(installation.server_settings)
        return {name: written.get(name) for name in {*defaults, *written} if written.get(name) != defaults.get(name)}

    return run


@pytest.mark.parametrize(
    ("others", "expected", "warning"),
    [
        ([], {}, ""),
        ([{}, {}], {}, ""),
        ([FOREVER | TWO | UNSYNCED] * 2, FOREVER | TWO | UNSYNCED, ""),
        ([FOREVER, {"log.retention.ms": "-1"}], FOREVER, ""),
        ([{"broker.rack": "a", "min.insync.replicas": "1", "default.replication.factor": "1"}], {}, ""),
        ([{"authorizer.class.name": None, "listener.name.own.plain.sasl.jaas.config": "x"}], {}, ""),
        ([{"listener.name.clients.max.connections": "9"}], {"listener.name.clients.max.connections": "9"}, ""),
        ([{"super.users": "User:a"}], {"super.users": "User:a"}, ""),
        ([{"barnabas.cluster.id": None, "super.users": "User:a", "sasl.jaas.config": "x"} | TWO], TWO, ""),
        ([AN_HOUR, FOREVER, AN_HOUR], FOREVER, "log.retention.ms is 3600000 on node 1, -1 on node 2"),
        ([AN_HOUR, {}], {}, "log.retention.ms"),
        ([UNSYNCED, {}], {}, "log.flush.interval.messages"),
        ([{"log.cleanup.policy": "compact"}, {}], {"log.cleanup.policy": ""}, "log.cleanup.policy"),
        ([{}, {}, TWO], TWO, "num.partitions is 1 on node 1"),
        ([TWO, FIVE, FIVE], FIVE, "num.partitions"),
    ],
)
def test_new_file(generate, capsys, others, expected, warning):
    assert generate(others) == expected
    plan, warnings = capsys.readouterr()
    assert all(name in plan for name in expected)
    assert warning in warnings and bool(warning) == bool(warnings)


def test_former_default_of_another_node_is_not_copied(generate, monkeypatch):
    key = "initial.broker.registration.timeout.ms"
    rows = [DefaultChange("server.properties", key, "why", old="1"), DefaultChange("other", key, "why", old="2")]
    monkeypatch.setattr(rules, "DEFAULT_CHANGES", rows)
    assert generate([{key: "1"}]) == {}
    assert generate([{key: "2"}]) == {key: "2"}


def test_rejoin_keeps_the_file(generate, capsys):
    assert generate([FOREVER | SECRET, FIVE], file=AN_HOUR, is_rejoin=True) == AN_HOUR
    assert "restart it: log.retention.ms=-1" in capsys.readouterr().err
    assert generate([FOREVER | SECRET], file=FOREVER | SECRET, is_rejoin=True) == FOREVER | SECRET
    assert capsys.readouterr().err == ""


def test_file_from_before_a_restore_deletes_no_more_than_the_cluster(generate):
    assert generate([FOREVER | FIVE | SECRET], file=AN_HOUR | TWO | SECRET) == FOREVER | TWO | SECRET
    assert generate([AN_HOUR | FIVE], file=FOREVER) == FOREVER | FIVE
    assert generate([{}], file={"metrics.allowed.hosts": None}) == {"metrics.allowed.hosts": None}


@pytest.mark.parametrize(
    "needs", [SECRET, {"java.security.auth.login.config": "absent"}, {"barnabas.tiered.url": "file:///absent"}]
)
def test_what_only_some_nodes_need_does_not_block_a_rejoin(generate, capsys, needs):
    with pytest.raises(SetupError, match=f"{next(iter(needs))}.*--settings FILE"):
        generate([needs, needs], is_rejoin=True)
    assert generate([needs | FOREVER | TWO, TWO], is_rejoin=True) == FOREVER | TWO
    assert "is set up without" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("other", "given", "expected"),
    [
        (SECRET, SECRET, SECRET),
        (SECRET, dict.fromkeys(SECRET, ""), {}),
        ({}, dict.fromkeys(SECRET, ""), {}),
        (
            {"sasl.oauthbearer.jwks.endpoint.url": "https://a:hush@localhost"},
            {"sasl.oauthbearer.jwks.endpoint.url": ""},
            {},
        ),
        ({"java.security.auth.login.config": "absent"}, {"java.security.auth.login.config": ""}, {}),
        (AN_HOUR, FOREVER, FOREVER),
        ({}, {"log.cleanup.policy": ""}, {"log.cleanup.policy": ""}),
        (
            {},
            {"node.id": "1", "barnabas.cluster.id": "a", "barnabas.backup.url": "b", "broker.rack": "c"},
            {"broker.rack": "c"},
        ),
    ],
)
def test_given_settings(generate, capsys, other, given, expected):
    assert generate([other], given=given) == expected
    assert "hush" not in str(capsys.readouterr())


@pytest.mark.parametrize(
    "keys",
    [
        OPEN,
        WITH_PLAIN,
        {"barnabas.sasl.revocation.enable": "false"},
        {"controller.quorum.auto.join.enable": "true"},
        {"controller.quorum.fetch.timeout.ms": "9000"},
        {"listener.name.controller.ssl.client.auth": "none"},
        {"listener.name.NODES.ssl.truststore.location": "other.pem"},
        {"ssl.endpoint.identification.algorithm": ""},
        {"ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/"},
    ],
    ids=lambda keys: next(iter(keys)),
)
def test_only_chosen_settings_change_the_generated_security(generate, capsys, keys):
    assert generate([], given={"node.id": "7"} | keys | TWO) == TWO
    warnings = capsys.readouterr().err
    assert f"are ignored, and the generated security and quorum stay: {', '.join(sorted(keys))}." in warnings
    assert generate([], given=keys | TWO) == keys | TWO
    warnings += capsys.readouterr().err
    assert (
        f"change the generated security or quorum: {', '.join(sorted(keys))}\n" in warnings and "hush" not in warnings
    )


@pytest.mark.parametrize("name", ["broker.id", "listeners", "advertised.listeners", "log.dir", "log.dirs"])
def test_a_former_file_cannot_change_an_existing_node(generate, name):
    former = {name: "3", "controller.quorum.voters": "1@localhost:1", "security.inter.broker.protocol": "PLAINTEXT"}
    former |= {"authorizer.class.name": "", "ssl.keystore.password": "hush"}
    changed = generate([{}], file={}, given=former | OPEN, is_rejoin=True)
    assert changed.keys() <= {name}


@pytest.mark.parametrize("identity", [{}, {"node.id": "7"}])
def test_withheld_logins_and_harmless_keys_pass_without_a_warning(generate, capsys, identity):
    harmless = {"allow.everyone.if.no.acl.found": "false", "listener.name.clients.ssl.keystore.location": "own.pem"}
    assert generate([WITH_PLAIN], given=identity | WITH_PLAIN | harmless) == WITH_PLAIN | harmless
    assert "security" not in capsys.readouterr().err


@pytest.mark.parametrize(("identity", "users"), [({}, "User:new"), ({"node.id": "7"}, "User:old;User:new")])
def test_super_users_are_added_to_the_generated_ones(generate, capsys, identity, users):
    given = identity | {"super.users": " User:new ; User:barnabas-admin;"}
    assert generate([{"super.users": f"{SUPER_USERS};User:old"}], given=given) == {
        "super.users": f"{SUPER_USERS};{users}"
    }
    assert "which no ACL limits: User:new\n" in capsys.readouterr().err


def test_open_access_is_copied_with_a_warning(generate, capsys):
    assert generate([OPEN]) == OPEN
    assert "every user can use and delete all topics" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("given", "refusal"),
    [({}, "has no line"), ({"hush": ""}, "line 1 of"), ({"num.partitions": "x"}, "would not start: num.partitions")],
)
def test_invalid_given_settings(generate, given, refusal):
    with pytest.raises(SetupError, match=refusal):
        generate([], given=given)


@pytest.mark.extended
def test_tiered_store_that_refuses_the_node_names_the_option(generate, tmp_path, capsys):
    with S3Server(tmp_path / "store") as store:
        for secret in ("wrong", SECRET_KEY):
            keys = {
                "rsm.config.storage.aws.access.key.id": ACCESS_KEY,
                "rsm.config.storage.aws.secret.access.key": secret,
            }
            generate([{"barnabas.tiered.url": store.url("tier")}], given=keys)
            assert ("add --settings FILE" in capsys.readouterr().err) == (secret == "wrong")


def test_plain_restore_overrides_only_what_the_user_has_not_chosen():
    original = {1: report_settings(FOREVER | TWO | SECRET, {})}
    safer = {"log.retention.ms": "-1"}
    assert find_lacking_settings({}, original) == (safer, safer, [*SECRET, "num.partitions=2"])
    assert find_lacking_settings({"log.retention.minutes": "1"} | FIVE | SECRET, original) == (safer, {}, [])
    assert find_lacking_settings(FOREVER, {1: AN_HOUR}) == ({}, {}, [])
    assert find_lacking_settings(AN_HOUR, {}) == ({}, {}, [])


@pytest.mark.parametrize("name", ["metadata.log.dir", "log.dir", "log.dirs", "cordoned.log.dirs", "broker.id"])
def test_a_former_files_folders_and_id_are_ignored(generate, capsys, name):
    assert generate([], given={"node.id": "7", name: "7"} | TWO) == TWO
    assert name in capsys.readouterr().err
