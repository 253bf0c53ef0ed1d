"""The recipes of the manual's pages on commands, topics, groups, records and troubleshooting."""

import json
import re
from urllib.request import urlopen

import pytest

from tests.support.kafka_commands import Commands
from tests.support.launcher import ROOT
from tests.support.manual import PAGES, blocks, section
from tests.support.secured_cluster import AUTHORIZER


def test_settings_take_units(node, unique, tmp_path):
    run = Commands(node.bootstrap)
    topic = unique("topic")
    run.text(f"topic create {topic} -c retention.ms=7d -c segment.bytes=64MiB")
    run.text(f"config set topic {topic} retention.bytes=1.5GB")
    file = tmp_path / "cluster.yaml"
    file.write_text(json.dumps({"topics": {topic: {"config": {"retention.ms": "1w", "segment.ms": "90m"}}}}))
    assert len(run.rows(f"apply {file} -y")) == 1
    assert {row["key"]: row["value"] for row in run.rows(f"config get topic {topic}") if row["source"] == "topic"} == {
        "retention.ms": "604800000",
        "segment.bytes": "67108864",
        "retention.bytes": "1500000000",
        "segment.ms": "5400000",
    }
    for value in ("6M", "1GB", "-1d"):
        assert "a duration such as" in run.refusal(f"config set topic {topic} retention.ms={value}")


def test_seek_warns_of_a_new_group_and_replay_knows_its_type(node, unique):
    run = Commands(node.bootstrap)
    name = unique("readers")
    run.text(f"topic create {name}")
    seek = f"group seek -t {name} --to start"
    assert f"there is no group {name}, so this creates it" in run.run(f"{seek} {name} -y").errors
    assert "warning" not in run.run(f"{seek} {name} -y").errors
    assert f"did you mean {name}" in run.run(f"{seek} {name}x --dry-run").errors
    assert "it is a classic group" in run.refusal(f"group replay {name}")


@pytest.mark.extended
def test_escaped_json_is_found_and_exported_unchanged(shell):
    stored = json.dumps(["Kraków"])
    shell.run(f"barnabas produce orders '{stored}' -H 'city={stored}'")
    assert shell.run("barnabas consume orders -e --table | grep -c Kraków").stdout == "2\n"
    assert stored in shell.run("barnabas consume orders -e --table --raw").stdout
    download = shell.adapt("http://localhost:8080/topics/orders/download?q=krak%C3%B3w")
    with urlopen(download) as lines, urlopen(f"{download}&as=csv") as table:
        assert json.load(lines)["value"] == stored
        assert table.read().count(rb"Krak\u00f3w") == 2


@pytest.mark.extended
def test_each_dead_letter_is_replayed_once(shell):
    shell.run("barnabas topic create orders orders-dlt -p 3")
    origin = "-H __streams.errors.topic=orders -H __streams.errors.partition=1 -H __streams.errors.exception"
    for value, exception in (("second", "Other"), ("first", "java.net.SocketTimeoutException")):
        shell.run(f"barnabas produce orders-dlt -p 2 -k alice {value} -H trace=7 {origin}={exception}")
    recipe = blocks("develop/dead-letters", "Replay them", "sh")[0]
    for _ in range(2):
        shell.run(recipe.replace("topic replay", "topic replay -y"))
    replayed = shell.run(r"barnabas consume orders -e -f '%p %k %v %h\n'").stdout
    assert replayed == "1 alice first trace=7\n1 alice second trace=7\n"
    assert "__streams.errors.exception=Other" in shell.run(blocks("develop/dead-letters", "Read them", "sh")[0]).stdout


@pytest.mark.extended
@pytest.mark.parametrize(
    "node_settings", [{"authorizer.class.name": AUTHORIZER, "super.users": "User:ANONYMOUS"}], ids=["authorizer"]
)
def test_the_commands_for_troubleshooting(shell):
    shell.run("barnabas produce orders one; barnabas consume orders -g readers -e")
    page = (ROOT / "docs/fix/troubleshooting.md").read_text()
    lines = "".join(re.findall(r"^```sh\n(.*?)^```", page, re.M | re.S)).splitlines()
    # Of the table's commands, `top` needs a terminal, and those with a word in capitals need an argument.
    lines += re.findall(r"`(barnabas (?!top`)[^`A-Z]+)`", section("fix/troubleshooting", "The tools"))
    assert len(set(lines)) > 20
    for line in dict.fromkeys(lines):
        shell.run(line.replace("group seek", "group seek -y"))


def run_page(shell, page):
    """Runs each line of the page's examples, and confirms the questions."""
    for line in "".join(re.findall(r"^```sh\n(.*?)^```", PAGES[page].read_text(), re.M | re.S)).splitlines():
        shell.run(re.sub(r"(topic (alter|trim|delete)|group (seek|delete)) ", r"\1 -y ", line))


@pytest.mark.extended
def test_the_commands_for_topics(shell):
    run_page(shell, "develop/topics")
    assert "orders" not in shell.run("barnabas topic list").stdout


@pytest.mark.extended
def test_the_commands_for_groups(shell):
    shell.run("barnabas produce orders one two; barnabas consume orders -g readers -e")
    run_page(shell, "develop/groups")
    assert "readers" not in shell.run("barnabas group list").stdout


@pytest.mark.extended
def test_a_message_is_sent_read_and_copied(shell):
    shell.run(
        """barnabas topic create orders -p 3; echo 'alice:{"age": 30}' > users.txt; barnabas produce orders two"""
    )
    for title in "Send a message", "Read the messages in a topic", "Copy a topic":
        shell.run(blocks("develop/records", title, "sh")[0])
    assert "alice a first order source=shell\n" in shell.run(r"barnabas consume copy -e -f '%k %v %h\n'").stdout


@pytest.mark.extended
def test_replayed_records_get_a_new_time(shell):
    shell.run("barnabas topic create orders-dlt -c retention.ms=-1; barnabas topic create orders")
    produce = """echo '{"value": "old", "timestamp": 1000}' | barnabas produce -f json"""
    assert shell.run(f"{produce} orders-dlt").stderr == ""
    shell.run(blocks("develop/dead-letters", "Letters that stay pending", "sh")[0].strip() + " -y")
    assert int(shell.run("barnabas consume orders -e -f %T").stdout) > 1000
