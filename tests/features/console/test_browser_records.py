"""In a real Chromium: lists that are complete and in order or say what they omit, and the ways to view records."""

import csv
import json
import re
import shutil
import struct
import subprocess
import uuid
from datetime import datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
from confluent_kafka import Consumer, Producer
from playwright.sync_api import expect

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit, committed
from client.offsets import leaders, offsets_at
from client.records import delete_records
from client.topics import NewTopic, add_partitions
from protocol.constants import LATEST
from protocol.ids import TopicPartition
from tests.features.console import shop
from tests.features.console.browser import PHONE, faults, log_in, serving, tab, visit
from tests.support.needs import needs_tool
from tests.support.node import ROOT, running_node
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.long

ROWS = "#records > tbody > tr:not(.opened, .gap)"
VALUES = f"{ROWS} > td:last-child"
KEYS = f"{ROWS} > [data-label=key]"
BERLIN = ZoneInfo("Europe/Berlin")
TRACE = "java.lang.IllegalStateException: no stock\n\tat com.example.shop.Warehouse.reserve(Warehouse.java:42)"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    client_port, controller_port = free_ports(2)
    listeners = f"PLAINTEXT://127.0.0.1:{client_port},CONTROLLER://127.0.0.1:{controller_port}"
    settings = {
        "listeners": listeners,
        "log.retention.ms": "-1",
        "group.initial.rebalance.delay.ms": "0",
        "log.cleaner.backoff.ms": "200",
    }
    with running_node(tmp_path_factory.mktemp("node"), settings) as running:
        yield running


@pytest.fixture
def client(node):
    with Client(parse_addresses(node.bootstrap)) as connected:
        yield connected


@pytest.fixture
def fill(node, client):
    """Writes records, given as values or as arguments of `produce`. With `partitions`, it creates the topic first."""
    producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 50})

    def write(topic, records=(), partitions=0, **configs):
        if partitions:
            shop.create(client, NewTopic(topic, partitions, configs=configs))
        for each in records:
            producer.produce(topic, **(each if isinstance(each, dict) else {"value": each}))
        assert producer.flush(DEADLINE_S) == 0

    return write


@pytest.fixture(scope="module")
def address(node):
    with serving("console", "-b", node.bootstrap) as found:
        yield found


@pytest.fixture(scope="module")
def shared_page(browser, address):
    with tab(browser, address, timezone_id="Europe/Berlin") as opened:
        yield opened


@pytest.fixture
def page(shared_page):
    yield shared_page
    shared_page.goto("about:blank")  # It would keep polling the console.


def submit(page, label, text):
    page.get_by_label(label, exact=True).fill(text)
    with page.expect_navigation():
        page.keyboard.press("Enter")


def choose(page, name, value):
    with page.expect_navigation():
        page.select_option(f"[name={name}]", value)


def download(page, text):
    with page.expect_download() as started:
        page.locator(".download").get_by_text(text).click()
    return Path(started.value.path()).read_text(encoding="utf-8-sig").splitlines()


def downloaded_values(page, text="JSON lines"):
    return [json.loads(line)["value"] for line in download(page, text)]


# Complete and in order.


def test_a_quiet_partition_does_not_overtake_a_busy_one(page, fill):
    old = [{"value": "ERROR old", "partition": 1, "timestamp": 1000 + each} for each in range(2)]
    busy = [
        {"value": "ERROR new" if each == 9 else "ok", "partition": 0, "timestamp": 5000 + each} for each in range(999)
    ]
    fill("logs", old + busy, 2)
    visit(page, "/topics/logs?q=ERROR")
    expect(page.locator("#end")).to_have_text("Everything was searched: up to 1,001 records.")
    expect(page.locator(VALUES)).to_have_text(["ERROR new", "ERROR old", "ERROR old"])
    assert downloaded_values(page) == ["ERROR old", "ERROR old", "ERROR new"]


