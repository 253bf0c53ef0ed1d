"""The broker of `barnabas.testing`: its features, and its cleanup."""

from __future__ import annotations

import asyncio
import enum
import math
import multiprocessing
import os
import pickle
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import psutil
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AclBinding

from barnabas.testing import Broker, BrokerError, Record
from barnabas.testing.messages import Cut
from protocol.errors import ErrorCode
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from tests.features.pytest_plugin.offsets import commit
from tests.support import wire
from tests.support.librdkafka import admin
from tests.support.waiting import DEADLINE_S, wait_until

ROOT = Path(__file__).resolve().parents[3]
GROUP_RESOURCE = 32


@pytest.fixture(scope="module")
def running() -> Iterator[Broker]:
    with Broker() as broker:
        yield broker


@pytest.fixture
def broker(running: Broker) -> Broker:
    running.reset()
    return running


def test_records_come_back_as_they_were_written(broker: Broker) -> None:
    broker.create_topic("orders", 3)
    written = [
        broker.produce("orders", "one", key="a", headers={"trace": "7"}, timestamp=1000),
        broker.produce("orders", b"\xff", key="a"),
        broker.produce("orders", None, key=b"b", partition=2),
    ]
    assert written[0].partition == written[1].partition
    assert [each.value for each in written] == [b"one", b"\xff", None]
    assert sorted(broker.records("orders"), key=written.index) == written
    assert broker.wait_for_records("orders", 3) == broker.records("orders")
    with pytest.raises(TimeoutError, match=r"orders has 3 of 4 record\(s\)"):
        broker.wait_for_records("orders", 4, timeout=0)
    with pytest.raises(ValueError, match="partitions 0 to 2"):
        broker.produce("orders", "x", partition=3)
    assert broker.records("others") == []


def test_reports_the_lag_of_a_group(broker: Broker) -> None:
    for value in "abc":
        broker.produce("orders", value)
    assert broker.committed("billing") == {}
    assert broker.lag("billing", "orders") == {("orders", 0): 3}
    consumer = Consumer({"bootstrap.servers": broker.bootstrap_servers, "group.id": "billing"})
    consumer.commit(offsets=[TopicPartition("orders", 0, 2)], asynchronous=False)
    assert broker.committed("billing") == {("orders", 0): 2}
    assert broker.lag("billing") == {("orders", 0): 1}
    assert broker.summary() == "topic orders: 3 record(s)\ngroup billing: lag orders-0 1"
    with pytest.raises(TimeoutError, match=r"billing has 1 record\(s\) of orders left"):
        broker.wait_until_consumed("orders", "billing", timeout=0)
    consumer.commit(offsets=[TopicPartition("orders", 0, 3)], asynchronous=False)
    broker.wait_until_consumed("orders", "billing")
    consumer.close()


@pytest.mark.extended
@pytest.mark.parametrize("protocol", [pytest.param("classic", marks=pytest.mark.long), "consumer"])
def test_members_share_a_topic_and_go_on_after_a_reset(broker: Broker, protocol: str) -> None:
    settings = {"bootstrap.servers": broker.bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}
    members = [Consumer({**settings, "group.protocol": protocol}) for _ in range(2)]
    read = set()

    def are_done() -> bool:
        messages = [member.poll(0.05) for member in members]
        records = (each for each in messages if each is not None and each.error() is None)
        read.update((each.partition(), each.offset()) for each in records if each.value() == value.encode())
        return len(read) >= 2 and all(len(member.assignment()) == 1 for member in members)

    for value in ("before", "after"):
        broker.reset()
        broker.create_topic("orders", 2)
        for partition in range(2):
            broker.produce("orders", value, partition=partition)
        for member in members:
            member.subscribe(["orders"])
        wait_until(are_done, "a partition for each")
        # librdkafka can hand out a record from before the reset, or a later one twice (docs/develop/testing.md).
        assert read == {(0, 0), (1, 0)}
        assert [each.value for each in broker.records("orders")] == [value.encode()] * 2
        read.clear()
        broker.wait_until_consumed("orders", "g")
    for member in members:
        member.close()


