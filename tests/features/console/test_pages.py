"""The pages of a real node, as a browser without scripts sees them."""

from __future__ import annotations

import csv
import io
import json
import re
import time
from html import unescape
from types import SimpleNamespace
from urllib.parse import urlencode

import pytest
from confluent_kafka import Consumer, Producer
from starlette.types import ASGIApp

from client.addresses import parse_addresses
from client.errors import ClientError
from client.produce import write_record
from client.reader import FetchConfig
from client.records import delete_records
from client.schemas.wire import framed
from client.settings import Settings
from client.topics import NewTopic, delete_topics, topic_names
from common import quantities
from gateway.console.records import download, time_ends
from gateway.console.records.cursor import Cursor, Direction, Span
from gateway.console.records.fetching import SingleFetcher
from gateway.console.records.searching import Search
from gateway.console.serving import console_of
from protocol.ids import TopicPartition
from protocol.records.record import Record
from tests.features.console.conftest import Served
from tests.features.console.shop import create
from tests.support.asgi import ask
from tests.support.registry import record_schema, running_registry
from tests.support.waiting import DEADLINE_S, wait_until

ORDERS = 700
SCRIPT = "<script>alert(1)</script>"


@pytest.fixture(scope="module")
def app(served: Served) -> ASGIApp:
    with served.connect() as client:
        create(client, NewTopic("orders", 3, configs={"retention.ms": "86400000"}), NewTopic("odd", 1))
    producer = Producer({"bootstrap.servers": served.bootstrap, "compression.type": "lz4", "linger.ms": 5})
    for number in range(ORDERS):
        producer.produce("orders", f'{{"id": {number}, "total": {number / 10}}}', f"customer-{number % 50}")
        if number % 100 == 0:
            producer.flush()
    for value in (SCRIPT, "x" * 900_000, "مرحبا", b"\x00\xff", None):
        producer.produce("odd", value, SCRIPT, headers=[(SCRIPT, SCRIPT.encode())])
    producer.flush()
    consumer = Consumer({"bootstrap.servers": served.bootstrap, "group.id": SCRIPT, "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    assert consumer.consume(10, DEADLINE_S)
    consumer.close()
    return served.app


def values_in(text: str) -> list[str]:
    return [unescape(re.sub("<.*?>", "", each)) for each in re.findall(r"<bdi>(.*)</bdi></td>\n  </tr>", text)]


def whole(app: ASGIApp, address: str) -> list[str]:
    """Follows the links to further records until there are none."""
    values: list[str] = []
    for _ in range(100):
        answer = ask(app, address)
        assert answer.status == 200, answer.text
        values += values_in(answer.text)
        link = re.search(r'href="([^"]+)" data-way', answer.text)
        if link is None:
            return values
        address = unescape(link[1])
    raise AssertionError("there is no end")


@pytest.mark.extended
def test_all_records_come_from_either_end(app: ASGIApp) -> None:
    newest = whole(app, "/topics/orders")
    assert len({*newest}) == len(newest) == ORDERS
    assert '"id": 699' in newest[0]
    assert {*whole(app, "/topics/orders?from=oldest")} == {*newest}
    assert len(whole(app, "/topics/orders?from=oldest&partition=1")) < ORDERS


def test_a_reading_begins_at_an_offset_or_a_time(app: ASGIApp) -> None:
    everything = whole(app, "/topics/orders?partition=0&from=oldest")
    assert whole(app, "/topics/orders?partition=0&from=offset&at=5") == everything[5:]
    assert whole(app, "/topics/orders?partition=0&from=time&at=1h") == everything
    assert whole(app, "/topics/orders?from=time&at=2090-01-01+10:00&zone=-05:00") == []
    assert "is not a time" in ask(app, "/topics/orders?from=time&at=soon").text


def test_a_search_finds_matching_records(app: ASGIApp) -> None:
    assert len(whole(app, "/topics/orders?q=CUSTOMER-7")) == ORDERS / 50
    assert len(whole(app, "/topics/orders?q=total%3E69.85&by=field")) == 1
    assert len(whole(app, "/topics/orders?q=%5Ecustomer-4%5B0-4%5D%24&by=regex")) == ORDERS / 10
    assert whole(app, "/topics/orders?q=customer-7&in=value") == []
    assert "RE2 cannot use" in ask(app, "/topics/orders?q=%28&by=regex").text
    assert whole(app, "/topics/orders?q=nothing-like-that") == []


def test_markup_in_user_data_stays_text(app: ASGIApp) -> None:
    record = ask(app, "/topics/odd/records/0/0").text
    for text in (
        ask(app, "/topics/odd").text,
        record,
        ask(app, "/groups").text,
        ask(app, "/topics/orders/groups").text,
    ):
        assert "<script>" not in text and "&lt;script&gt;" in text
    assert len(ask(app, "/topics/odd").text) < 20_000
    assert len(ask(app, "/topics/odd/records/0/1").text) > 900_000


def test_a_download_is_not_served_as_a_page(app: ASGIApp) -> None:
    answer = ask(app, "/topics/odd/records/0/0/value")
    assert (answer.text, answer.headers["content-type"]) == (SCRIPT, "application/octet-stream")
    assert answer.headers["content-disposition"].startswith("attachment")
    assert ask(app, "/topics/odd/records/0/0/other").status == 404


def test_a_reading_can_be_saved(app: ASGIApp) -> None:
    lines = ask(app, "/topics/orders/download?as=jsonl").text.splitlines()
    assert len(lines) == ORDERS and {json.loads(line)["value"] for line in lines} == {*whole(app, "/topics/orders")}
    assert len(ask(app, "/topics/orders/download?q=customer-7&as=jsonl").text.splitlines()) == ORDERS / 50
    csv.field_size_limit(1_000_000)
    rows = list(csv.reader(io.StringIO(ask(app, "/topics/odd/download?as=csv").text)))
    assert rows[0][-3:] == ["key", "value", "headers"]
    assert [row[3:] for row in rows[1:2]] == [[SCRIPT, SCRIPT, f"{SCRIPT}={SCRIPT}"]]
    assert "is not a field" in ask(app, "/topics/orders/download?q=x&by=field").text


def write(client, topic, value, headers=()):
    write_record(client, TopicPartition(topic, 0), Record(0, time.time_ns() // 1_000_000, None, value, headers))


@pytest.mark.parametrize(("log_start", "offsets", "deleted"), [(3, [0, 3, 4], "2 records"), (6, [0], "4 records")])
def test_a_download_continues_after_retention_and_counts_the_loss(served, monkeypatch, log_start, offsets, deleted):
    topic, fetch = f"expiring-{log_start}", SingleFetcher.fetch

    def fetch_after_retention(fetcher, number, offset):
        if offset == 1:
            write(client, topic, b"newer than the download")
            delete_records(client, {TopicPartition(topic, 0): log_start})
        return fetch(fetcher, number, offset)

    monkeypatch.setattr(download, "FETCH_CONFIG", FetchConfig(partition_bytes=1))  # One batch per fetch.
    monkeypatch.setattr(SingleFetcher, "fetch", fetch_after_retention)
    with served.connect() as client:
        create(client, NewTopic(topic, 1))
        for _ in range(5):
            write(client, topic, b"x")
        *records, last = map(json.loads, ask(served.app, f"/topics/{topic}/download").text.splitlines())
    assert [each["offset"] for each in records] == offsets
    assert last == {"error": f"This download is incomplete: Up to {deleted} deleted before being read."}


def test_a_download_has_the_records_of_its_list(served, monkeypatch):
    def link(text, label):
        return unescape(re.search(f'href="([^"]+)"[^>]*>{label}<', text)[1])

    now_s = time.time()
    with served.connect() as client:
        create(client, NewTopic("recent", 1))
        for number in range(60):
            write(client, "recent", b"%d" % number)
        first = ask(served.app, "/topics/recent?from=time&at=1h&until=0s").text
        newest = ask(served.app, "/topics/recent").text
        write(client, "recent", b"newer than the list")
        with monkeypatch.context() as patch:
            patch.setattr(quantities, "time", SimpleNamespace(time=lambda: now_s + 7200))
            for text in (first, ask(served.app, link(first, "Later")).text, newest):
                lines = ask(served.app, link(text, "JSON lines")).text.splitlines()
                assert [json.loads(line)["offset"] for line in lines] == list(range(60))
        delete_topics(client, ["recent"])
        wait_until(lambda: "recent" not in topic_names(client))
        create(client, NewTopic("recent", 1))
    assert "deleted and created again" in ask(served.app, link(newest, "CSV")).text


def test_a_search_says_that_nothing_matches(app):
    assert "No matches" in read_last_page(app, "/topics/orders?q=absent")
    # The 50 matches fill the first page, and the last one has none.
    query = urlencode({"q": "id<50", "by": "field", "from": "oldest"})
    assert "No matches" not in read_last_page(app, f"/topics/orders?{query}")


def read_last_page(app, address):
    text = ask(app, address).text
    link = re.search(r'href="([^"]+)" data-way', text)
    return read_last_page(app, unescape(link[1])) if link else text


def test_a_search_without_matches_says_what_is_probably_wrong(app):
    def search(text, kind=""):
        return read_last_page(app, f"/topics/orders?{urlencode({'q': text, 'by': kind})}")

    text = search("id=7 && total>0.5")
    assert "This looks like a search by JSON field" in text
    (again,) = re.findall(r'href="([^"]+)">Search that way', text)
    assert len(whole(app, unescape(again))) == 1
    assert re.search("No record .*has the field totl", search("id=7 && totl>0.5", "field"))
    for text in (search("id=-1", "field"), search("absent")):
        assert "No matches" in text and 'class="worse"' not in text


def test_a_start_time_filters_and_a_download_reads_past_the_end_time(served, monkeypatch):
    def download_values(address):
        return [json.loads(line)["value"] for line in ask(served.app, address).text.splitlines()]

    monkeypatch.setattr(time_ends, "LOOKAHEAD_OFFSETS", 1)
    monkeypatch.setattr(time_ends, "SAMPLE_OFFSETS", 1)
    now_ms = time.time_ns() // 1_000_000
    ages_h = {"early": 50, "new-1": 1, "new-2": 1, "new-3": 1, "late": 49, "new-4": 1}
    with served.connect() as client:
        create(client, NewTopic("unsorted", 1))
        for value, hours in ages_h.items():
            record = Record(0, now_ms - hours * 3_600_000, None, value.encode(), [])
            write_record(client, TopicPartition("unsorted", 0), record)
    recent = ["new-1", "new-2", "new-3", "new-4"]
    assert whole(served.app, "/topics/unsorted?from=time&at=2h") == recent
    assert download_values("/topics/unsorted/download?from=time&at=2h") == recent
    assert "The list ends before" not in ask(served.app, "/topics/unsorted?from=time&at=2h").text

    listed = ask(served.app, "/topics/unsorted?until=2h").text
    assert values_in(listed) == ["early"] and "a download has them" in listed
    link = unescape(re.search('href="([^"]+)">JSON lines<', listed)[1])
    assert download_values(link) == download_values("/topics/unsorted/download?until=2h") == ["early", "late"]


def test_an_open_transaction_makes_a_download_incomplete_only_if_it_hides_a_match(served):
    hour_ms, now_ms = 3_600_000, time.time_ns() // 1_000_000
    with served.connect() as client:
        create(client, NewTopic("running", 1))
        write_record(client, TopicPartition("running", 0), Record(0, now_ms - 3 * hour_ms, None, b"old", []))
        producer = Producer({"bootstrap.servers": served.bootstrap, "transactional.id": "running"})
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce("running", b"open")
        producer.flush()
        address = "/topics/running/download?until=2h&committed=1"
        assert [json.loads(line)["value"] for line in ask(served.app, address).text.splitlines()] == ["old"]
        write_record(client, TopicPartition("running", 0), Record(0, now_ms - 3 * hour_ms, None, b"late", []))
        assert "An open transaction hides" in ask(served.app, address).text
    producer.abort_transaction()


def test_a_download_stops_at_its_end_time_if_the_broker_sets_the_timestamps(served, monkeypatch):
    def count_fetch(fetcher, number, offset):
        fetched.append(offset)
        return fetch(fetcher, number, offset)

    fetch, fetched = SingleFetcher.fetch, []
    monkeypatch.setattr(download, "FETCH_CONFIG", FetchConfig(partition_bytes=1))  # One batch per fetch.
    monkeypatch.setattr(SingleFetcher, "fetch", count_fetch)
    with served.connect() as client:
        create(client, NewTopic("stamped", 1, configs={"message.timestamp.type": "LogAppendTime"}))
        for _ in range(5):
            write(client, "stamped", b"x")
    assert ask(served.app, "/topics/stamped/download?until=1h").text == "" and fetched == [0]


def test_deep_nesting_makes_no_large_page(served):
    with served.connect() as client:
        create(client, NewTopic("nested", 1))
        write(client, "nested", b"[" * 8000 + b"]" * 8000)
    for address in ("/topics/nested/records/0/0", "/topics/nested/produce?like=0-0"):
        assert 16_000 < len(ask(served.app, address).text) < 100_000


def test_a_download_fails_beyond_the_log(app, served):
    cursor = Cursor(Direction.FORWARDS, {0: Span(3, 9)})
    with served.connect() as client, pytest.raises(ClientError, match="truncated"):
        list(download.lines(client, "odd", cursor, Search(), download.as_json, is_committed=False))


def test_a_download_of_matches_says_that_values_were_not_decoded(served):
    with served.connect() as client:
        create(client, NewTopic("undecoded", 1))
        for value in (b"wanted", framed(7, b"\x02")):
            write(client, "undecoded", value)

    def lines(query):
        return ask(served.app, f"/topics/undecoded/download?{query}").text.splitlines()

    match, last = map(json.loads, lines("q=wanted"))
    assert match["value"] == "wanted"
    assert re.search("incomplete: .* stored bytes, .* offset 1. .* no Schema Registry", last["error"])
    assert list(csv.reader(lines("q=absent&as=csv")))[1:] == [[last["error"]]]
    assert [json.loads(line)["offset"] for line in lines("")] == [0, 1]
    assert lines("q=wanted&in=key") == []


def test_a_record_links_to_its_schema_in_a_context_and_by_guid(served, tmp_path):
    schema = {"schema": '"string"'}
    with running_registry(tmp_path, served.bootstrap) as registry, served.connect() as client:
        same_id = registry.register("unrelated-value", record_schema("Unrelated"))
        assert registry.register(":.team:another-value", schema) == same_id
        assert registry.register(":.team:linked-value", schema) == same_id
        with_guid = {"Confluent-Accept-Unknown-Properties": "true"}
        guid = registry.ask("GET", "/subjects/:.team:linked-value/versions/1", headers=with_guid).json["guid"]
        create(client, NewTopic("linked", 1))
        write(client, "linked", framed(same_id, b"\x02a"))
        write(client, "linked", b"\x02a", [("__value_schema_id", framed(guid, b""))])
        app = console_of(parse_addresses(served.bootstrap), Settings(), registry_url=registry.url)
        for offset in (0, 1):
            (link,) = re.findall(r'href="(/schema\?[^"]+)"', ask(app, f"/topics/linked/records/0/{offset}").text)
            assert 'name="subject" value=":.team:linked-value"' in ask(app, unescape(link)).text


def test_a_missing_record_is_reported(app: ASGIApp) -> None:
    assert "has no record at offset 99" in ask(app, "/topics/odd/records/0/99").text
    for address in ("/topics/odd/records/7/0", f"/topics/odd/records/0/{10**30}", f"/topics/odd/records/{10**30}/0"):
        assert ask(app, address).status == 404


def test_settings_are_shown_beside_the_values_they_override(app: ASGIApp) -> None:
    text = ask(app, "/topics/orders/settings").text
    own = text[text.index('<tr class="own">') :]
    assert "retention.ms" in own[:200] and "86400000" in own[:300] and "604800000" in own[:500]


def test_a_group_shows_its_lag_and_why(app: ASGIApp) -> None:
    address = "id=%3Cscript%3Ealert%281%29%3C%2Fscript%3E"
    assert "<h2>Lag</h2>" in ask(app, f"/group?{address}").text
    assert "It last rebalanced" in ask(app, f"/group/explanation?{address}").text
    assert ask(app, "/group?id=nobody").status == 404


def test_the_nodes_are_listed(app: ASGIApp) -> None:
    text = ask(app, "/nodes").text
    assert "metadata version" in text and "active controller" in ask(app, "/nodes/quorum").text


def test_the_overview_shows_doctors_findings(app: ASGIApp) -> None:
    assert "Last checked" in ask(app, "/findings").text
    assert "Groups by lag" in ask(app, "/").text
