"""The znodes of Apache Kafka clusters, converted to metadata and back."""

from __future__ import annotations

import json

import msgspec
import pytest

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import (
    CLUSTER_DEFAULT,
    EMPTY_IMAGE,
    Acl,
    ConfigResource,
    ConfigResourceType,
    MetadataImage,
    MetadataProvenance,
)
from broker.metadata.image_records import image_records
from config.zookeeper import COMPATIBLE_RELEASE
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.constants import NO_LEADER
from protocol.sasl.scram import SCRAM_SHA_512, keys_of, salted_password
from tests.unit.zookeeper.migration.trees import VERSIONS, changed, old_broker, recorded, with_nodes
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.old_cluster import OldCluster, read_cluster, secrets_of
from zookeeper.migration.plan import MigrationOptions, describe, make_plan
from zookeeper.migration.properties import OldBroker
from zookeeper.migration.rollback import ROOTS, plan_rollback
from zookeeper.migration.state import claim
from zookeeper.migration.tree import Tree, Znode
from zookeeper.migration.znodes.content import write_object

BROKERS = [old_broker(1), old_broker(2)]


@pytest.fixture(params=VERSIONS)
def tree(request: pytest.FixtureRequest) -> Tree:
    return recorded(request.param)


def cluster_of(tree: Tree) -> OldCluster:
    return read_cluster(tree, BROKERS)


def away(tree: Tree) -> Tree:
    return Tree({**tree.nodes, "/controller": Znode(claim("x"))})


def test_all_user_settings_are_migrated(tree: Tree) -> None:
    image = cluster_of(tree).image
    topics = image.topics.by_name
    assert {
        "orders",
        "compacted",
        "settled",
        "unfinished",
        "__consumer_offsets",
        "__transaction_state",
    } == topics.keys()
    assert all(each.leader == NO_LEADER and each.isr for _, _, each in image.topics.partitions())
    assert image.configs.of_topic("compacted") == {"cleanup.policy": "compact", "segment.bytes": "1048576"}
    of_broker = image.configs.of(ConfigResource(ConfigResourceType.BROKER, "2"))
    assert of_broker == {"listener.name.login.ssl.key.password": "of-the-key"}
    assert image.configs.of(CLUSTER_DEFAULT)["log.segment.delete.delay.ms"] == "50000"
    quotas = image.client_quotas.entities
    assert quotas[(("user", "alice"),)] == {"producer_byte_rate": 1048576.0, "request_percentage": 150.5}
    assert quotas[(("client-id", "a/b"), ("user", "b@d"))] == {"consumer_byte_rate": 2048.0}
    assert (("client-id", None),) in quotas
    credential = image.scram.credentials[SCRAM_SHA_512.type, "alice"]
    salted = salted_password(SCRAM_SHA_512, "of alice", credential.salt, credential.iterations)
    assert keys_of(SCRAM_SHA_512, salted) == (credential.stored_key, credential.server_key)
    acls = set(image.acls.acls.values())
    assert len(acls) == 4
    prefixed = Acl(ResourceType.GROUP, "bill", PatternType.PREFIXED, "User:alice", "*", Operation.ALL, Permission.ALLOW)
    assert prefixed in acls
    (token,) = image.delegation_tokens.tokens.values()
    assert (token.owner, token.renewers) == ("User:alice", ("User:bob",))
    assert image.producer_ids.next_producer_id > 0


def test_records_make_the_same_image(tree: Tree) -> None:
    image = cluster_of(tree).image
    delta = MetadataDelta(EMPTY_IMAGE)
    for record, _ in image_records(image):
        delta.replay(record)
    assert delta.apply(MetadataProvenance()) == image
    assert cluster_of(tree).image == image, "every reading gives the same"


def test_an_immediate_rollback_changes_only_epochs(tree: Tree) -> None:
    image = cluster_of(tree).image
    back = plan_rollback(away(tree), image, 40, secrets_of(BROKERS))
    assert not back.left_out
    given = changed(away(tree), back.changes)
    assert "/controller" not in given and given.nodes["/controller_epoch"].data == b"40"
    assert given.nodes.keys() == tree.nodes.keys()
    for path, node in tree.nodes.items():
        if path != "/controller_epoch" and not path.endswith("/state"):
            assert content(given.nodes[path]) == content(node), path
    assert without_epochs(cluster_of(given).image) == without_epochs(image)


def content(node: Znode) -> object:
    try:
        return json.loads(node.data)
    except ValueError:
        return node.data


def without_epochs(image: MetadataImage) -> object:
    partitions = {
        (topic.name, number): msgspec.structs.replace(each, leader_epoch=0, partition_epoch=0)
        for topic, number, each in image.topics.partitions()
    }
    return partitions, image.configs, image.client_quotas, image.acls, image.scram, image.delegation_tokens


def test_a_rollback_includes_later_changes(tree: Tree) -> None:
    image = cluster_of(tree).image
    topics, configs = dict(image.topics.by_name), dict(image.configs.resources)
    del topics["orders"], configs[ConfigResource(ConfigResourceType.TOPIC, "orders")]
    topics["new"] = msgspec.structs.replace(topics["settled"], name="new", id=b"n" * 16)
    configs[ConfigResource(ConfigResourceType.TOPIC, "new")] = {"retention.ms": "5"}
    configs[ConfigResource(ConfigResourceType.BROKER, "1")] = {"listener.name.login.ssl.key.password": "another"}
    changes = {
        "topics": type(image.topics)(topics, {topic.id: topic for topic in topics.values()}),
        "configs": type(image.configs)(configs),
        "client_quotas": type(image.client_quotas)({(("user", None),): {"request_percentage": 5.0}}),
        "acls": type(image.acls)({}),
        "scram": type(image.scram)({}),
        "delegation_tokens": type(image.delegation_tokens)({}),
        "producer_ids": type(image.producer_ids)(77_000),
    }
    now = msgspec.structs.replace(image, **changes)
    given = changed(away(tree), plan_rollback(away(tree), now, 40, secrets_of(BROKERS)).changes)
    found = cluster_of(given).image
    assert without_epochs(found) == without_epochs(now)
    assert found.producer_ids == now.producer_ids
    again = plan_rollback(Tree({**given.nodes, "/controller": Znode(claim("x"))}), now, 40, secrets_of(BROKERS))
    assert [change.path for change in again.changes] == ["/controller"], "it is all there"


