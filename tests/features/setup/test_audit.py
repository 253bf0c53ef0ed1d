"""The history of changes on three nodes from `init`."""

import json

import pytest

from tests.features.setup.nodes import kill_services
from tests.support.waiting import poll


def read_changes(node):
    done = node.run("cluster", "audit", "--topic", "shop.orders", "--json", code=None)
    rows = map(json.loads, done.stdout.splitlines())
    return [(row["principal"], row["claimed_name"], row["action"]) for row in rows if "topic" in row["fields"]], done


@pytest.mark.long
def test_changes_are_in_order_with_their_authors_after_the_active_controller_is_killed(nodes, monkeypatch):
    first, *others = three = nodes[:3]
    first.init()
    for number, node in enumerate(others, 2):
        node.join(number, first)
    first.run("cluster", "grow")
    first.run("client", "shop")
    as_shop = ("--command-config", "shop/java.properties")

    def run_as(name, node, *words):
        with monkeypatch.context() as patch:
            patch.setenv("SUDO_USER", name)
            node.run(*words)

    active = three[first.rows("cluster", "info")[0]["controller"] - 1]
    one, other = (each for each in three if each is not active)
    run_as("ann", one, "topic", "create", "shop.orders", "-p", "1")
    one.run("produce", "shop.orders", "a", *as_shop)
    one.run("group", "seek", "shop.billing", "-t", "shop.orders", "--to", "end", "-y", *as_shop)
    run_as("bob", other, "config", "set", "topic", "shop.orders", "segment.ms=600000")
    kill_services(active.folder)
    run_as("cem", other, "config", "set", "topic", "shop.orders", "segment.ms=700000")
    run_as("ann", one, "topic", "trim", "shop.orders", "--before", "end", "-y")
    run_as("dee", one, "topic", "delete", "shop.orders", "-y")
    _, done = read_changes(one)
    assert done.returncode == 1 and f"Broker {three.index(active) + 1} is down" in done.stderr

    active.run("service", "start")
    changes, done = poll(lambda: read_changes(one), lambda found: not found[1].returncode)
    admin = "User:CN=barnabas-admin"
    assert [each for each in changes if each[2] != "elect-leaders"] == [
        (admin, "ann", "create-topic"),
        ("User:shop", None, "set-offsets"),
        (admin, "bob", "alter-settings"),
        (admin, "cem", "alter-settings"),
        (admin, "ann", "delete-records"),
        (admin, "dee", "delete-topic"),
    ]
    assert '"old:segment.ms": "600000"' in done.stdout and "started after a crash" in done.stderr
    assert len(one.rows("cluster", "audit", "--user", "barnabas-admin", "--since", "1h")) >= 5
    assert not one.run("cluster", "audit", *as_shop, code=1).stdout
