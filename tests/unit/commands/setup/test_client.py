"""The ACLs and the files that `barnabas client` chooses."""

import json
import re
import subprocess
from base64 import b64decode

import pytest

from admin.acl_rules import Rule, build_acls, describe_rules, find_rules
from admin.acl_syntax import parse_pattern
from client.acls import Pattern
from client.addresses import Address
from commands.setup.client_acls import (
    RequestedAccess,
    choose_reading_rules,
    choose_rules,
    find_schema_denials,
    select_changing,
)
from commands.setup.client_files import VERSION, plan_client_files
from commands.setup.client_settings import ClusterAccess, build_client_files
from commands.setup.file_changes import read_settings
from commands.setup.plan import Plan
from protocol.acls import Operation, PatternType, Permission, ResourceType
from tests.support.manual import section

ACCESS = ClusterAccess(
    "id", "-----BEGIN\nline\n-----END\n", [Address("127.0.0.1", 1), Address("::1", 2)], ["https://[::1]:3"]
)
PLAIN = RequestedAccess()
ALL_TOPICS = RequestedAccess(all_topics=True)
SCHEMAS = RequestedAccess(registers_schemas=True)


def choose_in_turn(name, *requests):
    rules = set()
    for each in requests:
        rules = choose_rules(name, rules, each, is_new=not rules)
    return rules


def write(folder, password="first-secret", **options):
    plan = Plan()
    plan_client_files(plan, folder, ACCESS, "shop", password, **options)
    plan.execute(is_dry_run=False)
    return {each.name: each.read_text() for each in folder.iterdir()}


@pytest.mark.parametrize(
    ("requests", "allowed", "denied"),
    [
        ([ALL_TOPICS], "read", "write,create"),
        ([ALL_TOPICS, PLAIN], "read", "write,create"),
        ([ALL_TOPICS, SCHEMAS], "read,write", "create"),
        ([SCHEMAS, ALL_TOPICS], "read,write", "create"),
        ([ALL_TOPICS._replace(registers_schemas=True), ALL_TOPICS], "read,write", "create"),
    ],
)
def test_only_the_option_for_schemas_lets_a_user_write_them(requests, allowed, denied):
    assert [line for line in describe_rules(choose_in_turn("shop", *requests)) if "_schemas" in line] == [
        f"allow {allowed} topic _schemas",
        f"deny {denied},delete,alter,alter-configs topic _schemas",
    ]


def test_a_second_user_gets_denials_and_hosts_too_and_no_prefix_of_its_own():
    denial = Rule(Pattern(ResourceType.TOPIC, "shop.a", PatternType.LITERAL), Operation.READ, Permission.DENY, "::1")
    first = choose_in_turn("shop", PLAIN) | {denial}
    assert choose_in_turn("shop-2", RequestedAccess(given=first), PLAIN) == first
    assert describe_rules([denial]) == ["deny read topic shop.a from ::1"]


def test_a_new_user_with_acls_for_another_prefix_gets_its_own_too():
    shop = choose_in_turn("shop", PLAIN)
    assert choose_rules("reports", shop, PLAIN, is_new=True) == shop | choose_in_turn("reports", PLAIN)


@pytest.mark.parametrize(
    "requested", [PLAIN, SCHEMAS, RequestedAccess(monitors=True), RequestedAccess(updates_folder=True)]
)
def test_a_revoked_permission_does_not_return(requested):
    granted = choose_in_turn("shop", PLAIN)
    for kept in (set(), *(granted - {each} for each in granted if each.pattern.name == "shop.")):
        assert choose_rules("shop", kept, requested, is_new=False) & granted == kept


def test_only_updating_an_old_folder_adds_the_dead_letter_topics():
    granted = choose_in_turn("shop", PLAIN)
    old = {each for each in granted if each.pattern.name == "shop."}
    assert choose_rules("shop", old, PLAIN, is_new=False) == old
    added = choose_rules("shop", old, RequestedAccess(updates_folder=True), is_new=False) - old
    assert describe_rules(added) == ["allow all topic dlq.shop.*"]


def test_a_new_password_reaches_every_file(tmp_path):
    before = {name: text.count("first-secret") for name, text in write(tmp_path).items()}
    after = {name: text.count("second-secret") for name, text in write(tmp_path, "second-secret").items()}
    assert after == before and after["connect.properties"] == 4


def test_edits_stay_and_removed_settings_return_only_on_request(tmp_path):
    write(tmp_path)
    file = tmp_path / "confluent-kafka.json"
    edited = {**read_settings(file), "metadata.max.age.ms": 7}
    del edited["check.crcs"]
    file.write_text(json.dumps(edited))
    write(tmp_path)
    assert read_settings(file) == edited
    write(tmp_path, updates_settings=True)
    assert read_settings(file) == {**edited, "check.crcs": "true"}


