"""Apache Kafka and the previous release load classic groups that have the header `groupDetails`, and the reverse."""

import pytest

from tests.kafka.conformance.client import Client
from tests.support.apache_kafka import ApacheKafka
from tests.support.node import BarnabasNode
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.waiting import wait_until
from tests.unit.broker.coordinator.groups.bench import subscription
from tests.unit.broker.coordinator.groups.classic.test_outdated_assignments import assignment

pytestmark = pytest.mark.long

NOT_LOADED = (14, 15, 16)
INCONSISTENT_GROUP_PROTOCOL, MEMBER_ID_REQUIRED = 23, 79
ASSIGNMENT = assignment(t=[0])


def ask(server, api, version, **values):
    client, answers = Client(server.port, "groups"), []
    client.quietly("FindCoordinator", key_type=0, coordinator_keys=["any"])

    def is_answered():
        answers.append(client.quietly(api, version, **values))
        return answers[-1]["error_code"] not in NOT_LOADED

    wait_until(is_answered)
    return answers[-1]


def join(server, group, assignors, instance_id=None):
    protocols = [{"name": name, "metadata": subscription("t")} for name in assignors]
    timeouts = {"session_timeout_ms": 900_000, "rebalance_timeout_ms": 900_000}
    values = {"group_id": group, "group_instance_id": instance_id, "protocol_type": "consumer", "protocols": protocols}
    return ask(server, "JoinGroup", 5, member_id="", **values, **timeouts)


def start_group(server, group):
    joined = join(server, group, ["range", "sticky"], "a")
    member = {"group_id": group, "member_id": joined["member_id"], "generation_id": joined["generation_id"]}
    assignments = [{"member_id": joined["member_id"], "assignment": ASSIGNMENT}]
    assert not ask(server, "SyncGroup", 3, **member, assignments=assignments)["error_code"]
    return member


def is_stable(server, member):
    synced = ask(server, "SyncGroup", 3, **member, assignments=[])
    return (synced["error_code"], synced["assignment"]) == (0, ASSIGNMENT)


@pytest.mark.parametrize("name", ["kafka", "previous release"])
def test_classic_groups_move_here_and_back(tmp_path, name):
    node = BarnabasNode(tmp_path / "ours")
    if name == "kafka":
        other = ApacheKafka(tmp_path / "other")
        other.format()
    else:
        other = BarnabasNode(tmp_path / "other")
        other.checkout = build_checkout(PREVIOUS_RELEASE)
    node.data = other.data
    try:
        other.start()
        theirs = start_group(other, "theirs")
        other.stop()

        node.start()
        ours = start_group(node, "ours")
        assert node.stop() == 0
        node.start()
        # Apache Kafka stores only the current assignor.
        expected = INCONSISTENT_GROUP_PROTOCOL if name == "kafka" else MEMBER_ID_REQUIRED
        assert join(node, "theirs", ["sticky"])["error_code"] == expected
        assert join(node, "ours", ["sticky"])["error_code"] == MEMBER_ID_REQUIRED
        assert is_stable(node, theirs) and is_stable(node, ours)
        assert node.stop() == 0
        assert any(b"groupDetails" in each.read_bytes() for each in node.data.glob("__consumer_offsets-*/*.log"))

        other.start()
        assert is_stable(other, theirs) and is_stable(other, ours)
        other.stop()
    finally:
        node.kill()
        other.kill()
