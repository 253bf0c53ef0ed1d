"""A proxy without a login of its own, in front of a cluster with TLS, SCRAM and ACLs. The caller's ACLs decide."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.features.rest.languages import AVRO, ORDER
from tests.features.rest.proxy import Proxy, apis_of
from tests.support.cluster import COMBINED, running_cluster
from tests.support.kafka_commands import command
from tests.support.node import TEST_PROPERTIES
from tests.support.secured_cluster import ADMIN, MECHANISM, PASSWORD, SecuredCluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

Unique = Callable[[str], str]


class Secured(NamedTuple):
    nobody: Proxy
    admin: Proxy
    ann: Proxy
    """She may use the topics and groups that begin with `ann`, and register schemas."""
    bob: Proxy
    """He may read all topics in the groups that begin with `bob`."""
    ann_file: Path


def _acl(user: str, operation: str, kind: str, name: str, pattern: str = "PREFIXED") -> dict[str, str]:
    about = {"resource_type": kind, "resource_name": name, "pattern_type": pattern}
    return {**about, "principal": f"User:{user}", "host": "*", "operation": operation, "permission": "ALLOW"}


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    folder = tmp_path_factory.mktemp("secured")
    cluster = SecuredCluster(folder, (COMBINED,), {**TEST_PROPERTIES, "offsets.topic.replication.factor": "1"})
    trust = [
        "security.protocol=SASL_SSL",
        "ssl.truststore.type=PEM",
        f"ssl.truststore.location={cluster.authority.file}",
    ]

    def login(user: str, password: str) -> list[str]:
        module = f'org.apache.kafka.common.security.scram.ScramLoginModule required username="{user}"'
        return [*trust, f"sasl.mechanism={MECHANISM}", f'sasl.jaas.config={module} password="{password}";']

    limit = "consumer.instances.max=4"
    of_registry, of_proxy = (
        [f"kafkastore.{each}" for each in login(ADMIN, PASSWORD)],
        [f"client.{each}" for each in trust],
    )
    with running_cluster(cluster), apis_of(cluster.bootstrap, folder, of_registry, [*of_proxy, limit]) as proxy:
        for user, password in ((ADMIN, PASSWORD), ("ann", "ann's")):
            (folder / user).write_text("\n".join([*login(user, password), f"schema.registry.url={proxy.registry_url}"]))
        for user in ("ann", "bob"):
            line = f"user create {user} -b {cluster.bootstrap} --command-config {folder / ADMIN}"
            assert command(line, stdin=f"{user}'s".encode()).code == 0
        admin, ann, bob = (
            proxy.logged_in(ADMIN, PASSWORD),
            proxy.logged_in("ann", "ann's"),
            proxy.logged_in("bob", "bob's"),
        )
        acls = [_acl("ann", "ALL", "TOPIC", each) for each in ("ann", "_schemas")]
        acls += [_acl(user, "READ", "GROUP", user) for user in ("ann", "bob")]
        admin.done("POST", f"{admin.cluster()}/acls:batch", {"data": acls}, 201)
        admin.done("POST", f"{admin.cluster()}/acls", _acl("bob", "READ", "TOPIC", "*", "LITERAL"), 201)
        admin.topic("secret")
        wait_until(lambda: bob.ask("GET", "/topics/secret/partitions").status == 200, "the ACLs count")
        yield Secured(proxy, admin, ann, bob, folder / "ann")


def test_every_call_needs_a_login(secured: Secured) -> None:
    cluster = secured.admin.cluster()
    for proxy in (secured.nobody, secured.nobody.logged_in("ann", "bob's")):
        for method, path in (
            ("GET", "/topics"),
            ("POST", "/topics/ann"),
            ("POST", "/consumers/ann"),
            ("GET", "/consumers/ann/instances/a/records"),
            ("GET", "/v3/clusters"),
            ("POST", f"{cluster}/topics/ann/records"),
        ):
            assert proxy.ask(method, path, {}).error == (401, 40101)


def test_topics_are_accessed_with_the_callers_acls(secured: Secured) -> None:
    ann, bob, cluster = secured.ann, secured.bob, secured.admin.cluster()
    ann.write(ann.topic("ann-orders"), 1)
    assert "secret" not in ann.get("/topics") and "secret" in bob.get("/topics")
    assert ann.ask("GET", "/topics/secret").error == ann.produce("secret", "json", {}).error == (403, 40301)
    refused = bob.produce("ann-orders", "json", {"value": 2})
    assert (refused.status, refused.json["offsets"][0]["error_code"]) == (403, 40301)
    assert bob.stream("ann-orders", {}) == [{"error_code": 40301, "message": "No right to write topic ann-orders"}]
    assert bob.ask("DELETE", f"{cluster}/topics/ann-orders").error == (403, 40301)
    assert bob.ask("POST", f"{cluster}/topics", {"topic_name": "bob"}).error == (403, 40301)
    assert bob.get("/topics/ann-orders/partitions/0/offsets")["end_offset"] == 1


def test_a_consumer_belongs_to_its_creator(secured: Secured) -> None:
    ann, bob = secured.ann, secured.bob
    ann.write(ann.topic("ann-read"), 1)
    hers = ann.consumer("ann", "ann-read", name="same")
    for other in (bob, secured.admin):
        assert other.ask("GET", f"{hers.url}/records").error == other.ask("DELETE", hers.url).error == (404, 40403)
    his = bob.consumer("ann", "ann-read", name="same")
    assert his.failure().json == {"error_code": 40301, "message": "No right to read group ann"}
    assert hers.values(1) == [1]
    spy = ann.consumer("ann-spy", "secret")
    assert spy.failure().json == {"error_code": 40301, "message": "No right to read topic secret"}
    spy.tell("subscription", {"topics": []})
    spy.tell("assignments", {"partitions": [{"topic": "secret", "partition": 0}]})
    assert spy.failure().error == (403, 40301)
    assert ann.ask("POST", "/consumers/ann").error == (429, 429)
    for each in (hers, his, spy):
        each.delete()


def test_the_registry_gets_the_callers_login(secured: Secured) -> None:
    ann, bob = secured.ann, secured.bob
    assert bob.produce("ann-avro", "avro", {"value": ORDER}, value_schema=AVRO).error == (403, 40301)
    assert ann.produce("ann-avro", "avro", {"value": ORDER}, value_schema=AVRO).status == 200
    consumer = bob.consumer("bob", "ann-avro", format="avro")
    assert consumer.values(1)[0]["total"] == 12
    consumer.delete()
    line = f"consume ann-avro -e --decode -f %v -b {ann.bootstrap} --command-config {secured.ann_file}"
    assert "SASL_INHERIT" in command(line).errors
    with secured.ann_file.open("a") as file:
        file.write("\nbasic.auth.credentials.source=SASL_INHERIT")
    assert command(line) == (0, '{"name":"Änne","total":12}', "")


def test_acls_are_managed_through_the_proxy(secured: Secured) -> None:
    admin, acls = secured.admin, f"{secured.admin.cluster()}/acls"
    wanted = [_acl("cat", operation, "TOPIC", "cat") for operation in ("READ", "WRITE")]
    assert secured.ann.ask("POST", acls, wanted[0]).error == secured.ann.ask("GET", acls).error == (403, 40301)
    for bad in ({"operation": "EAT"}, {"operation": "ANY"}, {"principal": ""}):
        assert admin.ask("POST", f"{acls}:batch", {"data": [wanted[0], wanted[1] | bad]}).error == (400, 400)
    assert admin.get(f"{acls}?principal=User:cat")["data"] == []
    admin.done("POST", f"{acls}:batch", {"data": wanted}, 201)
    wait_until(lambda: len(admin.get(f"{acls}?principal=User:cat")["data"]) == 2, "the ACLs are there")
    (found,) = admin.get(f"{acls}?resource_name=cats&pattern_type=MATCH&operation=write")["data"]
    assert {name: found[name] for name in wanted[1]} == wanted[1]
    assert admin.ask("DELETE", acls).error == (400, 400)
    assert admin.done("DELETE", found["metadata"]["self"]) == {"data": [found]}
    wait_until(lambda: len(admin.get(f"{acls}?principal=User:cat")["data"]) == 1, "the other one stays")