def test_an_interrupted_first_run_continues_with_all_settings(tmp_path):
    complete = write(tmp_path)
    for name in complete.keys() - {"login.properties"}:
        (tmp_path / name).unlink()
    assert write(tmp_path) == complete


def test_a_shell_reads_the_environment_file_as_docker_does(tmp_path):
    lines = [line for line in write(tmp_path)["kafka.env"].splitlines() if not line.startswith("#")]
    exported = subprocess.check_output(["sh", "-ac", ". ./kafka.env; env"], cwd=tmp_path, text=True)
    assert set(lines) <= set(exported.splitlines())
    variables = dict(line.split("=", 1) for line in lines)
    assert b64decode(variables["KAFKA_SSL_CA_BASE64"]).decode() == ACCESS.ca
    assert [name for name in variables if f"`{name}`" not in section("develop/clients", "Environment variables")] == []


def test_the_manuals_table_has_the_generated_settings(tmp_path):
    write(tmp_path)
    documented = {
        (file.name, setting)
        for settings, files in re.findall(r"^\| (`.+?) \| (.+?) \|", section("reference/client-settings"), re.M)
        for setting in re.findall("`(.+?)`", settings)
        for pattern in re.findall("`(.+?)`", files)
        for file in tmp_path.glob(pattern)
    }
    files = build_client_files(ACCESS, "shop", "secret", tmp_path / "ca.pem", VERSION)
    java_keys = tuple(files["java.properties"].defaults)
    assert documented == {
        (name, f"{key}={str(value).lower()}")
        for name, file in files.items()
        for key, value in file.defaults.items()
        if not (name in ("spring.properties", "connect.properties") and key.endswith(java_keys))
    }


def test_kcats_files_have_only_keys_of_librdkafka_1_8(tmp_path):
    """kcat's own image has that version. Check a further key in its CONFIGURATION.md."""
    known = """bootstrap.servers security.protocol sasl.mechanism sasl.username sasl.password ssl.ca.location check.crcs
    topic.metadata.refresh.interval.ms metadata.max.age.ms socket.timeout.ms enable.idempotence"""
    write(tmp_path)
    assert {key for file in tmp_path.glob("librdkafka*") for key in read_settings(file)} == set(known.split())


def test_registering_schemas_removes_the_generated_denial_whichever_permission_was_revoked():
    granted = choose_in_turn("shop", ALL_TOPICS)
    assert find_schema_denials({}, "shop", granted)
    for revoked in granted:
        assert not find_schema_denials({}, "shop", choose_rules("shop", granted - {revoked}, SCHEMAS, is_new=False))


@pytest.mark.parametrize("user", ["shop", "*"])
@pytest.mark.parametrize(
    ("name", "matching", "operation", "is_named"),
    [
        ("_schemas", PatternType.LITERAL, Operation.WRITE, True),
        ("*", PatternType.LITERAL, Operation.ALL, True),
        ("_", PatternType.PREFIXED, Operation.WRITE, True),
        ("_", PatternType.LITERAL, Operation.WRITE, False),
        ("_schemas", PatternType.LITERAL, Operation.DELETE, False),
    ],
)
def test_an_owners_denial_of_schemas_is_kept_and_named(user, name, matching, operation, is_named):
    denials = {Rule(Pattern(ResourceType.TOPIC, name, matching), operation, Permission.DENY)}
    acls = build_acls(denials, user)
    rules = choose_rules("shop", find_rules(acls, "shop"), SCHEMAS, is_new=False)
    assert find_schema_denials(acls, "shop", rules) == ({user: denials} if is_named else {})


@pytest.mark.parametrize(
    ("topic", "present", "absent"),
    [
        ("shop.orders", "allow describe,describe-configs group shop.billing", "group shop.orders"),
        ("shop.*", "allow describe,describe-configs group shop.*", "group shop.billing"),
        ("shop.*", "allow read,describe-configs topic shop.*", "deny"),
        ("*", "deny all topic __consumer_offsets", "deny all topic _schemas"),
        ("__*", "deny all topic __transaction_state", "group *"),
    ],
)
def test_a_read_only_login_gets_its_groups_and_no_internal_topic(topic, present, absent):
    rules = choose_reading_rules([parse_pattern(ResourceType.TOPIC, topic)], ["shop.billing", "", "*"])
    lines = describe_rules(rules)
    assert present in lines and absent not in "\n".join(lines) and not select_changing(rules)