def test_a_search_by_fields_is_understood_or_refused_and_fields_become_columns(page, fill):
    orders = [f'{{"id": {each}, "amount": "{each * 50}.10", "items": [{{"qty": {-each}}}]}}' for each in range(5)]
    fill("orders", [*orders, b"\0\0\0\0\7avro"], 1)
    visit(page, "/topics/orders?by=field")
    submit(page, "Search", "amount>100 and id=2")
    expect(page.get_by_role("alert")).to_contain_text("joined with && or ||")
    submit(page, "Search", "amount>100 && items[0].qty>-4")
    expect(page.locator(".gap")).to_contain_text("searched as stored bytes, such as the one at offset 5")
    expect(page.locator("#end")).to_contain_text("The notes in the list say what is missing")
    page.get_by_text("End time, formats and columns").click()
    submit(page, "JSON fields as columns", "amount, items[0].qty, note")
    expect(page.locator(f"{ROWS} > [data-label]")).to_have_text(
        ["null", "150.10", "-3", "\u2013", "null", "100.10", "-2", "\u2013"]
    )
    assert faults(page) == []
    *rows, (note,) = csv.reader(download(page, "CSV"))
    assert "searched as stored bytes" in note
    assert [row[6:] for row in rows] == [
        ["amount", "items[0].qty", "note"],
        ["100.10", "-2", ""],
        ["150.10", "-3", ""],
    ]


def test_retention_during_a_read_leaves_a_note(page, fill, client):
    fill("clicks", map(str, range(200)), 1)
    visit(page, "/topics/clicks?from=oldest")
    delete_records(client, {TopicPartition("clicks", 0): 190})
    page.get_by_text("Later").click()
    expect(page.locator(".gap")).to_contain_text("Up to 140 records not shown")
    expect(page.locator(VALUES)).to_have_text([str(each) for each in (*range(50), *range(190, 200))])


def test_live_survives_bursts_new_partitions_and_a_restart(page, fill, client, node):
    fill("events", partitions=1)
    visit(page, "/topics/events?from=live")
    fill("events", map(str, range(120)))
    expect(page.locator(ROWS)).to_have_count(120)
    page.get_by_role("button", name="Stop").click()
    fill("events", map(str, range(120, 720)))
    page.get_by_text("Go on").click()
    expect(page.locator(".gap")).to_contain_text("Up to 100 records skipped")
    assert page.locator(VALUES).all_text_contents() == [str(each) for each in range(719, 219, -1)]
    add_partitions(client, {"events": 2})
    wait_until(lambda: leaders(client, ["events"]).get(TopicPartition("events", 1)) is not None)
    node.stop()
    expect(page.locator("#more [role=alert]")).to_be_visible()
    node.start().await_ready()
    producer = Producer({"bootstrap.servers": node.bootstrap})
    producer.produce("events", "in the new partition", partition=1)
    assert producer.flush(DEADLINE_S) == 0
    expect(page.locator(VALUES).first).to_have_text("in the new partition")
    expect(page.locator("#more [role=alert]")).to_have_count(0)


def read_many_partitions(page, fill, root, count):
    """The cursor is too long for a link."""
    topic = f"wide-{count}"
    fill(topic, [{"value": str(each), "partition": each % count, "timestamp": each + 1} for each in range(3000)], count)
    longest = []
    page.on("request", lambda request: longest.append(len(request.url)))
    visit(page, f"{root}/topics/{topic}")
    page.get_by_role("button", name="Older").click()
    expect(page.locator(VALUES)).to_have_text([str(each) for each in range(2999, 2899, -1)])
    assert downloaded_values(page) == [str(each) for each in range(3000)]
    choose(page, "from", "live")
    fill(topic, [{"value": "new", "partition": count - 1}])
    expect(page.locator(VALUES)).to_have_text(["new"])
    assert max(longest) < 200


def test_many_partitions_need_no_long_url(page, fill):
    read_many_partitions(page, fill, "", 300)


def test_typed_and_shown_times_share_a_zone_that_can_be_utc(page, fill):
    """One of the two days has another UTC offset than today."""
    days = [datetime(2024, month, 15, 10, tzinfo=BERLIN) for month in (1, 7)]
    times = [day + timedelta(hours=hours) for day in days for hours in range(-2, 4)]
    fill("readings", [{"value": f"{each:%m %H}", "timestamp": int(each.timestamp() * 1000)} for each in times], 1)
    for day in days:
        visit(page, "/topics/readings")
        page.get_by_label("Begin").select_option("time")
        page.get_by_label("Offset or time").fill(f"{day:%F} 10:00")
        page.get_by_text("End time, formats and columns").click()
        submit(page, "Before", f"{day:%F} 12:00")
        expect(page.locator(VALUES)).to_have_text([f"{day:%m} 10", f"{day:%m} 11"])
    expect(page.locator("#records th").first).to_have_text("Time Europe/Berlin")
    expect(page.locator(".when").first).to_have_text("2024-07-15 10:00:00.000")
    assert downloaded_values(page) == ["07 10", "07 11"]
    page.get_by_role("button", name="Europe/Berlin").click()
    with page.expect_navigation():
        page.get_by_role("button", name="Read").click()
    expect(page.locator("#records th").first).to_have_text("Time UTC")
    expect(page.get_by_label("Offset or time")).to_have_value("2024-07-15 08:00")
    expect(page.locator(".when")).to_have_text(["2024-07-15 08:00:00.000", "2024-07-15 09:00:00.000"])
    submit(page, "Before", "2024-07-15 09:00")
    expect(page.locator(VALUES)).to_have_text(["07 10"])
    page.get_by_role("button", name="UTC").click()


