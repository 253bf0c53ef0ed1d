"""The coordinator infers from a subscription's version whether a client detects a truncated log by itself.

Sarama does not detect that. If a new release of it sends version 3, its groups lose their rebalance after a power
failure, and `validates_positions` needs another hint.
"""

import pytest

from broker.coordinator.groups.classic.members import validates_positions
from client.addresses import parse_addresses
from client.client import Client
from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from tests.faults.client_events.application import Application
from tests.faults.client_events.libraries import LIBRARIES
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.extended, pytest.mark.timeout(1200)]


def test_sarama_is_not_taken_for_a_client_that_detects_truncation(tmp_path):
    sarama = Application(next(each for each in LIBRARIES if each.name == "Sarama"))
    settings = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
    with running_node(tmp_path / "node", settings) as node, Client(parse_addresses(node.bootstrap)) as client:
        Commands(node.bootstrap).text(f"topic create {' '.join(sarama.topics)}")

        def read_subscriptions():
            request = DescribeGroupsRequest(groups=[sarama.name])
            (group,) = client.ask(request, DescribeGroupsResponse).groups
            return [each.member_metadata for each in group.members if each.member_metadata]

        sarama.start(node.bootstrap, tmp_path)
        try:
            (subscription,) = wait_until(read_subscriptions)
        finally:
            sarama.kill()
    assert not validates_positions(subscription)
