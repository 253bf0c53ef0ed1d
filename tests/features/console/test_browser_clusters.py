"""Other clusters in a real Chromium: an empty one, one with certificates and a node that is down, and a large one."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from client.addresses import parse_addresses
from client.client import Client
from client.settings import settings_of
from client.topics import NewTopic, topic_names
from tests.features.console import shop
from tests.features.console.browser import PHONE, faults, log_in, serving, tab, visit
from tests.features.console.conftest import Served
from tests.features.console.tour import EMPTY, OF_TOPIC
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.node import running_node
from tests.support.secured_cluster import ADMIN, PASSWORD, SecuredCluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


def test_the_console_of_an_empty_node(browser: Browser, tmp_path: Path) -> None:
    with running_node(tmp_path, {"console.port": "0"}) as node:
        address = wait_until(lambda: re.search(r"console is at (http://[\d.:]+)", node.log_text()))[1]
        with tab(browser, address) as page:
            for each, text in EMPTY.items():
                assert text in visit(page, each), each
                assert each not in ("/", "/topics") or faults(page) == []
            assert "has no authorizer" in visit(page, "/access/acls")
            assert "--schema-registry" in visit(page, "/schemas", 404)
            assert faults(page) == []


def test_certificates_logins_over_tls_and_a_node_that_is_down(browser: Browser, tmp_path: Path) -> None:
    with running_cluster(SecuredCluster(tmp_path / "cluster")) as cluster:
        assert isinstance(cluster, SecuredCluster)
        first, second, third = cluster.brokers
        trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(cluster.authority.file)}
        key = {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(cluster.authority.issue(ADMIN))}
        by_certificate = {"security.protocol": "SSL", **trust, **key}
        for name, properties in (("own", by_certificate), ("users", {"security.protocol": "SASL_SSL", **trust})):
            (tmp_path / name).write_text("".join(f"{key}={text}\n" for key, text in properties.items()))
        (tmp_path / "password").write_bytes("\ufeffoffen, Sesam\r\n".encode())
        bootstrap = re.findall(r"BROKERS://([^,]+)", first.extra["listeners"])[0]
        with Client(parse_addresses(bootstrap), settings_of(by_certificate)) as client:
            shop.create(client, NewTopic("safe", 3, 3), NewTopic("lonely", 3, 1))

        with (
            serving("console", "-b", first.bootstrap, "--command-config", str(tmp_path / "users")) as address,
            tab(browser, address) as page,
        ):
            visit(page, "/topics")
            log_in(page, PASSWORD, ADMIN)
            expect(page.get_by_text("lonely")).to_be_visible()

        own = ("--command-config", str(tmp_path / "own"), "--password-file", str(tmp_path / "password"))
        with serving("console", "-b", bootstrap, *own) as address, tab(browser, address) as page:
            assert "the console's password" in visit(page, "/topics")
            page.get_by_label("Password").fill("wrong")
            page.keyboard.press("Enter")
            expect(page.get_by_role("alert")).to_contain_text("Wrong password")
            log_in(page, "offen, Sesam")
            third.kill()
            expect(page.get_by_text("1 without a leader")).to_be_visible()
            expect(page.get_by_text("3 not in sync")).to_be_visible()
            for each in (*EMPTY, *(f"/topics/lonely{path}" for path in OF_TOPIC)):
                visit(page, each)
            for each, text in (("/", "critical"), ("/nodes", "down"), ("/topics/lonely", "Without a leader")):
                assert text in visit(page, each)
                assert faults(page) == []
            first.kill()
            second.kill()
            expect(page.locator("#stale, #silent .problem").locator("visible=true").first).to_be_visible()


WATCH_FOR_CONTRADICTIONS = """() => {
    window.contradictions = [];
    new MutationObserver(() => {
        const text = document.querySelector("main").textContent;
        const isHealthy = text.includes("Nothing is wrong");
        if (text.includes("0 of 3") || (isHealthy && !text.includes("3 of 3"))) contradictions.push(text);
    }).observe(document.body, { childList: true, subtree: true });
}"""


def test_the_overview_agrees_with_itself_while_nodes_fail_and_return(browser, tmp_path):
    extra = {"barnabas.series.interval.ms": "1000", "min.insync.replicas": "2", "offsets.topic.replication.factor": "3"}
    with running_cluster(Cluster(tmp_path, dict.fromkeys((1, 2, 3), COMBINED), extra)) as cluster:
        first, second, third = cluster.brokers
        with Client(parse_addresses(first.bootstrap)) as client:
            shop.create(client, NewTopic("orders", 3, 3))
        with serving("console", "-b", first.bootstrap) as address, tab(browser, address, **PHONE) as page:
            visit(page, "/")
            header, card = page.locator("#facts"), page.locator("#findings")
            expect(card).to_contain_text("Nothing is wrong")
            page.evaluate(WATCH_FOR_CONTRADICTIONS)
            second.kill()
            expect(header).to_contain_text("2 of 3 nodes up")
            expect(card.locator("summary", has_text="Node 2")).to_be_in_viewport()
            with tab(browser, address) as nodes:
                visit(nodes, "/nodes")
                expect(nodes.locator("tr", has_text="Broker 2")).to_contain_text("down")
                expect(nodes.locator(".legend .line-2")).to_have_text("Broker 3")
            third.kill()
            expect(header).to_contain_text("1 of 3 nodes up")
            expect(card.locator("summary", has_text="Nodes 2 and 3")).to_be_in_viewport()
            assert faults(page) == []
            second.start()
            third.start()
            expect(card).to_contain_text("Nothing is wrong")
            assert page.evaluate("contradictions") == []


def test_five_thousand_topics(browser: Browser, served: Served) -> None:
    with served.connect() as client:
        shop.create_many(client, 5000)
        assert len(topic_names(client)) == 5000
    with serving("console", "-b", served.bootstrap) as address, tab(browser, address) as page:
        for each in (*EMPTY, *(f"/topics/topic-4999{path}" for path in OF_TOPIC)):
            visit(page, each)
            assert faults(page) == []
        assert "5,000 topics, page 1 of 50" in visit(page, "/topics")
        page.get_by_label("Find a topic").fill("-499")
        expect(page.locator("#list tbody tr")).to_have_count(10)