def test_aborted_records_are_marked_and_counts_are_upper_bounds(page, fill, node, client):
    fill("ledger", partitions=1)
    producer = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "ledger"})
    producer.init_transactions(DEADLINE_S)
    for value, end in (("a", producer.commit_transaction), ("b", producer.abort_transaction), ("c", None)):
        producer.begin_transaction()
        producer.produce("ledger", value)
        assert producer.flush(DEADLINE_S) == 0
        if end:
            end(60)
    assert list(offsets_at(client, [TopicPartition("ledger", 0)], LATEST).values()) == [5]
    visit(page, "/topics/ledger")
    expect(page.locator(VALUES)).to_have_text(["pending c", "aborted b", "a"])
    expect(page.locator("#facts")).to_contain_text("up to 5 records")
    assert downloaded_values(page, "With uncommitted records") == ["a", "b", "c"]
    page.locator(ROWS).nth(1).click()
    expect(page.locator(".record .facts")).to_contain_text("aborted")
    assert "ledger" in visit(page, "/topics/__transaction_state?q=transactionalId%3Dledger&by=field&in=key")
    expect(page.locator(KEYS).first).to_contain_text('"transactionalId":"ledger"')
    visit(page, "/topics?q=ledger")
    expect(page.locator("#list td").nth(1)).to_have_text("5")


def test_a_compacted_topic_is_read_across_its_gaps(page, fill, client):
    settings = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"}
    old = [{"key": "a" if each else "b", "value": str(each), "timestamp": 1000} for each in range(1000)]
    fill("state", old, 1, **settings)
    fill("state", [{"key": "c", "value": "last"}])
    wait_until(lambda: len(page.request.get("/topics/state/download").text().splitlines()) == 3)
    visit(page, "/topics/state")
    expect(page.locator(VALUES)).to_have_text(["last", "999", "0"])
    expect(page.locator("#facts")).to_contain_text("up to 1,001 records")


# Formats.


def test_formats_apply_to_the_list_the_search_and_a_record(page, fill):
    trace_id = uuid.UUID(int=7)
    records = [
        {"key": struct.pack(">q", key), "value": struct.pack(">d", key / 4), "headers": {"trace": trace_id.bytes}}
        for key in (1, 42, 1234)
    ]
    fill("numbers", [*records, {"key": b"ab" + struct.pack(">q", 0), "value": b"\x08\x96\x01"}], 1)
    visit(page, "/topics/numbers?from=oldest")
    assert page.locator(KEYS).all_text_contents()[:3] == ["int64? 1", "int64? 42", "int64? 1234"]
    page.get_by_text("End time, formats and columns").click()
    for name, value in (("key_format", "int64"), ("value_format", "double"), ("header_format", "uuid")):
        choose(page, name, value)
    expect(page.locator(VALUES)).to_have_text(["0.25", "10.5", "308.5", re.compile("not double")])
    submit(page, "Search", "10.5")
    expect(page.locator(KEYS)).to_have_text(["42"])
    page.locator(ROWS).click()
    expect(page.locator(".headers")).to_contain_text(str(trace_id))
    visit(page, "/topics/numbers?key_format=time-window&value_format=protobuf")
    expect(page.locator(KEYS).first).to_contain_text('{"key":"ab","start":"1970-01-01T00:00:00.000Z"}')
    expect(page.locator(VALUES).first).to_have_text('{"1":150}')
    assert "is not a format" in visit(page, "/topics/numbers?key_format=nonsense")


def test_an_internal_topic_is_decoded_and_warns_before_its_deletion(page, fill, client):
    fill("plain", partitions=1)
    commit(client, "auditors", {TopicPartition("plain", 0): 4711})
    visit(page, "/topics/__consumer_offsets?q=offset%3D4711&by=field")
    expect(page.locator(KEYS)).to_contain_text('"group":"auditors"')
    assert "Every group would lose its offsets" in visit(page, "/topics/__consumer_offsets/delete")
    assert "cannot be trimmed or emptied" in visit(page, "/topics/__consumer_offsets/empty", 400)
    assert "Warning" not in visit(page, "/topics/plain/delete")


