"""Parts of each kind of topic: the last records, a range of times, and the records that transactions hide."""

import json
import re
import sys
import threading
import time
from contextlib import closing
from html import unescape
from unittest.mock import Mock

import pytest

from admin import offset_export
from admin.records import CREATE_TIME, LOG_APPEND_TIME
from client.addresses import parse_addresses
from client.client import Client
from client.errors import ClientError
from client.records import delete_records
from commands.records import open_transactions
from commands.records.time_range import TimeRange
from protocol.ids import TopicPartition
from tests.features.values.tools import new_name, parse_pairs
from tests.features.values.topics import TOPICS, fill_plainly, send
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import group_consumer
from tests.support.waiting import DEADLINE_S, NEVER_S, wait_until


def numbered(*numbers):
    return [{"key": str(each), "value": str(each)} for each in numbers]


def filled(tools, kind):
    config, fill = TOPICS[kind]
    fill(tools, topic := tools.new_topic(config=config), numbered(1, 2, 3))
    return topic


def timed(tools, *times, config=None):
    """Returns a topic with a batch for each record, whose value is its timestamp."""
    topic = tools.new_topic(config=config)
    with tools.stock_producer() as client:
        for each in times:
            send(client, topic, [{"value": str(each), "timestamp": each}])
    return topic


@pytest.mark.parametrize("kind", TOPICS)
def test_the_last_records_are_those_of_a_stock_consumer(tools, kind):
    topic = filled(tools, kind)
    values = [int(each.value()) for each in tools.read_stock(topic)]
    for count in (1, 2, 3, 5, 100):
        assert tools.consume_values(topic, "-o", -count, "-e", "--read-committed") == values[-count:]
        assert tools.warnings == ""


@pytest.mark.parametrize("fetches", [0, 1])
def test_only_a_read_without_an_end_limits_the_search_for_the_last_records(tools, monkeypatch, fetches):
    monkeypatch.setattr("commands.records.last_records.FETCHES_MAX", fetches)
    topic = filled(tools, "transactions")
    for options in (["-e"], ["-n", 2, "--full-scan"]):
        assert (tools.consume_values(topic, "-o", -2, *options), tools.warnings) == ([2, 3], "")


def test_too_few_last_records_after_a_failed_search_are_an_error(tools, monkeypatch):
    monkeypatch.setattr("commands.records.last_records.LastRecords._search", Mock(side_effect=ClientError("Slow")))
    tools.run("consume", topic := filled(tools, "transactions"), "-o", -2, "-e", code=1)
    assert f"fewer than the last 2 records of {topic}-0" in tools.warnings
    assert (tools.consume_values(timed(tools, 1, 2, 3), "-o", -2, "-e"), tools.warnings) == ([2, 3], "")


def test_the_end_still_counts_offsets(tools):
    assert tools.consume_values(filled(tools, "transactions"), "-u", -2, "--read-uncommitted") == [
        1,
        2,
        3,
        1,
        2,
        3,
        1,
        2,
    ]


def test_a_range_of_times_has_all_its_records(tools):
    topic = timed(tools, 5, 10, 20, 11, 9, 30, 19, 40)
    assert (tools.consume_values(topic, "-o", "@10", "-u", "@20"), tools.warnings) == ([10, 11, 19], "")
    in_range = "_time between '1970-01-01 00:00:00.01Z' and '1970-01-01 00:00:00.019Z'"
    assert json.loads(tools.run("sql", f"select count(*) n from {topic} where {in_range}")) == {"n": 3}
    assert "may lack earlier records" in tools.page(f"/topics/{topic}?until=1h")


def test_a_range_of_times_stops_early_only_where_the_broker_sets_the_timestamps():
    for timestamp_type, is_full_scan, ends in (
        (CREATE_TIME, False, False),
        (LOG_APPEND_TIME, False, True),
        (LOG_APPEND_TIME, True, False),
    ):
        records = Mock(timestamp_type=timestamp_type, timestamps=lambda: [1, 20])
        assert TimeRange(None, 20, is_full_scan=is_full_scan).select(records, 100)[1] == ends


