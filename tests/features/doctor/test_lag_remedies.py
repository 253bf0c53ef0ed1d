"""The commands of docs/fix/lag.md and of its findings end the problem of a stopped group, for the watcher too."""

import shlex

import pytest
from confluent_kafka import Producer

from admin.diagnosis.collector import SnapshotCollector
from admin.diagnosis.findings.refusals import describe_refusals
from admin.diagnosis.remedy import advise, format_remedy
from admin.watch.checks import evaluate_snapshot
from client.addresses import parse_addresses
from client.advice import command
from client.settings import Settings
from protocol.acls import ResourceType
from protocol.extensions.refusals import Refusal, RefusalKey, RefusalKind
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.remedies import list_commands, read_commands
from tests.support.waiting import DEADLINE_S, poll

pytestmark = [pytest.mark.extended, pytest.mark.xdist_group("lag-remedies")]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running_node(tmp_path_factory.mktemp("remedies"), {"barnabas.lag.sample.interval.ms": "100"}) as running:
        yield running


def check(node, group):
    """Returns the group's problems by kind, and the keys of those that the watcher could not rule out."""
    collector = SnapshotCollector(parse_addresses(node.bootstrap), Settings(), [], lambda done: None)
    collector.run()
    result = evaluate_snapshot(collector.snapshot, ())
    return {each.kind: each for each in result.problems if each.group == group}, result.undecided


def await_finding(node, group, kind):
    return poll(lambda: check(node, group)[0], lambda found: kind in found, pause_s=0.2)[kind]


def stop_group(node, name):
    """The records are older than the first sample, so their wait is unknown."""
    commands = Commands(node.bootstrap)
    commands.text(f"topic create {name}")
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for _ in range(20):
        producer.produce(name, b"order")
    assert producer.flush(DEADLINE_S) == 0
    commands.text(f"config set group {name} barnabas.lag.stuck.ms=300")
    commands.text(f"group seek {name} -t {name} --to 5 -y")
    return await_finding(node, name, "group-stopped")


def follow(node, remedy, choice=""):
    for words in read_commands(remedy, choice):
        Commands(node.bootstrap).text(shlex.join(words))


REMEDIES = {
    "no-limit": lambda finding: finding.advice,
    "offsets": lambda finding: advise("run", *list_commands(finding.remedy, "If it will never read")),
    "higher-limit": lambda finding: advise(
        "run", f"barnabas config set group {finding.group} barnabas.lag.stuck.ms=2h"
    ),
    "retired": lambda finding: advise("run", f"barnabas group delete {finding.group} -y"),
}


@pytest.mark.parametrize("name", REMEDIES)
def test_the_command_ends_the_problem_without_a_loss(node, name):
    finding = stop_group(node, name)
    follow(node, finding.remedy, "start its application")
    follow(node, format_remedy(REMEDIES[name](finding)))
    poll(lambda: check(node, name), lambda result: not result[0] and finding.key not in result[1], pause_s=0.2)


def test_deleting_the_waiting_records_is_a_loss(node):
    stop_group(node, "trimmed")
    Commands(node.bootstrap).text("topic trim trimmed --before 20 -y")
    finding = await_finding(node, "trimmed", "records-expired")
    assert "up to 15 records" in finding.text
    follow(node, finding.remedy)
    assert '"-1"' in Commands(node.bootstrap).text("config get topic trimmed retention.ms")


def test_the_command_for_expired_offsets_gives_the_group_a_position(node):
    commands = Commands(node.bootstrap)
    commands.text("topic create first second")
    keys = [RefusalKey(RefusalKind.EXPIRED, "", each, "gone", ResourceType.GROUP) for each in ("first", "second")]
    [finding] = describe_refusals([Refusal(each, 5, 0, 0, True) for each in keys], command)
    follow(node, finding.remedy)
    assert sorted(each["topic"] for each in commands.rows("group describe gone")[0]["partitions"]) == [
        "first",
        "second",
    ]
