"""The forms in a real Chromium: with a named login, with one that only reads, and on a phone."""

from typing import Final

import pytest
from playwright.sync_api import expect

from client.groups import commit, committed
from client.produce import write_record
from client.topics import NewTopic, delete_topics, topic_names
from client.users import NewPassword, alter_passwords, describe_passwords
from common.times import now_ms
from protocol.ids import TopicPartition
from protocol.records.record import Record
from protocol.sasl.scram import MECHANISMS
from tests.features.console import shop
from tests.features.console.browser import PHONE, faults, log_in, serving, tab, visit
from tests.features.console.offers import list_offered
from tests.support.kafka_commands import Commands
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.extended, pytest.mark.parametrize("served", ["barnabas"], indirect=True)]

INVOICES: Final = TopicPartition("invoices", 0)
LIST_UNREADABLE: Final = """() => {
    const hidden = [...document.querySelectorAll("main td")].filter((cell) => {
        const { width, right } = cell.getBoundingClientRect();
        return cell.textContent.trim() && (!width || right > innerWidth);
    });
    const broken = [...document.querySelectorAll("main td bdi")].filter(
        (name) => /^\\w{1,20}$/.test(name.textContent) && name.getClientRects().length > 1,
    );
    return [...hidden, ...broken].map((each) => each.outerHTML);
}"""
"""Returns the cells that are hidden or beyond the screen, and the short names that break across lines."""


@pytest.fixture(scope="module")
def address(served):
    with served.connect() as client:
        for user in ("admin", "auditor"):
            alter_passwords(client, user, {MECHANISMS["SCRAM-SHA-256"]: NewPassword("secret", 4096)})
        wait_until(lambda: "auditor" in describe_passwords(client))
        shop.create(client, NewTopic("invoices", 1))
        for _ in range(3):
            write_record(client, INVOICES, Record(0, now_ms(), None, b"x", []))
        commit(client, "accounts", {INVOICES: 2})
    run = Commands(served.bootstrap)
    run.text("acl allow User:auditor describe,describe-configs cluster topic * group *")
    run.text("acl deny User:auditor write topic invoices --from 10.0.0.7")
    run.text("quota set user auditor producer_byte_rate=1MB")
    with serving("console", "-b", served.for_users) as found:
        yield found


def press(page, text):
    page.get_by_role("button", name=text, exact=True).click()


@pytest.mark.parametrize("screen", [pytest.param({}, marks=pytest.mark.long), PHONE], ids=["desk", "phone"])
def test_an_administrator_uses_the_forms(browser, served, address, screen):
    name = "phone" if screen else "desk"
    with tab(browser, address, **screen) as page, served.connect() as client:
        preview = page.get_by_role("region", name="Preview")
        visit(page, "/new-topic")
        log_in(page, "secret", "admin")
        page.get_by_label("Name").fill(name)
        page.get_by_label("Old records").select_option("compact")
        page.get_by_label("Settings").fill("retention.ms=1d")
        press(page, "Create")
        expect(preview).to_contain_text("retention.ms has no effect")
        assert faults(page) == []
        press(page, "Create anyway")
        page.wait_for_url(f"**/topics/{name}")

        Commands(served.bootstrap).text(f"topic protect {name}")
        expect(page.get_by_text("It cannot be emptied or deleted until")).to_be_visible()
        visit(page, f"/topics/{name}/setting?key=barnabas.protected")
        page.get_by_label("Value").fill("false")
        press(page, "Set")
        expect(preview).to_contain_text("Any client with the permission can then delete")
        assert faults(page) == []
        press(page, "End the protection")
        page.get_by_role("link", name="Delete", exact=True).click()
        press(page, "Delete the topic")
        page.wait_for_url("**/topics")

        visit(page, "/access/quotas")
        page.get_by_role("link", name="Change").click()
        page.get_by_label("Limit").fill("2MB")
        assert faults(page) == []
        press(page, "Set")
        expect(page.locator("#list tbody tr")).to_have_text(["user auditor producer_byte_rate 2 MB/s Change Remove"])

        commit(client, "accounts", {INVOICES: 2})
        visit(page, "/group/offsets?id=accounts")
        press(page, "Preview")
        expect(preview).to_contain_text("Reads again")
        assert page.evaluate(LIST_UNREADABLE) == [] and faults(page) == []
        press(page, "Set these offsets")
        page.wait_for_url("**/group?id=accounts")
        assert committed(client, "accounts")[INVOICES].offset == 0
        page.go_back()
        expect(page.get_by_role("heading", name="Set offsets")).to_be_visible()

        visit(page, f"/access/audit?user=admin&topic={name}")
        expect(page.locator("#list")).to_contain_text("retention.ms=1d")
        expect(page.get_by_text("As of")).to_be_visible()


def test_a_phone_hides_nothing_that_changes_the_meaning_of_a_row(browser, address):
    wanted = {
        "/access/acls": "10.0.0.7",
        "/access/connections?all=1": "barnabas",
        "/access/users": "auditor",
        "/access/quotas": "auditor",
        "/access/audit": "ANONYMOUS",
        "/groups": "accounts",
        "/group?id=accounts": "no member",
    }
    with tab(browser, address, **PHONE) as page:
        visit(page, "/")
        log_in(page, "secret", "admin")
        for each, text in wanted.items():
            assert text in visit(page, each), each
            assert page.evaluate(LIST_UNREADABLE) == [], each
            assert faults(page) == []


def test_a_login_that_only_reads_is_offered_no_form_and_changes_nothing(browser, served, address):
    with tab(browser, address, **PHONE) as page:
        visit(page, "/")
        log_in(page, "secret", "auditor")
        for each in ("/topics", "/topics/invoices/settings", "/group?id=accounts", "/access/quotas", "/access/acls"):
            visit(page, each)
            assert list_offered(page.content()) == set(), each
        visit(page, "/new-topic")
        page.get_by_label("Name").fill("forbidden")
        page.get_by_label("Settings").fill("retention.ms=1d")
        press(page, "Create")
        expect(page.get_by_role("alert")).to_contain_text("an administrator can grant it")
        expect(page.get_by_label("Name")).to_have_value("forbidden")
        assert faults(page) == []
    with served.connect() as client:
        assert "forbidden" not in topic_names(client)


def test_live_stops_when_its_topic_is_deleted(browser, served, address):
    with tab(browser, address) as page, served.connect() as client:
        shop.create(client, NewTopic("passing", 1))
        visit(page, "/topics/passing?from=live")
        log_in(page, "secret", "admin")
        expect(page.get_by_role("button", name="Stop")).to_be_visible()
        delete_topics(client, ["passing"])
        expect(page.get_by_role("link", name="Go on")).to_be_visible()
        expect(page.locator("#more [role=alert]")).to_contain_text("passing")
        expect(page.locator("main")).not_to_contain_text("UNKNOWN_TOPIC")
