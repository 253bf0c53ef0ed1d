"""The listeners that a broker probes."""

from unittest.mock import Mock

from broker.cluster.peer_probes import choose_peers, find_targets
from config.properties import load_node_config
from protocol.extensions.node_health import HEALTH_FEATURE
from raft.voters import NO_VOTERS, ReplicaKey
from tests.support.controller import broker_record, image_of


def probed_broker(broker_id, *client_hosts, **options):
    record, version = broker_record(broker_id, **options)
    record.features.append(record.BrokerFeature(name=HEALTH_FEATURE))
    record.end_points += [record.BrokerEndpoint(name=each.upper(), host=each, port=9000) for each in client_hosts]
    return record, version


def find_hosts(node_id, *records):
    config = load_node_config(overrides=[f"node.id={node_id}"]).config
    return [each.host for each in find_targets(image_of(*records).cluster, NO_VOTERS, config)]


def test_only_running_brokers_that_expect_it_are_probed():
    kafka = broker_record(2)
    away = probed_broker(3, fenced=True), probed_broker(4, in_controlled_shutdown=True)
    assert find_hosts(1, probed_broker(1), kafka, *away, probed_broker(5)) == ["host5"]


def test_localhost_of_another_machine_is_not_probed():
    assert find_hosts(1, probed_broker(2, "localhost", "public")) == ["host2", "public"]
    assert find_hosts(1, probed_broker(2, "localhost", host="127.0.0.1")) == ["127.0.0.1", "localhost"]


def test_the_address_of_a_replaced_voter_is_not_probed():
    record, version = probed_broker(2)
    record.log_dirs = [b"n" * 16]
    cluster, config = image_of((record, version)).cluster, load_node_config(overrides=["node.id=1"]).config
    for directory_id, expected in ((b"n" * 16, ["host2", "voter"]), (None, ["host2", "voter"]), (b"o" * 16, ["host2"])):
        voters = Mock(keys=[ReplicaKey(2, directory_id)], node=lambda *_: Mock(host="voter"))
        assert [each.host for each in find_targets(cluster, voters, config)] == expected


def test_a_large_cluster_costs_no_more():
    assert find_hosts(8, *map(probed_broker, range(1, 11))) == ["host9", "host10", "host1", "host2"]


def test_each_broker_probes_and_is_probed_by_each_other_machine():
    machines = dict(enumerate("aaaaaaabbc"))
    peers = {node: choose_peers(node, machines) for node in machines}
    for node, machine in machines.items():
        others = set("abc") - {machine}
        assert {machines[each] for each in peers[node]} == others
        assert {machines[each] for each in machines if node in peers[each]} == others
