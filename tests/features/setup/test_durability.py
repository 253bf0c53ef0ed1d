"""A generated cluster keeps its records and replicas, or its watcher says why not."""

import json
import shutil
import subprocess
import time

import pytest

from commands.setup.services import PROGRAM
from tests.features.setup.nodes import kill_services
from tests.features.upgrades.installation import AS_SHOP, FOLDER, VALUES, unpack_installation
from tests.support.remedies import read_commands
from tests.support.waiting import poll

pytestmark = pytest.mark.extended

WITHOUT_SETTINGS = next(FOLDER.glob("c749a93*"))
"""Its backup does not have the node's settings."""
EAGER_RETENTION = "log.retention.check.interval.ms=100\nlog.initial.task.delay.ms=0\n"
MONTH_MS = 30 * 86_400_000


def read_findings(node):
    return {each["kind"]: each for each in map(json.loads, node.run("doctor", "--json", code=None).stdout.splitlines())}


def read_watcher_message(node):
    """Returns the findings in the first message of a new watcher."""
    command = [
        *PROGRAM,
        "doctor",
        "--watch",
        "--hold=0s",
        "--json",
        "--command-config",
        node.folder / "admin.properties",
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as watcher:
        try:
            return {each["kind"]: each for each in json.loads(watcher.stdout.readline())["findings"]}
        finally:
            watcher.kill()


def read_default_retention(node):
    return node.rows("config", "get", "topic", "shop.orders", "retention.ms")[0]["value"]


def write_old_record(node, topic, *options):
    node.run(
        "produce", topic, *options, "--force", "-f", "%T %v\n", stdin=f"{int(time.time() * 1000) - MONTH_MS} old\n"
    )


def test_from_a_backup_without_settings_to_three_nodes(nodes, tmp_path):
    old, first, second, third = nodes
    unpack_installation(WITHOUT_SETTINGS, old)
    (tmp_path / "eager.properties").write_text(EAGER_RETENTION)
    said = first.init("--restore", "--key", old.key, "--yes", "--settings", "eager.properties")
    assert "on hold" in said and "same disk" in said
    write_old_record(first, "held")
    second.join(2, first)
    third.join(3, first)
    first.run("cluster", "grow")  # It restarts the first node.
    first.run("client", "shop")
    assert first.read_values("shop.orders") == VALUES
    check_hold(first, second, third)
    check_weak_topics(first, second)

    first.run("config", "set", "broker", 2, "log.retention.ms=1h", "-y")
    differs = poll(lambda: read_findings(first).get("retention-differs"), bool)
    assert differs["severity"] == "warning" and "3600000" in differs["text"]

    kill_services(third.folder)
    poll(lambda: read_findings(first), lambda found: "under-replicated" in found)
    assert "has 3 replicas" in first.run("topic", "create", "shop.later", "-r", 1, *AS_SHOP).stderr
    first.run("produce", "shop.later", "one", *AS_SHOP)


def check_hold(first, *others):
    assert [each.settings["log.retention.hours"] for each in (first, *others)] == ["-1"] * 3
    # The deletion of a later record shows that each node has applied retention.
    first.run("topic", "create", "own", "-p", 3, "-c", "retention.ms=7d")
    for partition in range(3):
        write_old_record(first, "own", "-p", partition)
    poll(lambda: first.read_values("own"), lambda values: not values)
    assert first.read_values("held") == ["old"]
    assert "retention-held" in read_watcher_message(others[0])
    first.run("config", "set", "cluster", "log.retention.ms=7d", "-y")
    poll(lambda: first.read_values("held"), lambda values: not values)
    poll(lambda: read_findings(first), lambda found: "retention-held" not in found)


def check_weak_topics(first, second):
    first.run("topic", "create", "shop.cache", "-r", 1, "-c", "flush.messages=1000", *AS_SHOP)
    first.run("topic", "create", "scratch", "-r", 1)
    found = poll(lambda: read_watcher_message(second), lambda found: "topic-replicas" in found)
    assert found["topic-replicas"]["text"].startswith("topic scratch has 1 replica")
    assert found["topic-durability"]["text"].startswith("topic shop.cache ")
    assert second.rows("topic", "list", "shop.cache")[0]["replicas"] == 3
    kinds = ("topic-replicas", "topic-durability", "backup-on-data-disk")
    plain = read_findings(second)
    assert [plain[each]["severity"] for each in kinds] == ["note"] * 3

    assert "No right" in first.refuse("topic", "accept", "shop.cache", *AS_SHOP)
    assert "scratch" in first.refuse("topic", "accept", "scratc")
    for kind in kinds[:2]:
        first.run(*read_commands(found[kind]["remedy"], "if that is intended")[0])
    poll(lambda: read_watcher_message(second), lambda found: found.keys().isdisjoint(kinds))
    first.run("topic", "accept", "--undo", "scratch")
    assert "topic-durability" not in poll(lambda: read_findings(second), lambda found: "topic-replicas" in found)


def test_adopted_data_is_held_until_the_option_chooses(nodes):
    old, new, *_ = nodes
    unpack_installation(WITHOUT_SETTINGS, old)
    assert "on hold" in new.init("--adopt", old.folder / "data")
    assert read_default_retention(new) == "-1"
    assert "on hold" in new.init()
    assert "on hold" not in new.init("--retention", "30d")
    assert read_default_retention(new) == str(MONTH_MS)


def test_plain_restore_warns_of_unknown_settings(nodes, tmp_path):
    old = nodes[0]
    unpack_installation(WITHOUT_SETTINGS, old)
    shutil.rmtree(old.folder)
    said = old.run("restore", f"file://{tmp_path}/backup", "--data", "restored", "--force").stderr
    assert "log.retention.ms=-1" in said and "shop.orders" in said
