"""`doctor` notes a partition that a stable group has left without an owner, and its exit code stays 0."""

import json
from contextlib import closing

from confluent_kafka import Consumer

from admin.diagnosis import unowned_partitions
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import wait_until


def test_the_note_comes_and_goes_with_a_partition_without_an_owner(tmp_path, monkeypatch):
    settings = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
    with running_node(tmp_path, settings | {"barnabas.lag.sample.interval.ms": "200"}) as node:
        run = Commands(node.bootstrap)

        def run_static_member(partitions):
            """It stays a member after it has closed, and so discovers no new partitions."""
            own = {"group.id": "shop", "group.instance.id": "a", "session.timeout.ms": 300_000}
            with closing(Consumer({"bootstrap.servers": node.bootstrap, **own})) as consumer:
                consumer.subscribe(["orders"])
                wait_until(lambda: consumer.poll(0.05) is None and len(consumer.assignment()) == partitions)

        def find_notes():
            done = run.run("doctor --json")
            assert done.code == 0
            rows = map(json.loads, done.out.splitlines())
            return [each for each in rows if each["kind"] == "partition-without-owner"]

        run.text("topic create orders")
        run_static_member(1)
        run.text("topic alter orders -p 2 -y")
        assert find_notes() == []
        monkeypatch.setattr(unowned_partitions, "UNOWNED_S", 0)
        (note,) = wait_until(find_notes)
        assert note["severity"] == "note" and "no member has been assigned to orders-1 " in json.dumps(note)
        run_static_member(2)
        assert find_notes() == []
