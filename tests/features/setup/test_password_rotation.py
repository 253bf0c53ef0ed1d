"""A password is changed as the manual says, on three generated nodes, while one instance is forgotten."""

import json
import shlex
from contextlib import closing

import pytest
from confluent_kafka import Consumer

from tests.support.manual import blocks
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.long


def test_a_forgotten_instance_is_named_before_and_after_the_deletion(nodes, tmp_path):
    def start_instance(user, client_id):
        settings = json.loads((tmp_path / user / "confluent-kafka-consumer.json").read_text())
        own = {"client.id": client_id, "group.id": f"shop.{user}.{client_id}", "auto.offset.reset": "earliest"}
        consumer = Consumer(settings | own | {"log_level": 0})
        consumer.subscribe(["shop.orders"])
        assert consumer.poll(DEADLINE_S).value() == b"one"
        return closing(consumer)

    recipe = blocks("develop/clients", "Changing a password without downtime", "sh")
    create, check, delete = (shlex.split(each)[1:] for each in recipe)
    first, second, third, _ = nodes
    alerts = tmp_path / "alerts"
    first.init("--notify", f"cat >> {alerts}")
    second.join(2, first)
    third.join(3, first)
    first.run("cluster", "grow")
    first.run("client", "shop")
    first.run("produce", "shop.orders", "one")
    assert first.rows("cluster", "connections") == []  # Nodes, registries and watchers are no applications.

    with start_instance("shop", "forgotten"):
        with start_instance("shop", "updated"):
            first.run(*create)
        with start_instance("shop-2", "updated"):
            [row] = first.rows(*check)
            assert (row["client_id"], row["address"]) == ("forgotten", "127.0.0.1") and "python" in row["library"]
            assert {each["user"] for each in second.rows("user", "list") if each["connections"]} == {"shop", "shop-2"}
            assert "new password: forgotten" in first.run("client", "shop", "--new-password", "--dry-run").stderr
            assert "new password: updated" in first.run("replace-key", "--dry-run", "-o", "new").stdout

            warning = first.run(*delete).stderr
            assert "shop will be locked out: forgotten" in warning and "updated" not in warning
            with (first.folder / "watch.env").open("a") as file:
                file.write("OPTIONS=--interval 2s --hold 1s\n")
            for node in (first, second, third):
                node.run("service", "stop")
                node.run("service", "start")
            told = "deleted user shop has failed to log in"
            wait_until(lambda: told in alerts.read_text(), "the watcher reports it")
            assert told in first.run("doctor", "--table", code=1).stdout