def test_settings_that_only_old_brokers_know_survive(tree: Tree) -> None:
    path = "/config/topics/settled"
    config = {"message.format.version": "2.8", "message.timestamp.difference.max.ms": "7", "retention.ms": "1"}
    tree = Tree({**tree.nodes, path: Znode(write_object({"version": 1, "config": config}))})
    cluster = cluster_of(tree)
    assert cluster.ignored_topic_settings == ["message.format.version"]
    times = {"message.timestamp.after.max.ms": "7", "message.timestamp.before.max.ms": "7"}
    assert cluster.image.configs.of_topic("settled") == {"retention.ms": "1", **times}
    given = changed(away(tree), plan_rollback(away(tree), cluster.image, 40, secrets_of(BROKERS)).changes)
    assert json.loads(given.nodes[path].data)["config"] == {**config, **times}


def test_a_reassignment_goes_on(tree: Tree) -> None:
    wanted = '{"version":1,"partitions":[{"topic":"unfinished","partition":0,"replicas":[3]}]}'
    (found,) = (
        cluster_of(with_nodes(tree, admin__reassign_partitions=wanted))
        .image.topics.by_name["unfinished"]
        .partitions.values()
    )
    assert found.adding_replicas == (3,) and set(found.removing_replicas) == {1, 2} == set(found.replicas) - {3}


def test_topics_that_are_being_deleted_stay_behind(tree: Tree) -> None:
    tree = with_nodes(tree, admin__delete_topics__orders="")
    plan = make_plan(tree, BROKERS, MigrationOptions())
    assert "orders" not in plan.cluster.image.topics.by_name
    assert any("being deleted are not migrated: orders" in line for line in describe(plan))


def test_the_release_is_the_oldest_that_may_have_to_read(tree: Tree) -> None:
    assert cluster_of(tree).release == "2.8"
    assert read_cluster(tree, [*BROKERS, old_broker(3, inter_broker_protocol_version="3.6-IV2")]).release == "3.6"
    without = {path: node._replace(data=node.data.replace(b'"topic_id"', b'"x"')) for path, node in tree.nodes.items()}
    assert cluster_of(Tree(without)).image.configs.of(CLUSTER_DEFAULT)[COMPATIBLE_RELEASE] == "2.1"


def test_a_final_migration_is_not_undone(tree: Tree) -> None:
    image = cluster_of(tree).image
    with pytest.raises(MigrationError, match="made final"):
        plan_rollback(away(tree), msgspec.structs.replace(image, configs=type(image.configs)({})), 40, {})
    assert all(root.startswith("/") for root in ROOTS)


UNNAMED = [old_broker(1, listeners="PLAINTEXT://:9092"), old_broker(2)]
OTHER_SECRET = [old_broker(each, password_encoder_secret="other") for each in (1, 2)]
SCRAM = {"security_inter_broker_protocol": "SASL_SSL", "sasl_mechanism_inter_broker_protocol": "SCRAM-SHA-512"}


@pytest.mark.parametrize(
    "brokers, wishes, reason",
    [
        ([old_broker(1)], MigrationOptions(), "replicas on 2, whose property files are missing.*--absent 2"),
        ([old_broker(1), old_broker(1)], MigrationOptions(), "both belong to broker 1"),
        (BROKERS, MigrationOptions(["7"]), "no property file for broker 7"),
        (BROKERS, MigrationOptions(["one"]), "expected ID or ID@HOST:PORT"),
        (BROKERS, MigrationOptions(protocol="TLS"), "must be one of PLAINTEXT, SSL"),
        (UNNAMED, MigrationOptions(), "has no advertised host name"),
        (OTHER_SECRET, MigrationOptions(), "cannot be decrypted"),
        ([old_broker(1, **SCRAM), old_broker(2)], MigrationOptions(), "which controllers cannot"),
    ],
)
def test_impossible_plans_are_refused(
    tree: Tree, brokers: list[OldBroker], wishes: MigrationOptions, reason: str
) -> None:
    with pytest.raises(MigrationError, match=reason):
        make_plan(tree, brokers, wishes)


def test_three_controllers_or_one(tree: Tree) -> None:
    assert [str(each) for each in make_plan(tree, BROKERS, MigrationOptions()).voters] == ["1@host1:9093"]
    five = [old_broker(number) for number in (9, 2, 1, 4, 5)]
    assert [each.id for each in make_plan(tree, five, MigrationOptions()).voters] == [1, 2, 4]
    on_one_host = [old_broker(each, listeners=f"PLAINTEXT://h:{9092 + each}") for each in (1, 2, 3)]
    assert [each.port for each in make_plan(tree, on_one_host, MigrationOptions()).voters] == [9096, 9097, 9098]
    chosen = make_plan(tree, BROKERS, MigrationOptions(["2@elsewhere:77", "1"])).voters
    assert [str(each) for each in chosen] == ["2@elsewhere:77", "1@host1:9093"]
