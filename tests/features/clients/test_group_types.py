"""Commands and metrics show share groups, streams groups, and groups that read no topics."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit, committed
from client.membership import JoinOptions, Membership
from client.offsets import list_offsets
from client.share_consumer import Acknowledgement
from client.topics import topic_names
from protocol.constants import LATEST
from protocol.ids import TopicPartition
from tests.support.kafka_commands import Commands
from tests.support.metrics_page import read_page, samples_of, scrape
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.queues import PATIENT, holding, new_queue
from tests.support.streams_member import StreamsMember
from tests.support.waiting import wait_until
from tests.support.wire import produce

JOBS = TopicPartition("jobs", 0)
STREAMS = "kafka-streams-groups --group"
RESET = "--reset-offsets --all-input-topics --to-earliest --execute"
WITH_TOPICS = "--delete-all-internal-topics"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BarnabasNode]:
    settings = {**PATIENT, "group.initial.rebalance.delay.ms": "0", "group.streams.assignment.interval.ms": "0"}
    settings["metrics.port"] = str(free_ports(1)[0])
    with running_node(tmp_path_factory.mktemp("groups"), settings) as running:
        yield running


@pytest.fixture
def run(node: BarnabasNode) -> Commands:
    return Commands(node.bootstrap)


@pytest.fixture
def client(node: BarnabasNode) -> Iterator[Client]:
    with Client(parse_addresses(node.bootstrap)) as connected:
        yield connected


@pytest.mark.extended
def test_a_queue_shows_which_member_holds_which_records(node: BarnabasNode, run: Commands, client: Client) -> None:
    run.text("topic create jobs")
    wait_until(lambda: list_offsets(client, {JOBS: LATEST}))
    assert [produce(node.bootstrap, "jobs", b"a job") for _ in range(5)] == [0] * 5, "a batch each"
    new_queue(client, "workers", "jobs")
    worker = holding(client, "workers", "jobs", 1)
    for _ in range(3):
        wait_until(lambda: worker.poll(0.2, 1))
    worker.acknowledge(JOBS, {1: Acknowledgement.ACCEPT, 2: Acknowledgement.RELEASE})

    (told,) = run.rows("explain group workers")
    member = f"barnabas at 127.0.0.1 ({worker.member_id[:8]})"
    runs = [(run["first"], run["deliveries"], run["member"]) for run in told["shares"][0]["runs"]]
    assert runs == [(0, 1, member), (2, 1, None), (3, 1, member)]
    assert re.search(r"Offset 0 of jobs-0 went to barnabas .* ago, in delivery 1;", "\n".join(told["explanation"]))
    assert "Offset 2 of jobs-0 came back, and waits for delivery 2." in told["explanation"]
    assert worker.member_id not in read_page(node.metrics_port, "/diagnosis"), "the page needs no login"

    (described,) = run.rows("group describe workers")
    assert (described["type"], described["lag"], described["partitions"][0]["members"]) == ("share", 4, 1)
    assert {each["group"]: each["lag"] for each in run.rows("top -n 1 -i 0.2")[0]["groups"]}["workers"] == 4
    assert "stop them first" in run.refusal("group seek workers --to start -y")

    def value(name: str, **labels: str) -> list[float]:
        page = samples_of(scrape(node.metrics_port))
        return [each.value for each in page if each.name.endswith(name) and labels.items() <= each.labels.items()]

    assert value("inflightmessagecount", group="workers") == [4]
    assert value("share_group_count", state="Stable") == value("group_count", protocol="share") == [1]
    (shards,) = value("share_coordinator_metrics_num_partitions", state="active")
    (writes,) = value("share_coordinator_metrics_write_total")
    assert shards > 0 and writes > 0
    worker.close()
    wait_until(lambda: value("share_coordinator_metrics_write_total") == [writes + 1], "its records are written back")
    assert value("share_group_lag", group="workers", topic="jobs") == [4], "also without members"


def test_a_queue_shows_why_its_dead_letter_topic_takes_no_records(run: Commands, client: Client) -> None:
    def explained() -> str:
        return str(run.rows("explain group mailers")[0]["explanation"][-1])

    def after(line: str, expected: str) -> None:
        run.text(line)
        wait_until(lambda: expected in explained(), expected)

    run.text("topic create mails")
    new_queue(client, "mailers", "mails")
    assert "dead letter" not in explained()
    key = "errors.deadletterqueue"
    after(f"config set group mailers {key}.topic.name=failed --force", "because 'failed' does not begin with 'dlq.'")
    after(f"config set group mailers {key}.topic.name=dlq.mails --force", "because 'dlq.mails' does not exist")
    after("topic create dlq.mails", f"because topic dlq.mails does not set {key}.group.enable=true")
    after(f"config set topic dlq.mails {key}.group.enable=true", "go to the dead letter topic dlq.mails.")
    named = f"config set group mailers {key}.topic.name=dlq.mails"
    assert not run.run(named).errors and "dead letters" not in run.run("doctor").out
    after("config set topic dlq.mails cleanup.policy=compact", "has cleanup.policy=compact")
    assert "warning: dead letters will be lost, because topic dlq.mails has" in run.run(named).errors
    assert "the share group mailers loses dead letters" in run.run("doctor").out


def test_a_committed_offset_past_the_end_is_explained(run: Commands, client: Client) -> None:
    run.text("topic create truncated")
    commit(client, "ahead", {TopicPartition("truncated", 0): 8})
    wait_until(
        lambda: "past the end of the log in truncated-0" in run.rows("explain group ahead")[0]["explanation"][-1]
    )


def stopped_application(run: Commands, client: Client, group: str) -> tuple[TopicPartition, TopicPartition]:
    """Returns the partition that the group reads, with 3 records, and another one. Its offsets are 3 and 0."""
    source, other = TopicPartition(f"{group}-in", 0), TopicPartition(f"{group}-other", 0)
    run.text(f"topic create {source.topic} {other.topic}")
    wait_until(lambda: list_offsets(client, {source: LATEST}))
    assert [produce(str(client.coordinator(group, is_new=True).address), source.topic, b"a") for _ in "abc"] == [0] * 3
    member = StreamsMember(client, group, "one", source.topic)
    member.take(1)
    busy = run.text(f"{STREAMS} {group} --reset-offsets --all-input-topics --to-earliest --execute {WITH_TOPICS}")
    assert "can only be reset if the group" in busy
    assert "could not be deleted" in run.text(f"{STREAMS} {group} --delete {WITH_TOPICS}")
    member.leave()
    commit(client, group, {source: 3, other: 0})
    assert f"{group}-store-changelog" in topic_names(client)
    return source, other


def test_kafka_streams_groups_changes_the_offsets_of_input_topics(run: Commands, client: Client) -> None:
    source, other = stopped_application(run, client, "sums")
    reset = f"{STREAMS} sums --reset-offsets"
    assert run.text(f"{reset} --all-input-topics --to-earliest --dry-run --export") == "sums-in,0,0\n\n"
    assert run.text(f"{reset} --input-topic sums-in --shift-by -1 --execute").split()[4:] == [
        "sums",
        "sums-in",
        "0",
        "2",
    ]
    foreign = run.text(f"{reset} --input-topic sums-store-changelog --to-earliest --execute {WITH_TOPICS}")
    assert "not part of the group" in foreign
    assert "[execute] or [dry-run]" in run.refusal(f"{reset} --all-input-topics --to-earliest")
    assert "takes [execute]" in run.refusal(f"{reset} --all-input-topics --to-earliest --dry-run {WITH_TOPICS}")
    as_consumers = "kafka-consumer-groups --group sums --reset-offsets --all-topics --to-earliest --execute"
    assert "is a streams group" in run.refusal(as_consumers)
    assert {each: at.offset for each, at in committed(client, "sums").items()} == {source: 2, other: 0}
    assert ["sums", "sums-in", "0", "1"] in [
        line.split() for line in run.text(f"{STREAMS} sums --describe").splitlines()
    ]
    assert "Request succeeded" in run.text(f"{STREAMS} sums --delete-offsets --all-input-topics")
    assert list(committed(client, "sums")) == [other]
    assert "sums-store-changelog" in topic_names(client)


@pytest.mark.parametrize(
    ("group", "rest"),
    [
        ("all", f"{RESET} {WITH_TOPICS}"),
        ("named", f"{RESET} --delete-internal-topic named-in --delete-internal-topic named-store-changelog"),
        ("gone", f"--delete {WITH_TOPICS}"),
    ],
)
def test_kafka_streams_groups_deletes_only_internal_topics(
    run: Commands, client: Client, group: str, rest: str
) -> None:
    source, other = stopped_application(run, client, group)
    run.text(f"{STREAMS} {group} {rest}")
    wait_until(lambda: f"{group}-store-changelog" not in topic_names(client))
    assert {source.topic, other.topic} <= set(topic_names(client))


def test_a_changelog_topic_that_cannot_be_created_is_explained_with_its_cause(run: Commands, client: Client) -> None:
    def explain() -> str:
        member.beat()
        return "\n".join(run.rows("explain group greedy")[0]["explanation"])

    run.text("topic create visits")
    member = StreamsMember(client, "greedy", "first", "visits", replicas=3)
    wait_until(lambda: re.search(r"Creation failed: greedy-store-changelog \(.*replica", explain()))
    member.leave()


def test_a_streams_group_shows_why_it_is_not_ready_and_which_tasks_wait(run: Commands, client: Client) -> None:
    def explained() -> str:
        return "\n".join(run.rows("explain group totals")[0]["explanation"])

    run.text("topic create orders -p 2")
    first = StreamsMember(client, "totals", "first", "orders", "refunds")
    first.beat()
    assert "No task is running, because it reads refunds, which does not exist" in explained()
    run.text("topic create refunds -p 1")
    first.beat()
    assert re.search("No task is running, because its coordinator reports: .*partitions", explained())
    run.text("topic alter refunds -p 2")
    first.take(2)
    StreamsMember(client, "totals", "second", "orders", "refunds").beat()
    assert re.search(r"Task 0_\d is moving to barnabas .*, which is waiting for barnabas .* to revoke it", explained())
    (described,) = run.rows("group describe totals")
    assert {each["member"]: each["active_tasks"] for each in described["members"]} == {
        "first": ["0_0", "0_1"],
        "second": [],
    }
    assert [each["member"] for each in described["partitions"]] == ["first"] * 4


def test_a_group_that_reads_no_topics_is_found_by_its_name_alone(run: Commands, client: Client) -> None:
    member = Membership(JoinOptions("schema-registry", None, "sr", "v0", b"{}", 600_000, 600_000), client, client)
    member.sync(client.retry(member.join))
    (described,) = run.rows("group describe schema-registry")
    assert (described["protocol"], described["state"], len(described["members"])) == ("sr", "Stable", 1)
    assert "schema-registry" not in run.text("group list")
    assert "schema-registry" in run.text("group list --all")
    assert "share work by the protocol sr" in run.text("explain group schema-registry")