def test_a_range_of_times_finds_records_that_arrived_much_later(tools):
    topic = timed(tools, 1)
    with tools.stock_producer() as client:
        for _ in range(40):
            client.produce(topic, bytes(900_000), timestamp=30)
        send(client, topic, [{"value": "2", "timestamp": 2}])
    assert (tools.consume_values(topic, "-u", "@20"), tools.warnings) == ([1, 2], "")
    assert (tools.consume_values(topic, "-o", "@20", "-u", "@20"), tools.warnings) == ([], "")


def test_a_range_that_ends_in_the_future_passes_later_records(tools):
    topic = timed(tools, 1, round(time.time() * 1000) + 3_000_000, 2)
    assert (tools.consume_values(topic, "-u", "@+1s"), tools.warnings) == ([1, 2], "")


def test_a_group_commits_no_record_that_its_range_leaves_out(tools):
    topic, group = timed(tools, 1, 30, 2), new_name()
    assert tools.consume_values(topic, "-g", group, "-u", "@20") == [1]
    assert "may have stopped early" in tools.warnings
    assert tools.consume_values(topic, "-g", group, "-e") == [30, 2]


def test_aborted_records_are_left_out_unless_they_are_asked_for(tools):
    topic = timed(tools, 1)
    with tools.stock_producer(is_transactional=True) as client:
        for number, end in ((2, client.abort_transaction), (3, client.commit_transaction)):
            client.begin_transaction()
            send(client, topic, numbered(number))
            end()
    for options in (["-n", 2], ["-n", 2, "-g", new_name()], ["-n", 2, "-q", new_name()]):
        assert (tools.consume_values(topic, *options), tools.warnings) == ([1, 3], "")
    for options in ([], ["-g", new_name()], ["-q", new_name()]):
        assert (tools.consume_values(topic, "-n", 3, "--read-uncommitted", *options), tools.warnings) == ([1, 2, 3], "")
    assert tools.consume_values(topic, "-n", 3, "-X", "isolation.level=read_uncommitted") == [1, 2, 3]
    line = f"kafka-console-consumer --topic {topic} --from-beginning --max-messages 3"
    assert Commands(tools.broker.bootstrap_servers).text(line).split() == ["1", "2", "3"]

    for level, values in (("read_committed", [1, 3]), ("read_uncommitted", [1, 2])):
        tools.broker.configure_group(group := new_name(), {"share.isolation.level": level})
        assert (tools.consume_values(topic, "-n", 2, "-q", group), tools.warnings) == (values, "")


def test_a_queue_prints_no_record_of_an_open_transaction(tools):
    topic, group = timed(tools, 1), new_name()
    with tools.stock_producer(is_transactional=True) as client:
        client.begin_transaction()
        send(client, topic, numbered(2))
        now = ("--transaction-wait", "0s")
        assert tools.run("consume", topic, "-n", 2, "-q", group, "-f", "%v", *now, code=1) == "1"
        for _ in range(6):  # A record has only five delivery attempts.
            assert tools.run("consume", topic, "-e", "-q", group, "--allow-partial", *now, code=1) == ""
        assert "share.isolation.level=read_committed" in tools.warnings and "--read-uncommitted" in tools.warnings
        client.commit_transaction()
    assert tools.consume_values(topic, "-n", 1, "-q", group) == [2]


@pytest.mark.parametrize("has_group", [False, True])
def test_a_waiting_consumer_says_that_an_open_transaction_holds_records_back(tools, monkeypatch, has_group):
    topic, warnings = timed(tools, 1), []
    with tools.stock_producer(is_transactional=True) as client:
        client.begin_transaction()
        send(client, topic, numbered(2))

        def commit_at_warning(text):
            warnings.append(text)
            client.commit_transaction()

        monkeypatch.setattr("commands.records.bounded_read_loop.HELD_S", 0.05)
        monkeypatch.setattr("commands.records.bounded_read_loop.warn", commit_at_warning)
        assert tools.consume_values(topic, "-n", 2, *["-g", new_name()] * has_group) == [1, 2]
    assert [f"An open transaction holds back records of {topic}-0" in each for each in warnings] == [True]


