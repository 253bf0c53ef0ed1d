"""Parts of each kind of topic: the last records, a range of times, and the records that transactions hide."""

import json
import re
import time
from html import unescape

import pytest

from tests.features.values.tools import new_name, parse_pairs
from tests.features.values.topics import TOPICS, fill_plainly, fill_with_transactions, send
from tests.support.waiting import DEADLINE_S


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
def test_a_search_that_reaches_its_limit_warns_only_of_missing_records(tools, monkeypatch, fetches):
    monkeypatch.setattr("commands.records.last_records.FETCHES_MAX", fetches)
    topic, last_two = filled(tools, "transactions"), ("-o", -2, "-e", "--read-committed")
    assert tools.consume_values(topic, *last_two) == []
    assert f"fewer than the last 2 records of {topic}-0" in tools.warnings
    assert (tools.consume_values(topic, *last_two, "--full-scan"), tools.warnings) == ([2, 3], "")
    assert (tools.consume_values(timed(tools, 1, 2, 3), *last_two), tools.warnings) == ([2, 3], "")


def test_the_end_still_counts_offsets(tools):
    assert tools.consume_values(filled(tools, "transactions"), "-u", -2) == [1, 2, 3, 1, 2, 3, 1, 2]


def test_a_range_of_times_has_all_its_records_or_a_warning(tools):
    topic = timed(tools, 5, 10, 20, 11, 9, 30, 19, 40)
    assert (tools.consume_values(topic, "-o", "@10", "-u", "@20"), tools.warnings) == ([10, 11, 19], "")
    in_range = "_time between '1970-01-01 00:00:00.01Z' and '1970-01-01 00:00:00.019Z'"
    assert json.loads(tools.run("sql", f"select count(*) n from {topic} where {in_range}")) == {"n": 3}
    assert "may lack earlier records" in tools.page(f"/topics/{topic}?until=1h")


def test_a_range_of_times_reads_a_large_log_only_if_asked(tools, monkeypatch):
    monkeypatch.setattr("commands.records.time_range.lookahead_of", lambda _: 250)
    topic = timed(tools, 1, 20, 21, 2, 22, 23, 3, 24, 25, 26, 4)
    assert tools.consume_values(topic, "-u", "@20") == [1, 2, 3]
    assert f"may have stopped early in {topic}-0" in tools.warnings
    assert (tools.consume_values(topic, "-u", "@20", "--full-scan"), tools.warnings) == ([1, 2, 3, 4], "")
    assert (tools.consume_values(topic, "-o", "@20", "-u", "@20"), tools.warnings) == ([], "")
    ordered = timed(tools, 1, 2, 3, 4, 5, config={"message.timestamp.type": "LogAppendTime"})
    assert (tools.consume_values(ordered, "-u", "@20"), tools.warnings) == ([], "")


def test_a_range_that_ends_in_the_future_passes_later_records(tools):
    topic = timed(tools, 1, round(time.time() * 1000) + 3_000_000, 2)
    assert (tools.consume_values(topic, "-u", "@+1s"), tools.warnings) == ([1, 2], "")


def test_a_group_commits_no_record_that_its_range_leaves_out(tools):
    topic, group = timed(tools, 1, 30, 2), new_name()
    assert tools.consume_values(topic, "-g", group, "-u", "@20") == [1]
    assert "may have stopped early" in tools.warnings
    assert tools.consume_values(topic, "-g", group, "-e") == [30, 2]


@pytest.mark.parametrize("kind", TOPICS)
def test_only_topics_with_transactions_get_a_warning_of_aborted_records(tools, kind):
    topic = filled(tools, kind)
    for options, remedy in (
        (["-e"], "--read-committed"),
        (["-e", "-g", new_name()], "--read-committed"),
        (["-n", 1, "--queue", new_name()], "share.isolation.level=read_committed"),
    ):
        assert tools.consume_values(topic, *options)
        assert [remedy in line for line in tools.warnings.splitlines()] == [True] * (kind == "transactions")


def test_a_queue_that_reads_committed_records_gets_no_warning(tools):
    topic, group = filled(tools, "transactions"), new_name()
    tools.broker.configure_group(group, {"share.isolation.level": "read_committed"})
    assert (tools.consume_values(topic, "-n", 3, "--queue", group), tools.warnings) == ([1, 2, 3], "")


@pytest.mark.parametrize("end", [["-e"], ["-n", 4]], ids=["gap", "last-offset"])
def test_a_group_notices_a_transaction_among_large_plain_records(tools, end):
    topic, large = tools.new_topic(), [{"key": bytes(600_000), "value": "0"}] * 3
    fill_plainly(tools, topic, large)
    fill_with_transactions(tools, topic, numbered(1))
    fill_plainly(tools, topic, large)
    tools.consume_values(topic, "-g", new_name(), *end)
    assert "can contain aborted records" in tools.warnings


def test_each_export_says_that_an_open_transaction_has_ended_it(tools):
    topic = timed(tools, 1)
    with tools.stock_producer(is_transactional=True) as client:
        client.begin_transaction()
        send(client, topic, numbered(2))
        fill_plainly(tools, topic, numbered(3))
        for options in (["-e"], ["-e", "-g", new_name()], ["-e", "-o", -1], ["-u", "@+1s"]):
            assert tools.consume_values(topic, "--read-committed", *options) == [1]
            assert f"An open transaction has ended the output early in {topic}-0" in tools.warnings
        assert (tools.consume_values(topic, "--read-committed", "-u", -2), tools.warnings) == ([1], "")
        assert tools.consume_values(topic, "-e", "-g", new_name()) == [1, 2, 3]
        assert "can contain aborted records" in tools.warnings
        assert "open transaction" in tools.download(topic).splitlines()[-1]
        assert json.loads(tools.run("sql", f"select count(*) n from {topic}")) == {"n": 1}
        assert "open transaction" in tools.warnings
        client.abort_transaction(DEADLINE_S)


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
