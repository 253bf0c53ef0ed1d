"""Users log in after an incident has ended and the node has restarted. A "minute" of the series takes a second."""

import csv
import json
import re
import tarfile
from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.series import ask_series, with_series_access
from client.settings import Settings
from client.topics import NewTopic
from gateway.console.serving import console_of
from protocol.extensions.files import TIME_SERIES
from protocol.extensions.series_call import MINUTES, ReadSeries
from protocol.ids import TopicPartition
from tests.features.console import shop
from tests.features.console.browser import faults, log_in, serving, tab, visit
from tests.features.console.secured import PLAIN_PASSWORD, PLAIN_USER, secured
from tests.support.asgi import ask
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import produce
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

BACKLOGS = {"billing": ("orders", 70), "payroll": ("salaries", 4000)}
QUICK = {"barnabas.series.interval.ms": "1000", "barnabas.lag.sample.interval.ms": "200"}


def read_last_minutes(node):
    addresses = parse_addresses(node.bootstrap)
    with Client(addresses, with_series_access(Settings())) as client:
        return ask_series(client, addresses[0], ReadSeries(resolution=MINUTES, count=2, with_groups=True))


def count_lagging(node):
    return [len(each.groups.lags) // 4 for each in read_last_minutes(node).points if each.groups]


@pytest.fixture(scope="module")
def after_incident(tmp_path_factory):
    """Yields the node and the address of its console."""
    port, users_port = free_ports(2)
    settings = secured(port, users_port) | QUICK
    plain = "listener.name.users.plain.sasl.jaas.config"
    settings[plain] = settings[plain].replace(";", f' user_admin="{PLAIN_PASSWORD}";')
    with running_node(tmp_path_factory.mktemp("history"), settings) as node:
        Commands(node.bootstrap).text(f"acl allow User:{PLAIN_USER} consume topic orders group billing")
        # With a whole second in their point, the rate of the records is at most their number.
        wait_until(lambda: len(read_last_minutes(node).points) == 2)
        with Client(parse_addresses(node.bootstrap)) as client:
            for group, (topic, count) in BACKLOGS.items():
                shop.create(client, NewTopic(topic, 1))
                produce(node.bootstrap, topic, [b"x"] * count)
                commit(client, group, {TopicPartition(topic, 0): 0})
            wait_until(lambda: 2 in count_lagging(node))
            for group, (topic, count) in BACKLOGS.items():
                commit(client, group, {TopicPartition(topic, 0): count})
        file = node.data / TIME_SERIES
        wait_until(lambda: count_lagging(node) == [0, 0] and file.exists())
        size = file.stat().st_size
        wait_until(lambda: file.stat().st_size > size)
        assert node.stop() == 0
        node.check_files()
        node.start()
        wait_until(lambda: not read_last_minutes(node).is_loading)
        with serving("console", "-b", f"127.0.0.1:{users_port}") as address:
            yield node, address


def read_moments(page, title):
    return json.loads(
        page.get_by_role(
            "img", name=re.compile(f"^{title}, (over the last (hour|day|week)|in the selected)")
        ).get_attribute("data-moments")
    )


def find_peak(page, title):
    """Returns the highest number of a chart, with its position."""
    texts = [(text.split("\n")[0].removeprefix("at least "), x) for x, _, text, _ in read_moments(page, title)]
    return max((float(text.removesuffix("/s").replace(",", "")), x) for text, x in texts if text != "no data")


def test_an_operator_sees_the_incident_and_the_restart(browser, after_incident):
    with tab(browser, after_incident[1]) as page:
        page.goto("/")
        log_in(page, PLAIN_PASSWORD, "admin")
        expect(page.locator(".wait")).to_have_count(0)
        assert find_peak(page, "Lag of all groups")[0] == 4070
        page.get_by_role("link", name="Day").click()
        page.wait_for_url("**/?range=day")
        texts = [each[2] for each in read_moments(page, "Records written")]
        assert "broker 1 started" in texts[0] and sum("broker 1 started" in each for each in texts) == 2
        expect(page.locator("#behind tbody tr").first).to_have_text("payrollEmpty04,000")
        page.get_by_role("link", name="payroll").click()
        page.wait_for_url("**/group?id=payroll&range=day")
        expect(page.locator("#now-1")).to_have_text("0")
        assert find_peak(page, "Lag")[0] == 4000
        page.get_by_role("img", name="Lag").hover(position={"x": 5, "y": 9})
        expect(page.locator(".pointed").first).to_contain_text(re.compile(r":\d\d to \d\d:"))
        visit(page, "/nodes?range=week")
        assert any("MB" in each[2] for each in read_moments(page, "Memory"))
        assert not faults(page)


def test_dragging_zooms_to_a_range_that_the_url_keeps(browser, after_incident):
    with tab(browser, after_incident[1]) as page:
        page.goto("/")
        log_in(page, PLAIN_PASSWORD, "admin")
        chart = page.get_by_role("img", name="Lag of all groups")
        expect(page.locator(".scale").nth(1)).to_have_text("5k2.5k0")
        expect(page.locator(".axis").first.locator("span").nth(1)).to_have_text(re.compile(r"\d\d:\d\d"))
        page.evaluate("isPressed = true")  # As during a drag, the page no longer replaces its charts.
        times, box = [each[1] for each in read_moments(page, "Lag of all groups")], chart.bounding_box()
        page.mouse.move(box["x"] + box["width"] / 2, box["y"] + 9)
        page.mouse.down()
        page.mouse.move(box["x"] - 20, box["y"] + 9)
        page.mouse.up()
        page.wait_for_url(re.compile(r"range=\d+-\d+$"))
        start_ms, end_ms = map(int, page.url.rpartition("=")[2].split("-"))
        assert start_ms == times[0] and abs(end_ms - times[len(times) // 2]) <= 2000
        page.get_by_role("link", name="Topics", exact=True).click()
        page.wait_for_url(f"**/topics?range={start_ms}-{end_ms}")
        assert [each[1] for each in read_moments(page, "Records written")] == list(range(start_ms, end_ms, 1000))
        assert not faults(page)
        page.get_by_role("link", name="Reset zoom").click()
        page.wait_for_url("**/topics")
        assert "No data in this range" in visit(page, "/topics?range=1000-2000")


def test_a_restricted_user_sees_no_other_names_or_totals(browser, after_incident):
    with tab(browser, after_incident[1]) as page:
        page.goto("/topics?range=day")
        log_in(page, PLAIN_PASSWORD, PLAIN_USER)
        find_peak(page, "Records written")
        assert "request = DescribeLogDirs" not in after_incident[0].log_text()
        for path, title in (("/", "Records written"), ("/topics", "Records written"), ("/groups", "Lag of all groups")):
            page.goto(f"{path}?range=day")
            assert 0 < find_peak(page, title)[0] <= 70
            assert "payroll" not in page.content() and "salaries" not in page.content()
        assert "need the permission to describe the cluster" in visit(page, "/nodes")
        expect(page.locator(".plot")).to_have_count(0)


def test_the_page_of_a_group_causes_no_failed_requests(after_incident):
    addresses = parse_addresses(after_incident[0].bootstrap)
    app = console_of(addresses, Settings())

    def await_points():
        """Returns the failed requests so far, once a whole further sample has been taken."""
        call = ReadSeries(resolution=MINUTES, count=1000, with_node=True)
        with Client(addresses, with_series_access(Settings())) as client:
            count = ask_series(client, addresses[0], call).recorded_samples
            wait_until(lambda: ask_series(client, addresses[0], call).recorded_samples >= count + 2)
            return sum(each.node.failed_requests for each in ask_series(client, addresses[0], call).points if each.node)

    def get_status(path):
        with ThreadPoolExecutor(1) as thread:  # Playwright's event loop may be running on this one.
            return thread.submit(ask, app, f"{path}?id=billing").result().status

    assert get_status("/group") == 200
    before = await_points()
    assert [get_status(path) for path in ("/group", "/group/explanation")] == [200, 200]
    assert await_points() == before


def test_the_bundle_has_the_series(after_incident, tmp_path):
    Commands(after_incident[0].bootstrap).text(f"bundle -o {tmp_path}/bundle.tar.gz")
    with tarfile.open(tmp_path / "bundle.tar.gz") as archive:
        for span in ("day", "week"):
            text = archive.extractfile(f"barnabas-bundle/brokers/1/series-{span}.csv").read().decode()
            rows = list(csv.DictReader(text.splitlines()))
            assert sum(float(each["records_written"] or 0) for each in rows) == 4070
            assert max(float(each["lag"] or 0) for each in rows) == 4070