def test_each_export_fails_or_says_that_an_open_transaction_has_ended_it(tools):
    topic = timed(tools, 1)
    with tools.stock_producer(is_transactional=True) as client:
        client.begin_transaction()
        send(client, topic, numbered(2))
        fill_plainly(tools, topic, numbered(3))
        now, held = ("--transaction-wait", "0s"), f"An open transaction holds back committed records of {topic}-0"
        for options in (["-e"], ["-e", "-o", -1], ["-e", "-n", 2], ["-u", "@+1s"]):
            tools.run("consume", topic, *options, *now, code=1)
            assert held in tools.warnings and "--transaction-wait" in tools.warnings
        assert tools.run("consume", topic, "-e", *now, code=1) == ""
        for options in (["--allow-partial"], ["-g", new_name()]):
            assert tools.consume_values(topic, "-e", *options, *now) == [1]
            assert f"warning: {held}" in tools.warnings
        for options, values in ((["-e", "-n", 1], [1]), (["-u", "@20"], [1]), (["-e", "-o", "end"], [])):
            assert tools.consume_values(topic, *options, "--transaction-wait", f"{NEVER_S}s") == values
            assert tools.warnings == ""
        assert (tools.consume_values(topic, "--read-committed", "-u", -2), tools.warnings) == ([1], "")
        assert tools.consume_values(topic, "-e", "-g", new_name(), "--read-uncommitted") == [1, 2, 3]
        assert "open transaction" in tools.download(topic).splitlines()[-1]
        count = ("sql", f"select count(*) n from {topic}", "--transaction-wait", "0s")
        assert tools.run(*count, code=1) == ""
        assert f"An open transaction holds back committed records of {topic}-0" in tools.warnings
        assert json.loads(tools.run(*count, "--allow-partial")) == {"n": 1}
        assert "warning: An open transaction" in tools.warnings
        client.abort_transaction(DEADLINE_S)


@pytest.mark.parametrize("options", [[], ["-n", 9], ["-g", "waiting"], None], ids=["all", "-n", "group", "sql"])
def test_a_read_waits_for_the_committed_records_behind_a_transaction(tools, monkeypatch, options):
    topic, wait = timed(tools, 1), ("--transaction-wait", f"{NEVER_S}s")
    with tools.stock_producer(is_transactional=True) as client:
        client.begin_transaction()
        send(client, topic, numbered(2))
        fill_plainly(tools, topic, numbered(3))

        def abort_once_found(search, part, find=open_transactions.CommitSearch.finds_commit):
            client.abort_transaction(DEADLINE_S)
            return find(search, part)

        monkeypatch.setattr(open_transactions.CommitSearch, "finds_commit", abort_once_found)
        if options is None:
            assert json.loads(tools.run("sql", f"select count(*) n from {topic}", *wait)) == {"n": 2}
        else:
            assert tools.consume_values(topic, "-e", *options, *wait) == [1, 3]
    assert tools.warnings == ""


def test_a_read_committed_queue_waits_for_the_records_behind_a_transaction(tools, monkeypatch):
    topic, group = timed(tools, 1), new_name()
    tools.broker.configure_group(group, {"share.isolation.level": "read_committed"})
    with tools.stock_producer(is_transactional=True) as client:
        client.begin_transaction()
        send(client, topic, numbered(2))
        fill_plainly(tools, topic, numbered(3))
        assert tools.consume_values(topic, "-e", "-q", group, "--transaction-wait", "0s") == [1]
        assert f"warning: An open transaction holds back committed records of {topic}-0" in tools.warnings

        def abort_once_found(search, part, find=open_transactions.CommitSearch.finds_commit):
            client.abort_transaction(DEADLINE_S)
            return find(search, part)

        monkeypatch.setattr(open_transactions.CommitSearch, "finds_commit", abort_once_found)
        assert tools.consume_values(topic, "-e", "-q", group, "--transaction-wait", f"{NEVER_S}s") == [3]
    assert tools.warnings == ""


