import re

import pytest
from msgspec.structs import replace

from admin.diagnosis.finding import Severity, is_ignored
from admin.diagnosis.findings import refusals
from admin.diagnosis.snapshot import Broker, Snapshot
from admin.generated_passwords import GENERATED_ITERATIONS
from admin.watch.checks import is_urgent
from config.single_node import CLUSTER_ID_KEY
from protocol.acls import Operation, ResourceType
from protocol.extensions.refusals import Refusal, RefusalKey, RefusalKind


def find(*tables):
    brokers = [Broker(id=number, host="host", port=9092, refusals=rows) for number, rows in enumerate(tables)]
    return list(refusals.find(Snapshot(taken_ms=0, brokers=brokers)))


def deny_group(name, age_s=0, is_problem=True):
    key = RefusalKey(RefusalKind.DENIAL, "User:shop", name, resource=ResourceType.GROUP, operation=Operation.DESCRIBE)
    return Refusal(key, 5, age_s, age_s, is_problem)


@pytest.mark.parametrize("is_problem", [True, False])
@pytest.mark.parametrize("kind", RefusalKind)
def test_the_watcher_gets_only_problems(kind, is_problem):
    found = find([Refusal(RefusalKey(kind, "User:shop", "orders"), 5, 60, 1, is_problem)])
    assert [each.kind for each in found if is_urgent(each)] == [kind] * is_problem


def test_a_deleted_user_is_not_taken_for_one_of_plain():
    row = Refusal(RefusalKey(RefusalKind.LOGIN, "User:shop"), 5, 60, 1, True, scram_iterations={}, detail="deleted")
    [finding] = find([row])
    assert finding.text.startswith("the deleted user shop") and "barnabas user create shop" in finding.remedy
    assert finding.severity is Severity.WARNING
    [finding] = find([replace(row, scram_iterations={"SCRAM-SHA-512": 4096})])  # It has been created again.
    assert finding.text.startswith("the user shop") and finding.severity is Severity.NOTE


def test_one_failed_login_of_a_deleted_user_is_a_note_that_is_not_sent():
    row = Refusal(RefusalKey(RefusalKind.LOGIN, "User:job"), 1, 30_000, 30_000, scram_iterations={}, detail="deleted")
    [finding] = find([row])
    assert (finding.kind, finding.severity, is_urgent(finding)) == ("login-refused-recently", Severity.NOTE, False)
    assert not find([replace(row, scram_iterations={"SCRAM-SHA-512": 4096})])


def test_a_user_has_one_finding_for_all_brokers_which_can_be_ignored():
    [finding] = find([deny_group("a")], [deny_group("a"), deny_group("b; c", is_problem=False)], [])
    assert "barnabas acl allow User:shop consume group a group 'b; c' " in finding.remedy
    assert is_ignored(finding, ["user:sh*"]) and not is_ignored(finding, ["user:other"])


@pytest.mark.parametrize("name", ["*", "billing*", "a\nb", "a" * 255])
def test_a_client_cannot_choose_a_wildcard_for_the_command(name):
    [finding] = find([deny_group(name)])
    assert "acl allow" not in finding.remedy


@pytest.mark.parametrize(
    ("iterations", "expected"),
    [
        ({"SCRAM-SHA-512": GENERATED_ITERATIONS}, ["client"]),
        ({"SCRAM-SHA-512": 4096}, ["user"]),
        pytest.param({}, [], id="PLAIN"),
    ],
)
def test_a_new_password_comes_from_the_command_that_has_set_the_old_one(iterations, expected):
    row = Refusal(RefusalKey(RefusalKind.LOGIN, "User:shop"), 5, 60, 1, True, scram_iterations=iterations)
    broker = Broker(id=1, host="host", port=9092, configs={CLUSTER_ID_KEY: "id"}, refusals=[row])
    [finding] = refusals.find(Snapshot(taken_ms=0, brokers=[broker]))
    assert re.findall(r"barnabas (\w+)", finding.remedy) == expected


def test_a_user_without_the_mechanism_of_init_is_created_again():
    row = Refusal(RefusalKey(RefusalKind.LOGIN, "User:shop"), 5, 60, 1, True, scram_iterations={"SCRAM-SHA-256": 4096})
    [finding] = refusals.find(Snapshot(taken_ms=0, brokers=[Broker(id=1, host="host", port=9092, refusals=[row])]))
    assert "no password for SCRAM-SHA-512" in finding.remedy
    assert re.findall(r"barnabas user (\w+)", finding.remedy) == ["delete", "create", "password"]


def test_an_old_single_denial_and_a_broker_without_a_table_give_no_note():
    assert find([deny_group("a", refusals.RECENT_S, is_problem=False)], []) == []


def test_a_hidden_table_is_mentioned_without_an_alarm():
    assert [(each.kind, is_urgent(each)) for each in find(None, None)] == [("refusals-hidden", False)]


@pytest.mark.parametrize(("name", "kind"), [("unused", "denied-recently"), ("other", "access-denied")])
def test_a_lookup_is_harmless_if_any_broker_sees_its_client_work(name, kind):
    working = replace(deny_group("unused", is_problem=False), is_client_working=True)
    assert [each.kind for each in find([deny_group(name)], [working])] == [kind]
