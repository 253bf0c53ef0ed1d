"""Pages that stay open in a real Chromium while a node is killed and returns."""

import re
import time
from contextlib import ExitStack
from typing import Final

import pytest
from playwright.sync_api import expect

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.produce import write_record
from client.topics import NewTopic
from client.users import NewPassword, alter_passwords
from common.times import now_ms
from protocol.ids import TopicPartition
from protocol.records.record import Record
from protocol.sasl.scram import MECHANISMS
from tests.features.console import shop
from tests.features.console.browser import serving, tab, visit
from tests.support.cluster import COMBINED, Cluster, running_cluster

pytestmark = pytest.mark.long

AGREEMENT_S: Final = 15
"""How long a page may still contradict the overview."""
WHILE_DOWN: Final = {
    "/findings": "Node 3 .*is down",
    "/topics": "3 not in sync",
    "/topics/orders": "3 not in sync",
    "/topics/orders/charts": "3 not in sync",
    "/topics/orders/partitions": "3 not in sync",
    "/topics/orders/settings": "3 not in sync",
    "/topics/lonely/groups": r"at least 2\b",
    "/groups": r"at least 2\b",
    "/group?id=billing": "lag not known in 1 partition",
    "/nodes": r"Broker 3\s*down",
    "/nodes/quorum": r"3\s*voter\s*down",
    "/nodes/directories": "Broker 3 is down, so its directories are missing",
    # A refresh that has begun just before the kill waits for the broker, and reports that it is "not there".
    "/nodes/3": "out of date.*Broker 3 is (down|not there)",
    "/access/users": "Broker 3 is down or unreachable",
    "/access/connections": "Broker 3 is down or unreachable",
    "/access/audit": "The history of the other nodes",
}
"""The pages whose content depends on node 3, each with a pattern that it shows only while that node is down."""


def prepare(bootstrap):
    with Client(parse_addresses(bootstrap)) as client:
        shop.create(client, NewTopic("orders", 3, 3), NewTopic("lonely", 3, 1))
        partitions = [TopicPartition("lonely", number) for number in range(3)]
        for each in partitions:
            write_record(client, each, Record(0, now_ms(), None, b"unread", []))
        commit(client, "billing", dict.fromkeys(partitions, 0))
        alter_passwords(client, "shop", {MECHANISMS["SCRAM-SHA-256"]: NewPassword("secret", 4096)})


def list_contradictions(pages, *, is_down):
    """Returns the text of each page that still contradicts the overview after AGREEMENT_S."""
    until_s, found = time.monotonic() + AGREEMENT_S, {}
    for address, page in pages.items():
        main = page.locator("main")
        check = expect(main).to_contain_text if is_down else expect(main).not_to_contain_text
        left_ms = max(1000, 1000 * (until_s - time.monotonic()))
        try:
            check(re.compile(WHILE_DOWN[address]), use_inner_text=True, timeout=left_ms)
        except AssertionError:
            found[address] = main.inner_text()
    return found


def test_no_open_page_contradicts_the_overview(browser, tmp_path):
    extra = {"min.insync.replicas": "2", "offsets.topic.replication.factor": "3"}
    with ExitStack() as stack:
        cluster = stack.enter_context(running_cluster(Cluster(tmp_path, dict.fromkeys((1, 2, 3), COMBINED), extra)))
        first, _, third = cluster.brokers
        prepare(first.bootstrap)
        console = stack.enter_context(serving("console", "-b", first.bootstrap))
        pages = {each: stack.enter_context(tab(browser, console)) for each in ("/", *WHILE_DOWN)}
        for address, page in pages.items():
            visit(page, address)
        overview = pages.pop("/")
        before = list_contradictions(pages, is_down=False)

        third.kill()
        expect(overview.locator("#facts")).to_contain_text("2 of 3 nodes up")
        while_down = list_contradictions(pages, is_down=True)
        expect(pages["/access/connections"].locator("#list")).not_to_contain_text("1, 2, 3")

        third.start()
        expect(overview.locator("#facts")).to_contain_text("3 of 3 nodes up")
        expect(overview.locator("#findings")).not_to_contain_text(re.compile("Checking the cluster|is down|in sync"))
        after = list_contradictions(pages, is_down=False)
        assert not (before or while_down or after), f"{before=}\n{while_down=}\n{after=}"
        for page in pages.values():
            expect(page.locator("#stale")).to_be_hidden()