def test_records_that_were_deleted_before_a_read_are_reported(tools, monkeypatch):
    monkeypatch.setattr("commands.records.deleted_offsets.TIMEOUT_S", DEADLINE_S)
    topic, group = timed(tools, 1, 2, 3, 4, 5), new_name()
    assert tools.consume_values(topic, "-n", 1, "-g", group) == [1]
    with Client(parse_addresses(tools.broker.bootstrap_servers)) as client:
        delete_records(client, {TopicPartition(topic, 0): 4})
    for end, last in ((["-e"], 3), (["-u", 3], 2), (["-u", "@20"], 3)):
        assert tools.run("consume", topic, "-o", 1, *end, code=1) == ""
        assert f"Offsets 1 to {last} of {topic}-0 were deleted" in tools.warnings
    for options in (["-o", 1, "-e", "--allow-partial"], ["-o", 1, "-n", 1], ["-e", "-g", group]):
        assert tools.consume_values(topic, *options) == [5]
        assert f"warning: Offsets 1 to 3 of {topic}-0 were deleted" in tools.warnings
    for options in ([], ["-o", 0], ["-o", 4], ["-o", -3], ["-g", new_name()]):
        assert (tools.consume_values(topic, "-e", *options), tools.warnings) == ([5], "")
    for options in (["-o", 1, "-u", 1], ["-o", 9, "-e"], ["-e", "-g", group]):
        assert (tools.consume_values(topic, *options), tools.warnings) == ([], "")


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize("partitions", [1, 2])
def test_a_read_with_an_end_reads_its_share_beside_another_member(tools, protocol, partitions):
    topic, group, is_done = new_name(), new_name(), threading.Event()
    tools.broker.create_topic(topic, partitions)
    with tools.stock_producer() as client:
        for partition in range(partitions):
            client.produce(topic, b"1", partition=partition)
        client.flush(DEADLINE_S)
    # The sticky assignors leave the partition with its owner.
    classic = {"partition.assignment.strategy": "cooperative-sticky", "heartbeat.interval.ms": 100}
    settings = classic if protocol == "classic" else {"group.protocol": protocol}
    settings["enable.auto.commit"] = False
    with closing(group_consumer(tools.broker.bootstrap_servers, group, settings)) as owner:
        owner.subscribe([topic])
        wait_until(lambda: owner.poll(0.05) is not None or owner.assignment(), "the partition is assigned")

        def keep_polling():
            while not is_done.is_set():
                owner.poll(0.05)

        (polling := threading.Thread(target=keep_polling)).start()
        try:
            options = [f"-Xgroup.protocol={protocol}"]
            options += ["-Xpartition.assignment.strategy=CooperativeStickyAssignor"] * (protocol == "classic")
            assert tools.consume_values(topic, "-e", "-g", group, *options) == [1] * (partitions - 1)
        finally:
            is_done.set()
            polling.join()
    assert ("its other members have them all" in tools.warnings) == (partitions == 1)


def test_an_export_lacks_a_group_only_if_that_is_accepted(tools, monkeypatch):
    topic, readable, unreadable = timed(tools, 1), new_name(), new_name()
    for group in (readable, unreadable):
        tools.run("group", "seek", group, "-t", topic, "--to", "end", "-y", has_registry=False)

    def fail_for_one(client, group, *more, export=offset_export.export_offsets):
        if group == unreadable:
            raise ClientError("its coordinator is down")
        return export(client, group, *more)

    monkeypatch.setattr(offset_export, "export_offsets", fail_for_one)
    words, problem = ("group", "export", readable, unreadable), f"The offsets of group {unreadable} cannot be read"
    assert tools.run(*words, has_registry=False, code=1) == ""
    assert problem in tools.warnings and "--allow-partial" in tools.warnings
    assert json.loads(tools.run(*words, "--allow-partial", has_registry=False))["group"] == readable
    assert f"warning: {problem}" in tools.warnings