def test_a_reset_leaves_nothing(broker: Broker) -> None:
    at = broker.bootstrap_servers
    producer = Producer({"bootstrap.servers": at, "transactional.id": "settling"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("orders", b"unfinished")
    producer.flush()
    assert (broker.records("orders"), len(broker.records("orders", uncommitted=True))) == ([], 1)
    Consumer({"bootstrap.servers": at, "group.id": "g"}).commit(
        offsets=[TopicPartition("orders", 0, 1)], asynchronous=False
    )
    changed = IncrementalAlterConfigsRequest.AlterConfigsResource(
        resource_type=GROUP_RESOURCE,
        resource_name="g",
        configs=[IncrementalAlterConfigsRequest.AlterableConfig(name="consumer.session.timeout.ms", value="50000")],
    )
    altered = wire.ask(at, IncrementalAlterConfigsRequest(resources=[changed]), 1, IncrementalAlterConfigsResponse)
    assert altered.responses[0].error_code == ErrorCode.NONE
    broker.fail("ListGroups", 41, times=None)

    broker.reset()
    assert wire.ask(at, ListGroupsRequest(), 4, ListGroupsResponse) == ListGroupsResponse()
    assert wire.ask(at, ListTransactionsRequest(), 0, ListTransactionsResponse).transaction_states == []
    described = DescribeConfigsRequest.DescribeConfigsResource(
        resource_type=GROUP_RESOURCE, resource_name="g", configuration_keys=["consumer.session.timeout.ms"]
    )
    [result] = wire.ask(at, DescribeConfigsRequest(resources=[described]), 4, DescribeConfigsResponse).results
    assert [each.value for each in result.configs] == ["45000"]
    assert broker.summary() == ""
    assert broker.produce("orders", "first").offset == 0
    again = Producer({"bootstrap.servers": at, "transactional.id": "settling"})
    again.init_transactions()
    again.begin_transaction()
    again.produce("orders", b"second")
    again.commit_transaction()
    assert [each.value for each in broker.records("orders")] == [b"first", b"second"]


def test_requests_fail_on_demand(broker: Broker) -> None:
    at = broker.bootstrap_servers
    broker.create_topic("orders")
    broker.fail("Produce", 6, times=3)
    codes = [wire.produce(at, "orders", b"x") for _ in range(4)]
    assert codes == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 3 + [ErrorCode.NONE]
    broker.fail("Produce", "INVALID_RECORD", times=0)
    broker.fail("produce", "REQUEST_TIMED_OUT", client_id="another")
    assert wire.produce(at, "orders", b"x") == ErrorCode.NONE

    for is_late, count in ((False, 2), (True, 3)):
        broker.disconnect("Produce", is_late=is_late)
        with pytest.raises(AssertionError, match="the connection was closed"):
            wire.produce(at, "orders", b"x")
        assert len(broker.records("orders")) == count

    broker.delay("ListGroups", 0.1)
    begun_s = time.monotonic()
    wire.ask(at, ListGroupsRequest(), 4, ListGroupsResponse)
    assert time.monotonic() - begun_s >= 0.098  # uvloop's timers count whole milliseconds, and can be early.
    broker.clear_faults()
    for api, error in (("Produse", "6"), ("Produce", "NO_SUCH_ERROR"), ("Produce", "6000")):
        with pytest.raises(BrokerError, match="there is no"):
            broker.fail(api, error)


@pytest.mark.extended
def test_faults_are_not_ignored_while_the_broker_is_paused_or_down(broker: Broker) -> None:
    at = broker.bootstrap_servers
    broker.create_topic("orders")
    for interrupt, state, proceed in (
        (broker.pause, "paused", broker.resume),
        (broker.kill, "not running", broker.start),
    ):
        interrupt()
        broker.fail("Produce", "POLICY_VIOLATION", times=None)
        with pytest.raises(BrokerError, match=f"node 1 is {state}"):
            broker.records("orders")
        proceed()
        broker.records("orders")  # It waits for the leader.
        assert wire.produce(at, "orders", b"x") == ErrorCode.POLICY_VIOLATION
        broker.pause()
        broker.clear_faults()
        broker.resume()
        assert wire.produce(at, "orders", b"x") == ErrorCode.NONE

    broker.kill()
    broker.fail("Produce", "POLICY_VIOLATION")
    broker.reset()
    broker.create_topic("orders")
    assert wire.produce(at, "orders", b"x") == ErrorCode.NONE
    with pytest.raises(BrokerError, match="none is started"):
        Broker().fail("Produce", "POLICY_VIOLATION")


@pytest.mark.parametrize("settings", [{}, {"partitioner": "murmur2_random"}], ids=["default", "murmur2"])
def test_a_key_goes_where_librdkafka_puts_it_with_the_same_partitioner(broker, settings):
    broker.create_topic("orders", partitions=7)
    keys = [b"alice", b"bob", b"marta", b"a", b"\xff\xfe\xfd", "Kraków".encode()]
    producer = Producer({"bootstrap.servers": broker.bootstrap_servers, **settings})
    for key in keys:
        producer.produce("orders", b"", key)
    assert producer.flush(DEADLINE_S) == 0
    expected = {each.key: each.partition for each in broker.records("orders")}
    assert {key: broker.produce("orders", "", key=key, **settings).partition for key in keys} == expected
    with pytest.raises(ValueError, match="'murmur2_random', not 'murmur'"):
        broker.produce("orders", "", partitioner="murmur")


def test_continues_after_an_impossible_request(broker: Broker) -> None:
    pid = broker.pid
    for impossible in (
        lambda: broker.produce("orders", "x", timestamp=2**63),
        lambda: broker.create_topic("orders", partitions=2**40),
        lambda: broker.create_topic("orders", config={"cleanup.policy": "burn"}),
        lambda: broker._member.process.ask(Record("orders", 0, 0, 0, None, None, [])),  # type: ignore[arg-type]
    ):
        with pytest.raises(BrokerError, match=r"^(?!node 1)"):
            impossible()
    broker.produce("orders", "x")
    assert (broker.pid, len(broker.records("orders"))) == (pid, 1)


def in_a_child(work: Callable[[], object]) -> None:
    child = multiprocessing.get_context("fork").Process(target=work)
    child.start()
    child.join()
    assert child.exitcode == 0


@pytest.mark.extended
def test_a_forked_process_uses_the_broker_and_leaves_it(broker: Broker) -> None:
    def use() -> None:
        broker.reset()
        broker.produce("orders", "child")
        assert len(broker.records("orders")) == 1
        broker.stop()

    with pytest.raises(TypeError, match="bootstrap_servers"):
        pickle.dumps(broker)  # as `multiprocessing` does where it does not fork
    broker.produce("orders", "parent")
    pid = broker.pid
    in_a_child(use)
    assert (broker.pid, [each.value for each in broker.records("orders")]) == (pid, [b"child"])

    # It may die in the middle of a request.
    def die() -> None:
        ours, theirs = socket.socketpair()
        socket.send_fds(broker._member.process._channel, [b"\0"], [theirs.fileno()])  # type: ignore[arg-type]
        ours.sendall(b"\0\0")
        os._exit(0)

    in_a_child(die)
    assert len(broker.records("orders")) == 1

    in_a_child(broker.pause)
    broker.reset()
    assert (broker.pid, broker.records("orders")) == (pid, [])

    def kill_and_start() -> None:
        broker.kill()
        broker.start()
        broker.produce("orders", "x")
        broker.stop()

    def pause_and_reset() -> None:
        broker.pause()
        broker.reset()
        broker.stop()

    for end in (broker.kill, kill_and_start, pause_and_reset):
        in_a_child(end)
        broker.reset()
        assert broker.pid != pid
        broker.produce("orders", "parent")


@pytest.mark.extended
async def test_works_beside_tasks_that_it_waits_for() -> None:
    async with Broker() as broker:
        with pytest.raises(RuntimeError, match="wait_for_records_async"):
            broker.wait_for_records("orders")
        producer = Producer({"bootstrap.servers": broker.bootstrap_servers})
        producer.produce("orders", b"x")
        assert [each.value for each in await broker.wait_for_records_async("orders")] == [b"x"]
        at, pid = broker.bootstrap_servers, broker.pid

        # A broker that was killed has its data and its address when it is back.
        broker.kill()
        with pytest.raises(BrokerError, match="no node can be reached"):
            broker.records("orders")
        broker.start()
        assert (broker.bootstrap_servers, len(broker.records("orders"))) == (at, 1)
        assert broker.pid != pid
        broker.kill()
        broker.reset()
        assert (broker.bootstrap_servers, broker.records("orders")) == (at, [])


def test_says_why_it_cannot_start() -> None:
    with pytest.raises(BrokerError, match=r"num\.partitions"):
        Broker({"num.partitions": "many"}).start()
    with pytest.raises(ValueError, match=r"log\.dirs"):
        Broker({"log.dirs": "/data"}).start()


ABANDONED = """\
import os, signal, time
from barnabas.testing import Broker

brokers = [Broker().start(), Broker().start()]
brokers[1].pause()
if (child := os.fork()) == 0:  # A child that lives on holds copies of all that its parent had open.
    os.setsid()
    time.sleep(600)
    os._exit(0)
print(child, *(broker.pid for broker in brokers), flush=True)
os.kill(os.getpid(), signal.SIGKILL)
"""


def is_alive(pid: int) -> bool:
    """A process that has exited may remain as a zombie until its new parent reaps it."""
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def test_a_broker_does_not_outlive_tests_that_are_killed(tmp_path: Path) -> None:
    environment = {**os.environ, "TMPDIR": str(tmp_path), "PYTHONPATH": str(ROOT)}
    tests = subprocess.Popen([sys.executable, "-c", ABANDONED], env=environment, stdout=subprocess.PIPE, text=True)
    assert tests.stdout is not None
    child, *pids = map(int, tests.stdout.readline().split())
    try:
        assert len(pids) == 2
        tests.wait()
        wait_until(lambda: not any(map(is_alive, pids)), "the brokers are gone")
        wait_until(lambda: not list(tmp_path.iterdir()), "their files are gone")
    finally:
        os.kill(child, signal.SIGKILL)


@pytest.mark.parametrize(
    ("topic", "group", "message"),
    [
        ("ordres", "billing", r"no topic ordres \(did you mean orders\?\)"),
        ("empty", "biling", r"no group biling \(did you mean billing\?\)"),
    ],
)
def test_a_wait_for_a_missing_topic_or_group_fails_with_the_nearest_name(broker, topic, group, message):
    broker.create_topic("empty")
    broker.produce("orders", "one")
    commit(broker.bootstrap_servers, 1)
    broker.wait_until_consumed("orders", "billing")
    with pytest.raises(TimeoutError, match=message):
        broker.wait_until_consumed(topic, group, timeout=0)


def test_a_wait_for_no_records_still_needs_the_topic(broker):
    broker.create_topic("orders")
    assert broker.wait_for_records("orders", 0, timeout=0) == []
    with pytest.raises(TimeoutError, match=r"no topic ordres \(did you mean orders\?\)"):
        broker.wait_for_records("ordres", 0, timeout=0)
    with pytest.raises(TimeoutError, match="no topic ordres"):
        asyncio.run(broker.wait_for_records_async("ordres", 0, timeout=0))


@pytest.mark.parametrize("start", [2, 3])
def test_records_and_lag_skip_deleted_records(broker, start):
    written = [broker.produce("orders", value) for value in "abc"]
    client = admin(broker.bootstrap_servers)
    [deletion] = client.delete_records([TopicPartition("orders", 0, start)]).values()
    deletion.result()
    assert broker.records("orders") == written[start:]
    assert broker.lag("billing", "orders") == {("orders", 0): 3 - start}


def test_an_acl_does_not_make_a_group_look_finished():
    authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    with Broker({"authorizer.class.name": authorizer, "allow.everyone.if.no.acl.found": "true"}) as broker:
        broker.produce("orders", "one")
        commit(broker.bootstrap_servers, 0)
        client = admin(broker.bootstrap_servers)
        acl = AclBinding("topic", "orders", "literal", "User:alice", "*", "all", "allow")
        client.create_acls([acl])[acl].result()
        assert broker.committed("billing") == {("orders", 0): 0}
        with pytest.raises(BrokerError, match="TOPIC_AUTHORIZATION_FAILED"):
            broker.lag("billing")


def test_lag_names_a_committed_offset_past_the_end(broker):
    broker.produce("orders", "one")
    commit(broker.bootstrap_servers, 2)
    with pytest.raises(BrokerError, match="the committed offset 2 is past the end of orders-0"):
        broker.lag("billing")


def test_a_rejected_record_names_the_cause(broker):
    broker.create_topic("prices", config={"cleanup.policy": "compact"})
    with pytest.raises(BrokerError, match=r"INVALID_RECORD.*(?i:compacted topic).*key"):
        broker.produce("prices", "12")


def test_a_clock_frozen_in_the_future_needs_the_setting_that_the_error_names(broker, monkeypatch):
    next_year_ms = int(time.time() + 365 * 86400) * 1000
    monkeypatch.setattr(time, "time_ns", lambda: next_year_ms * 1_000_000)
    with pytest.raises(BrokerError, match=rf"{next_year_ms} is not within .*message\.timestamp\.after\.max\.ms"):
        broker.produce("orders", "one")
    with Broker({"log.message.timestamp.after.max.ms": "9223372036854775807"}) as lenient:
        lenient.produce("orders", "one")
        assert [record.timestamp for record in lenient.records("orders")] == [next_year_ms]


def test_waits_time_out_under_a_frozen_clock(broker, monkeypatch):
    monkeypatch.setattr(time, "monotonic", lambda: 1.0)
    with pytest.raises(TimeoutError, match="no topic orders"):
        broker.wait_for_records("orders", timeout=0.05)
    with pytest.raises(TimeoutError, match="no topic orders"):
        asyncio.run(broker.wait_for_records_async("orders", timeout=0.05))


@pytest.mark.extended
def test_a_reset_starts_a_broker_that_a_test_has_stopped():
    with Broker() as broker:
        broker.produce("orders", "one")
        broker.stop()
        broker.reset()
        assert broker.produce("orders", "two").offset == 0


@pytest.mark.extended
def test_a_listener_on_port_0_keeps_its_port_after_a_kill():
    with Broker({"listeners": "PLAINTEXT://127.0.0.1:0"}) as broker:
        address = broker.bootstrap_servers
        broker.create_topic("orders")
        broker.kill()
        assert broker.start().bootstrap_servers == address
        assert wire.produce(address, "orders", b"one") == ErrorCode.NONE


def test_a_second_pause_does_not_hang(broker):
    broker.pause()
    broker.pause()
    broker.resume()
    assert broker.produce("orders", "one").offset == 0


def test_enums_infinity_and_all_bytes_reach_the_node(broker):
    topic = enum.StrEnum("Topic", {"ORDERS": "orders"}).ORDERS
    broker.delay("ListGroups", math.inf)
    written = broker.produce(topic, bytes(range(256)), key=b"", headers=[("é", None), ("é", b"\xff")])
    assert broker.records("orders") == [written]


def send_produce(broker, value):
    """Returns the connection once the broker has read the request."""
    host, _, port = broker.bootstrap_servers.partition(":")
    connection = socket.create_connection((host, int(port)), timeout=DEADLINE_S)
    connection.sendall(wire.frame(wire.produce_request("orders", value), 9))
    for _ in range(3):
        broker.records("orders")
    return connection


@pytest.mark.parametrize("fault", ["delay", "cut off"])
def test_requests_that_wait_keep_their_content(broker, fault):
    broker.create_topic("orders")
    if fault == "delay":
        broker.delay("Produce", 0.3)
    else:
        broker._member.process.ask(Cut([], clients=True))
    connections = [send_produce(broker, value) for value in (b"AAAA", b"BBBB")]
    broker._member.process.ask(Cut([], clients=False))
    for connection in connections:
        with connection:
            wire.receive(connection)
    assert sorted(each.value for each in broker.records("orders")) == [b"AAAA", b"BBBB"]


def test_a_delayed_request_does_not_reach_the_next_test(broker):
    broker.create_topic("orders")
    broker.delay("Produce", math.inf)
    with send_produce(broker, b"late") as connection:
        broker.reset()
        assert connection.recv(1) == b""


def test_records_after_an_open_transaction_count(broker):
    def begin(name):
        producer = Producer({"bootstrap.servers": broker.bootstrap_servers, "transactional.id": name})
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce("orders", name.encode())
        producer.flush()
        return producer

    broker.produce("orders", "first")
    commit(broker.bootstrap_servers, 1)
    unfinished = begin("open")
    broker.produce("orders", "plain")
    producer = begin("aborted")
    producer.abort_transaction()
    producer.begin_transaction()
    producer.produce("orders", b"committed")
    producer.commit_transaction()
    assert [each.value for each in broker.wait_for_records("orders", 3)] == [b"first", b"plain", b"committed"]
    assert len(broker.records("orders", uncommitted=True)) == 5
    with pytest.raises(TimeoutError, match=r"billing has 2 record\(s\) of orders left"):
        broker.wait_until_consumed("orders", "billing", timeout=0)
    unfinished.commit_transaction()
    assert broker.wait_for_records("orders", 4)[1].value == b"open"


@pytest.mark.extended
def test_a_reset_replaces_a_broker_that_is_paused_or_dying(broker, monkeypatch):
    pid = broker.pid
    broker.pause()
    broker.reset()
    assert broker.pid != pid
    process = broker._member.process
    monkeypatch.setattr(process, "resume", lambda: os.kill(process.pid, signal.SIGKILL))
    broker.reset()
    assert broker.produce("orders", "one").offset == 0


def test_a_delay_does_not_hide_later_faults(broker):
    at = broker.bootstrap_servers
    broker.create_topic("orders")
    broker.delay("Produce", 0.01)
    broker.fail("Produce", "INVALID_RECORD")
    broker.disconnect("Produce", is_late=True)
    assert wire.produce(at, "orders", b"failed") == ErrorCode.INVALID_RECORD
    with pytest.raises(AssertionError, match="the connection was closed"):
        wire.produce(at, "orders", b"late")
    assert wire.produce(at, "orders", b"last") == ErrorCode.NONE
    assert [each.value for each in broker.records("orders")] == [b"late", b"last"]


def test_produce_returns_the_timestamp_that_the_broker_has_set(broker):
    broker.create_topic("orders", config={"message.timestamp.type": "LogAppendTime"})
    assert [broker.produce("orders", "one", timestamp=5)] == broker.records("orders")