# Groups.


def test_offsets_are_deleted_for_one_topic_that_no_member_reads(page, fill, client, node):
    for topic in ("kept", "retired"):
        fill(topic, ["x"], 1)
        commit(client, "billing", {TopicPartition(topic, 0): 0})
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "billing", "enable.auto.commit": False})
    consumer.subscribe(["kept"])
    wait_until(lambda: consumer.poll(0.1))
    page.goto("/group?id=billing")
    page.get_by_role("link", name="Delete offsets").click()
    page.get_by_label("kept").check()
    page.get_by_role("button", name="Preview").click()
    expect(page.get_by_role("alert")).to_contain_text("The group still reads kept")
    page.get_by_label("retired").check()
    page.get_by_role("button", name="Preview").click()
    expect(page.locator("#preview")).to_contain_text("latest, the default, skips 1 unread record")
    page.get_by_role("button", name="Delete the offsets").click()
    page.wait_for_url("**/group?id=billing")
    consumer.close()
    assert list(committed(client, "billing")) == [TopicPartition("kept", 0)]


def test_a_move_says_what_it_skips_and_its_preview_goes_with_an_edit(page, fill, client):
    fill("invoices", [{"value": "x", "partition": each // 1080} for each in range(1085)], 2)
    first, second = (TopicPartition("invoices", each) for each in range(2))
    commit(client, "accounts", {first: 4})
    visit(page, "/group/offsets?id=accounts")
    page.get_by_label("Place").select_option("time")
    page.get_by_label("Time, offset or number").fill("2999-01-01 09:30")
    page.get_by_role("button", name="Preview").click()
    preview = page.locator("#preview")
    expect(preview).to_contain_text("accounts will skip 1,076 unread records of invoices.")
    expect(preview).to_contain_text("The target is after the last record of invoices-0, invoices-1")
    expect(preview).to_be_focused()
    expect(page.locator("[name=zone]")).to_have_value("+01:00")
    assert faults(page) == []
    page.get_by_label("Time, offset or number").fill("2999-01-02 09:30")
    expect(preview).to_have_count(0)
    page.get_by_label("Time, offset or number").press("Enter")
    page.get_by_role("button", name="Set these offsets").dblclick()
    page.wait_for_url("**/group?id=accounts")
    assert {key: each.offset for key, each in committed(client, "accounts").items()} == {first: 1080, second: 5}


def test_unknown_lag_is_not_zero_and_the_explanation_is_whole(page, fill, client):
    fill("visits", [{"value": "x", "partition": each} for each in range(8)], 8)
    commit(client, "reports", {TopicPartition("visits", 0): 1})
    visit(page, "/group?id=reports")
    expect(page.locator("#now-1")).to_have_text("not known")
    commit(client, "reports", {TopicPartition("visits", each): 0 for each in range(6)})
    visit(page, "/group?id=reports")
    expect(page.locator("#now-1")).to_have_text("at least 6")
    expect(page.locator("#explanation li").last).to_contain_text("no offset in 2 partitions")
    # The card grows with its text. Its height in pixels depends on the fonts, so only clipping is checked.
    height, visible = page.locator("#explanation").evaluate("each => [each.scrollHeight, each.clientHeight]")
    assert height == visible > 0
    for each in ("/", "/groups", "/topics/visits/groups"):
        page.goto(each)
        expect(page.locator("tr", has_text="reports")).to_contain_text("at least 6")


# Layout.


def test_a_stack_trace_keeps_its_lines_and_gets_the_whole_width(page, fill):
    fill("failed", [{"value": "x", "headers": {"kafka_dlt-exception-stacktrace": TRACE}}], 1)
    visit(page, "/topics/failed")
    page.locator(ROWS).click()
    assert page.locator(".headers pre").text_content() == TRACE
    assert page.locator(".headers pre").bounding_box()["width"] > 0.9 * page.locator(".record").bounding_box()["width"]


def test_settings_fit_a_phone(browser, address, fill):
    fill("tuned", partitions=1, **{"message.timestamp.after.max.ms": "9223372036854775806"})
    with tab(browser, address, **PHONE) as page:
        for each in ("/topics/tuned/settings", "/nodes/1"):
            visit(page, each)
            edges = page.locator(".settings td").evaluate_all("all => all.map((e) => e.offsetLeft + e.scrollWidth)")
            assert 0 < max(edges) <= PHONE["viewport"]["width"]
            assert page.locator(".wide").evaluate("each => each.scrollWidth == each.clientWidth")


# Behind a proxy.


def use_base_path(page, topic):
    """`tab` fails the test at any request outside /kafka."""
    visit(page, "/kafka/topics/?sort=name")
    log_in(page, "secret")
    assert page.url.endswith("/kafka/topics?sort=name")
    page.get_by_role("link", name="New topic").click()
    page.get_by_label("Name").fill(topic)
    page.get_by_role("button", name="Create").click()
    page.get_by_role("link", name="Produce").click()
    page.get_by_label("Value", exact=True).fill('href="/topics"')
    page.get_by_role("button", name="Write").click()
    page.get_by_role("link", name="Records").click()
    page.locator(ROWS).click()
    expect(page.locator(".record pre").first).to_have_text('href="/topics"')
    page.get_by_role("button", name="Theme").click()
    assert "Last checked" in visit(page, "/kafka")
    assert {each["path"] for each in page.context.cookies()} == {"/kafka"}


@pytest.fixture(scope="module")
def under_base_path(node, tmp_path_factory):
    password = tmp_path_factory.mktemp("console") / "password"
    password.write_text("secret")
    with serving("console", "-b", node.bootstrap, "--base-path", "/kafka/", "--password-file", str(password)) as found:
        yield found


def test_under_a_base_path_no_link_leaves_it(browser, under_base_path):
    with tab(browser, under_base_path) as page:
        use_base_path(page, "prefixed")
        page.context.clear_cookies()
        page.wait_for_url("**/kafka/login*")


def test_a_thousand_partitions_behind_nginx_as_the_manual_configures_it(browser, under_base_path, fill, tmp_path):
    program = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
    needs_tool(program is not None, "nginx: apt install nginx-light")
    (port,) = free_ports(1)
    location = (ROOT / "docs/develop/console.md").read_text().split("```nginx")[1].partition("```")[0]
    location = location.replace("http://127.0.0.1:8080", under_base_path.removesuffix("/kafka"))
    paths = "".join(f"{each}_temp_path {each};" for each in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (tmp_path / "nginx.conf").write_text(
        "daemon off; master_process off; pid pid; events {} "
        f"http {{ access_log off; {paths} server {{ listen 127.0.0.1:{port}; {location} }} }}"
    )
    with subprocess.Popen([str(program), "-p", tmp_path, "-c", "nginx.conf", "-e", "stderr"]) as nginx:
        try:
            wait_until((tmp_path / "pid").exists)
            with tab(browser, f"http://127.0.0.1:{port}/kafka") as page:
                use_base_path(page, "proxied")
                read_many_partitions(page, fill, "/kafka", 1000)
        finally:
            nginx.terminate()


def test_envelopes_are_unwrapped_and_fold_and_columns_are_remembered(page, fill):
    key, change = "0f8fad5b-d9cb-469f-a165-70867728950e", {"before": None, "after": {"city": "Oslo"}, "op": "c"}
    stored = json.dumps({"schema": {"type": "struct"}, "payload": change})
    fill("changes", [{"key": key, "value": stored}], 1)
    fill("unchanged", ["x"], 1)
    visit(page, "/topics/changes")
    expect(page.locator(VALUES)).to_have_text('insert {"city": "Oslo"}')
    assert page.locator(KEYS).evaluate("cell => cell.scrollWidth <= cell.clientWidth")
    page.locator(VALUES).click()
    value = page.locator(".record pre").first
    assert json.loads(value.text_content()) == json.loads(stored) and "struct" not in value.inner_text()
    for fold in value.locator(".fold").all()[:2]:
        fold.click()
    assert "struct" in value.inner_text() and "Oslo" not in value.inner_text()
    assert page.request.get("/topics/changes/records/0/0/value").text() == stored
    page.get_by_text("End time, formats and columns").click()
    page.get_by_label("JSON fields as columns").fill("payload.after.city")
    page.get_by_label("Size as a column").click()
    page.wait_for_url("**size=1")
    assert "1 byte" in visit(page, "/topics/unchanged?size=1") and "1 bytes" not in page.content()
    assert "payload" not in visit(page, "/topics/unchanged")
    page.goto("/topics/changes", wait_until="commit")
    expect(page.locator(ROWS)).to_contain_text(re.compile(rf"Oslo\s*{len(key + stored)} bytes"))
    page.wait_for_load_state()
    page.get_by_label("JSON fields as columns").fill("")
    page.get_by_label("Size as a column").click()
    page.wait_for_url(lambda url: "size" not in url)
    visit(page, "/topics/changes")
    expect(page.locator("#records th")).to_have_count(5)