def test_records_that_are_deleted_during_a_read_are_an_error(tools, monkeypatch):
    topic = timed(tools, 1, 2, 3, 4, 5)

    def trim_and_select(records, printer=lambda records: b"".join(records.values())):
        if records.offsets() == [0]:
            with Client(parse_addresses(tools.broker.bootstrap_servers)) as client:
                delete_records(client, {TopicPartition(topic, 0): 4})
        return printer(records)

    monkeypatch.setattr("commands.client.consume.printer", lambda *_, **__: trim_and_select)
    out = tools.run("consume", topic, "-e", "-f", "%v", "-X", "max.partition.fetch.bytes=1", code=1)
    assert out in ("15", "125") and f"The output lacks records of {topic}-0" in tools.warnings


def test_a_read_without_a_group_needs_no_librdkafka(tools, monkeypatch):
    topic = timed(tools, 1, 2)
    monkeypatch.setitem(sys.modules, "confluent_kafka", None)
    for options in (["-e"], ["-n", 2, "-q", new_name()]):
        assert tools.consume_values(topic, *options) == [1, 2]
    tools.run("consume", topic, "-e", "-g", new_name(), code=1)
    assert "needs the package confluent-kafka" in tools.warnings


def test_a_queues_export_has_the_end_only_if_all_jobs_are_finished(tools):
    topic, group = timed(tools, 1, 2, 3), new_name()
    tools.consume_values(topic, "-n", 2, "-q", group)
    assert json.loads(tools.run("group", "export", group, has_registry=False))["offset"] <= 2
    assert f"not known to have finished {topic}-0" in tools.warnings
    tools.consume_values(topic, "-n", 1, "-q", group)
    wait_until(lambda: '"lag": 0' in tools.run("group", "describe", group, has_registry=False), "no job is left")
    assert (json.loads(tools.run("group", "export", group, has_registry=False))["offset"], tools.warnings) == (3, "")


@pytest.mark.parametrize("lookahead", [1, 100])
def test_the_times_of_transaction_markers_bound_no_range(tools, monkeypatch, lookahead):
    for name in ("LOOKAHEAD_OFFSETS", "SAMPLE_OFFSETS"):
        monkeypatch.setattr(f"gateway.console.records.time_ends.{name}", lookahead)
    topic = tools.new_topic()
    with tools.stock_producer(is_transactional=True) as client:
        for day in range(1, 7):
            client.begin_transaction()
            send(client, topic, [{"value": str(day), "timestamp": (day - 1) * 86_400_000 + 1}])
            client.commit_transaction(DEADLINE_S)
    assert tools.consume_values(topic, "-e", "-o", "@1970-01-05T00:00Z") == [5, 6]
    query = "from=time&at=1970-01-03T00:00Z&until=1970-01-05T00:00Z"
    assert set(re.findall(r"/records/0/(\d+)", tools.page(f"/topics/{topic}?{query}"))) == {"4", "6"}
    assert parse_pairs(tools.page(f"/topics/{topic}/download?{query}")) == [(None, 3), (None, 4)]


def test_the_consoles_next_page_keeps_a_range_of_relative_times(tools, monkeypatch):
    topic, times = timed(tools, 10, 11, 20), {"2h": 10, "1h": 20}
    monkeypatch.setattr("gateway.console.views.records.parse_time", lambda text, _: times[text])
    monkeypatch.setattr("gateway.console.views.records.ROWS", 1)
    [link] = re.findall(r'href="([^"]*cursor=[^"]*)"', tools.page(f"/topics/{topic}?from=time&at=2h&until=1h"))
    times |= {"2h": 15, "1h": 25}
    assert set(re.findall(r"/records/0/(\d+)", tools.page(unescape(link)))) == {"1"}
