"""A static consumer of a classic group restarts without a rebalance, unless its assignment is outdated."""

import pytest
from confluent_kafka import Consumer

from client.addresses import parse_addresses
from client.client import Client
from client.offsets import leaders
from client.topics import add_partitions
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running_node(tmp_path_factory.mktemp("static"), {"group.initial.rebalance.delay.ms": "0"}) as running:
        yield running


@pytest.mark.parametrize("assignor", ["range", pytest.param("cooperative-sticky", marks=pytest.mark.extended)])
def test_only_an_outdated_assignment_causes_a_rebalance(node, assignor):
    run, orders, refunds = Commands(node.bootstrap), f"{assignor}-orders", f"{assignor}-refunds"
    settings = {
        "bootstrap.servers": node.bootstrap,
        "group.id": assignor,
        "group.instance.id": "first",
        "partition.assignment.strategy": assignor,
        "session.timeout.ms": 300_000,
    }

    def run_member(*topics):
        """Returns its partitions, and the group's generation."""
        consumer = Consumer(settings)
        try:
            consumer.subscribe(list(topics))
            wait_until(lambda: consumer.poll(0.05) is None and consumer.assignment())
            owned = sorted((each.topic, each.partition) for each in consumer.assignment())
        finally:
            consumer.close()
        return owned, explain()["generation"]

    def explain():
        return run.rows(f"explain group {assignor}")[0]

    with Client(parse_addresses(node.bootstrap)) as client:
        for topic in (orders, refunds):
            run.text(f"topic create {topic}")
        wait_until(lambda: len(leaders(client, [orders, refunds])) == 2)
        assert run_member(orders) == run_member(orders) == ([(orders, 0)], 1)
        both = [(orders, 0), (refunds, 0)]
        assert run_member(orders, refunds) == run_member(refunds, orders) == run_member(f"^{assignor}-.*") == (both, 2)
        assert run_member(refunds) == ([(refunds, 0)], 3)
        assert "unowned" not in explain()

        add_partitions(client, {refunds: 2})
        wait_until(lambda: explain().get("unowned") == [f"{refunds}-1"])
        assert f"No member is assigned to {refunds}-1," in " ".join(explain()["explanation"])
        assert run_member(refunds) == ([(refunds, 0), (refunds, 1)], 4)
        assert "unowned" not in explain()
