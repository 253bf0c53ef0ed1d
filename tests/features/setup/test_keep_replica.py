"""One replica of a generated cluster has other records, and the operator pastes the commands that `doctor` prints."""

import json
import os
import re
import shlex
import subprocess
import threading
from contextlib import contextmanager

import pytest

from commands.setup.services import PROGRAM
from tests.support.other_records import replace_in_batches
from tests.support.waiting import wait_until

VALUES = ["<first>", "<right>", "<third>"]


def read_log(node, folder):
    return b"".join(each.read_bytes() for each in sorted(node.folder.glob(f"data/{folder}/*.log")))


def find_remedies(node):
    """Returns the finding's text, and its commands without the program's name."""
    lines = map(json.loads, node.run("doctor", "--json", code=None).stdout.splitlines())
    found = [each for line in lines for each in line.get("findings", [line]) if each["kind"] == "replicas-differ"]
    commands = [shlex.split(each) for row in found for each in re.findall("  barnabas (.*)", row["remedy"])]
    return "".join(each["text"] for each in found), commands


@contextmanager
def writing(node, topic):
    """Yields the values that one producer writes meanwhile. All must be acknowledged."""
    environment = {**os.environ, "BARNABAS_DIR": str(node.folder)}
    written, is_done = [], threading.Event()
    with subprocess.Popen([*PROGRAM, "produce", topic], stdin=subprocess.PIPE, text=True, env=environment) as producer:

        def write():
            while not is_done.wait(0.05):
                written.append(f"<later-{len(written)}>")
                print(written[-1], file=producer.stdin, flush=True)

        thread = threading.Thread(target=write)
        thread.start()
        try:
            wait_until(lambda: b"<later-0>" in read_log(node, f"{topic}-0"))
            yield written
        finally:
            is_done.set()
            thread.join()
    assert producer.returncode == 0


@pytest.mark.long
def test_either_side_can_be_kept_while_a_producer_writes(nodes, tmp_path):
    first, second, third = members = nodes[:3]
    (tmp_path / "backup").mkdir()
    first.init("--backup", (tmp_path / "backup").as_uri())
    second.join(2, first)
    third.join(3, first)
    first.run("cluster", "grow")
    for topic in ("orders", "payments"):
        first.run("topic", "create", topic, "-p", 1)
        first.run("produce", topic, *VALUES)
    first.run("consume", "orders", "-g", "billing", "-n", 3)
    offsets = next(
        each.parent.name for each in first.folder.glob("data/__consumer_offsets-*/*.log") if each.stat().st_size
    )

    def describe_topics():
        return first.rows("topic", "describe", "orders", "payments", "__consumer_offsets")

    third.run("service", "stop")
    for folder, old, new in (
        ("orders-0", b"<right>", b"<other>"),
        ("payments-0", b"<right>", b"<other>"),
        (offsets, b"billing", b"invoice"),
    ):
        [segment] = third.folder.glob(f"data/{folder}/*.log")
        segment.write_bytes(replace_in_batches(segment.read_bytes(), old, new))
    third.run("service", "start")
    wait_until(lambda: all(len(each["isr"]) == 3 for topic in describe_topics() for each in topic["partitions"]))
    first.run("cluster", "scrub", code=1)
    health = first.run("cluster", "health", "--table", code=1).stdout
    assert "replicas with different records" in health and "hole" not in health

    # An internal topic: the coordinator serves the kept records.
    text, (show, _, keep_third) = find_remedies(first)
    assert text.startswith(f"partition {offsets} has different records") and "orders-0" in text
    shown = first.run(*show, "--table", code=1).stdout
    assert "billing" in shown and "invoice" in shown
    first.run(*keep_third, "--yes")
    wait_until(lambda: "invoice" in first.run("group", "list", code=None).stdout)

    # The majority.
    text, (show, keep_first, _) = find_remedies(first)
    assert text.startswith("partition orders-0 has different records at offset 1: ")
    assert "one on brokers 1 and 2, another on broker 3" in text
    rows = [json.loads(each) for each in first.run(*show, code=1).stdout.splitlines()]
    assert [(each["brokers"], each["value"]) for each in rows] == [([1, 2], "<right>"), ([3], "<other>")]
    planned = first.run(*keep_first, "--dry-run")
    assert json.loads(planned.stdout)["broker"] == 3 and "backup" in planned.stderr
    assert "--yes" in first.run(*keep_first, code=1).stderr
    assert not read_log(third, "orders-0.*-stray")
    with writing(first, "orders") as written:
        [copied] = first.rows(*keep_first, "--yes")
    assert first.read_values("orders") == VALUES + written
    assert copied["stray_path"].startswith(f"{third.folder}/data/orders-0.")
    assert b"<other>" in read_log(third, "orders-0.*-stray")
    assert "No difference is known" in first.run(*keep_first, "--yes").stderr

    # A lone follower, after two refusals and an interruption.
    _, (_, _, keep_third) = find_remedies(first)
    first.run("client", "shop")
    as_shop = ("--command-config", tmp_path / "shop" / "java.properties")
    assert "No right to" in first.run("cluster", "keep-replica", 3, "--yes", *as_shop, code=1).stderr
    second.run("service", "stop")
    assert "start broker 2" in first.run(*keep_third, "--yes", code=1).stderr
    second.run("service", "start")
    wait_until(lambda: first.run(*keep_third, "--dry-run", code=None).returncode == 0)
    with writing(first, "payments") as written:
        environment = {**os.environ, "BARNABAS_DIR": str(first.folder)}
        with subprocess.Popen([*PROGRAM, *keep_third, "--yes"], env=environment) as interrupted:
            wait_until(lambda: read_log(first, "payments-0.*-stray"))
            interrupted.kill()
        first.run(*keep_third, "--yes")
    assert first.read_values("payments") == ["<first>", "<other>", "<third>", *written]
    for node in (first, second):
        assert len(list(node.folder.glob("data/payments-0.*-stray"))) == 1
        assert b"<right>" in read_log(node, "payments-0.*-stray")

    for folder in ("orders-0", "payments-0", offsets):
        wait_until(lambda folder=folder: len({read_log(node, folder) for node in members}) == 1)
    first.run("cluster", "scrub")
    assert find_remedies(first) == ("", [])

    wait_until(lambda: first.run("backup", "status", code=None).returncode == 0)
    first.run("restore", (tmp_path / "backup").as_uri(), "--read-only", "--brokers", 1, "--data", tmp_path / "copy")
    for folder, kept in (("orders-0", b"<right>"), ("payments-0", b"<other>")):
        assert any(kept in each.read_bytes() for each in tmp_path.glob(f"copy/{folder}/*.log"))
