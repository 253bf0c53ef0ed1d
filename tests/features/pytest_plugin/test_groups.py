"""Share groups and streams groups in the fixture, and the commands that change and read them."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from barnabas.testing import Broker, BrokerError, Cluster
from client.addresses import parse_addresses
from client.client import Client
from client.share_consumer import Acknowledgement
from protocol.ids import TopicPartition
from tests.support.kafka_commands import Commands
from tests.support.queues import PATIENT, holding, new_queue
from tests.support.streams_member import StreamsMember
from tests.support.waiting import wait_until

JOBS = TopicPartition("jobs", 0)


@pytest.fixture(scope="module")
def running() -> Iterator[Broker]:
    with Broker(PATIENT) as broker:
        yield broker


@pytest.fixture
def broker(running: Broker) -> Broker:
    running.reset()
    for value in "abcde":
        running.produce("jobs", value)
    return running


@pytest.fixture
def run(broker: Broker) -> Commands:
    return Commands(broker.bootstrap_servers)


@pytest.fixture
def client(broker: Broker) -> Iterator[Client]:
    with Client(parse_addresses(broker.bootstrap_servers)) as connected:
        yield connected


@pytest.mark.extended
def test_a_queue_is_read_record_by_record_from_the_command_line(broker: Broker, run: Commands) -> None:
    broker.configure_group("workers", {"share.delivery.count.limit": "2"})
    take = "consume jobs -q workers -f %v"
    assert run.text(f"{take} -n 1") == "a"
    assert run.text(f"{take} -n 1 --ack reject") == "b"
    assert run.text(f"{take} -n 1 --ack release") == "c"
    assert broker.lag("workers") == {JOBS: 3}, "a record that was not printed has used up no delivery"
    again = "kafka-console-share-consumer --topic jobs --group workers --max-messages 1 --property print.delivery=true"
    assert run.text(again) == "Delivery:2\tc\n"
    assert run.text(f"{take} -n 2") == "de"
    broker.wait_until_consumed("jobs", "workers", timeout=0)
    assert run.text(f"{take} -e") == ""


@pytest.mark.extended
def test_a_record_that_cannot_be_printed_is_rejected_only_on_request(broker: Broker, run: Commands) -> None:
    broker.configure_group("workers", {"share.auto.offset.reset": "earliest"})
    run.text("produce numbers AAAA bad AAAB")
    take = "kafka-console-share-consumer --topic numbers --group workers --value-deserializer IntegerDeserializer"
    failed = run.run(f"{take} --max-messages 3")
    assert (failed.code, failed.out) == (1, "1094795585\n")
    assert run.text(f"{take} --max-messages 2 --reject-message-on-error") == "1094795586\n"
    broker.wait_until_consumed("numbers", "workers", timeout=0)


def test_lag_leaves_out_records_that_are_done_behind_a_locked_one(broker: Broker, client: Client) -> None:
    new_queue(client, "workers", "jobs")
    worker = holding(client, "workers", "jobs", 1)
    for _ in range(3):
        wait_until(lambda: worker.poll(0.2, 1))
    worker.acknowledge(JOBS, {1: Acknowledgement.ACCEPT, 2: Acknowledgement.RELEASE})
    assert (broker.committed("workers"), broker.lag("workers")) == ({JOBS: 0}, {JOBS: 4})
    assert "group workers: lag jobs-0 4" in broker.summary()


def test_start_offsets_are_set_exported_imported_and_deleted(broker: Broker, run: Commands, tmp_path: Path) -> None:
    run.text("group seek workers --share -t jobs --to 1 -y")
    run.text("group seek workers --by 2 -y")
    assert broker.committed("workers") == {JOBS: 3}
    file = tmp_path / "offsets.json"
    file.write_text(run.text("group export"))
    run.text(f"group import {file} --as mailers -y")
    run.text("group seek readers -t jobs --to 1 -y")
    listed = {each["group"]: each["type"] for each in run.rows("group list")}
    assert listed == {"mailers": "share", "readers": "classic", "workers": "share"}
    assert broker.committed("mailers") == {JOBS: 3}
    assert "cannot become a share group" in run.refusal("group seek readers --share --to 0 -y")
    assert "needs a share group" in run.refusal("consume jobs -q readers")
    assert "with --queue" in run.refusal("consume jobs -g workers -e")
    assert "not a share group" in run.text("kafka-share-groups --delete --group readers --group mailers")
    run.text("group delete-offsets workers -t jobs -y")
    assert broker.committed("workers") == {}
    run.text("group delete workers -y")
    assert [each["group"] for each in run.rows("group list")] == ["readers"]


@pytest.mark.extended
def test_an_existing_queue_does_not_skip_the_jobs_of_a_new_topic(broker: Broker, run: Commands) -> None:
    run.text("consume jobs -q workers -n 1")
    for job in ("first", "created again"):
        broker.create_topic("mail")
        broker.produce("mail", job)
        assert run.text("consume mail -q workers -e -n 1 -f %v") == job
        run.text("topic delete mail -y")


def test_a_reset_leaves_nothing_of_queues_and_streams(broker: Broker, run: Commands, client: Client) -> None:
    broker.configure_group("workers", {"share.auto.offset.reset": "earliest"})
    holding(client, "workers", "jobs", 5).acknowledge(JOBS, {0: Acknowledgement.ACCEPT})
    StreamsMember(client, "totals", "first", "jobs").take(1)
    assert broker.committed("workers") == {JOBS: 1}
    broker.reset()
    assert (broker.summary(), broker.committed("workers")) == ("", {})
    broker.produce("jobs", "new")
    assert run.text("consume jobs -q workers -n 1 -f %o%v") == "0new"
    with pytest.raises(BrokerError, match=r"share\.auto\.offset\.reset"):
        broker.configure_group("workers", {"share.auto.offset.reset": "first"})


def test_a_lost_acknowledgement_brings_the_record_again(broker: Broker, run: Commands) -> None:
    broker.fail("ShareGroupHeartbeat", "NOT_COORDINATOR")
    broker.fail("ShareFetch", "SHARE_SESSION_NOT_FOUND")
    broker.disconnect("ShareAcknowledge")
    done = run.run("consume jobs -q workers -n 1 -f %v")
    assert done.out == "a" and "may be delivered again" in done.errors
    assert sorted(run.text("consume jobs -q workers -n 5 -f %v")) == list("abcde")


@pytest.mark.long
def test_a_queue_over_three_nodes_survives_the_loss_of_one() -> None:
    with Cluster(3) as cluster:
        run = Commands(cluster.bootstrap_servers)
        cluster.create_topic("jobs", 3)
        for number in range(9):
            cluster.produce("jobs", str(number), partition=number % 3)
        taken = run.text("consume jobs -q workers -n 4 -f %v")
        assert sum(cluster.lag("workers").values()) == run.rows("group describe workers")[0]["lag"] == 5
        cluster.kill(cluster.leader("jobs"))
        assert sorted(taken + run.text("consume jobs -q workers -n 5 -f %v")) == list("012345678")
        cluster.wait_until_consumed("jobs", "workers")
