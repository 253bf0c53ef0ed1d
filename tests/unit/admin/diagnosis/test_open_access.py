"""The settings with which a generated node lets everyone in."""

import json
from types import SimpleNamespace

import pytest

from admin.diagnosis import open_access
from admin.diagnosis.findings import findings
from client.errors import RefusedError
from config import authorizer
from protocol.errors import ErrorCode
from tests.unit.admin.diagnosis.healthy import healthy

GENERATED = {
    "barnabas.cluster.id": "cluster",
    authorizer.CLASS: authorizer.STANDARD,
    authorizer.SUPER_USERS: "User:barnabas-admin",
    "listeners": "CLIENTS://a:1, NODES://a:2",
    "listener.security.protocol.map": "CLIENTS:SASL_SSL,NODES:SSL,CONTROLLER:SSL,OWN:PLAINTEXT",
    "listener.name.nodes.ssl.client.auth": "required",
}
OPEN = {authorizer.ALLOW_EVERYONE: "True"}
ANONYMOUS = {authorizer.SUPER_USERS: "User:barnabas-admin; User:ANONYMOUS"}
PLAINTEXT = {"listeners": "CLIENTS://a:1,own://a:3"}


@pytest.fixture
def diagnose(monkeypatch):
    def run(changes, *, is_administrator=True):
        settings = GENERATED | changes

        def describe(_, resources, keys):
            if not is_administrator:
                raise RefusedError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
            return {resources[0]: [SimpleNamespace(name=keys[0], value=json.dumps(settings))]}

        monkeypatch.setattr(open_access, "describe_configs", describe)
        shown = settings | dict.fromkeys(settings.keys() & {authorizer.ALLOW_EVERYONE, authorizer.SUPER_USERS})
        entries = [SimpleNamespace(name=name, value=value) for name, value in shown.items()]
        snapshot = healthy()
        open_access.collect_open_access(None, snapshot, snapshot.brokers[1], entries)
        return [(each.kind, each.subject) for each in findings(snapshot)]

    return run


@pytest.mark.parametrize(
    ("changes", "cause"),
    [
        (OPEN, "without-acl"),
        ({authorizer.CLASS: ""}, "no-authorizer"),
        (ANONYMOUS | PLAINTEXT, "anonymous-super-user"),
        (ANONYMOUS | {"listener.name.nodes.ssl.client.auth": "requested"}, "anonymous-super-user"),
    ],
)
def test_each_cause_is_found_only_on_a_generated_node(diagnose, changes, cause):
    assert diagnose(changes) == [("access-open", cause)]
    assert diagnose(changes | {"barnabas.cluster.id": None}) == []


@pytest.mark.parametrize("changes", [{}, {authorizer.ALLOW_EVERYONE: "false"}, ANONYMOUS, PLAINTEXT])
def test_a_closed_node_has_no_finding(diagnose, changes):
    assert diagnose(changes) == []


def test_another_user_hears_only_of_a_doubtful_node(diagnose):
    assert diagnose({}, is_administrator=False) == []
    assert diagnose(OPEN, is_administrator=False) == [("not-looked-at", "whether node 2 requires ACLs")]
