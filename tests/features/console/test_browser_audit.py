"""The page of administrative changes, in a real Chromium."""

import pytest
from playwright.sync_api import expect

from client.users import NewPassword, alter_passwords, describe_passwords
from protocol.sasl.scram import MECHANISMS
from tests.features.console.browser import PHONE, faults, log_in, serving, tab, visit
from tests.features.console.secured import PLAIN_PASSWORD, PLAIN_USER
from tests.features.console.tour import MARKUP
from tests.support.kafka_commands import Commands
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


def test_an_administrator_sees_the_changes_and_others_do_not(browser, served, tmp_path, request, monkeypatch):
    run = Commands(served.bootstrap)
    with served.connect() as client:
        for mechanism in MECHANISMS.values():
            alter_passwords(client, "admin", {mechanism: NewPassword("secret", 4096)})
        wait_until(lambda: len(describe_passwords(client).get("admin", ())) == len(MECHANISMS))
    run.text("topic create mails")
    monkeypatch.setenv("SUDO_USER", MARKUP)
    run.text("topic create orders -p 2 -c segment.ms=600000")
    wait_until(lambda: "orders" in run.text("topic list"))
    monkeypatch.setenv("SUDO_USER", "ann")  # The console inherits it, but its users are other people.
    run.text("config set topic orders segment.ms=700000")
    run.text("group seek billing -t orders --to end -y")
    (tmp_path / "users").write_text("security.protocol=SASL_PLAINTEXT\n")
    with (
        serving("console", "-b", served.for_users, "--command-config", str(tmp_path / "users")) as address,
        tab(browser, address, timezone_id="Asia/Tokyo") as page,
    ):
        visit(page, "/topics/orders/extend")
        log_in(page, "secret", "admin")
        page.get_by_role("button", name="Add", exact=True).click()
        page.wait_for_url(lambda url: "/extend" not in url)
        visit(page, "/access/users")
        page.get_by_role("link", name="Audit log").click()
        if "apache-kafka" in request.node.name:
            expect(page.locator("#list")).to_contain_text("Broker 1 runs Apache Kafka")
            expect(page.locator("#completeness")).not_to_contain_text("complete")
            return
        rows = page.locator("#list tbody tr")
        expect(rows.first).to_contain_text("add-partitions topic=orders partitions=3 old_partitions=2")
        expect(rows.first.locator("td").nth(1)).to_have_text("admin")
        expect(page.locator("#completeness")).to_contain_text("when node 1 started with an empty history")
        assert faults(page) == []
        page.get_by_label("Topic", exact=True).fill("orders")
        page.get_by_role("button", name="Show").click()
        expect(rows).to_have_count(4)
        expect(rows.nth(2)).to_contain_text("segment.ms=11m 40s (was 10m)")
        expect(rows.last).to_contain_text(f"claims to be {MARKUP}")
        page.get_by_label("User", exact=True).fill("ann")
        page.get_by_label("Since").fill("1h")
        page.get_by_role("button", name="Show").click()
        expect(rows).to_have_count(2)
        page.get_by_label("Until").fill("2020-01-31 09:30")
        page.get_by_role("button", name="Show").click()
        expect(page.get_by_text("The time range is empty")).to_be_visible()
        page.get_by_label("Since").fill("")
        page.get_by_role("button", name="Show").click()
        expect(page.get_by_text("No matching change")).to_be_visible()
        assert "until_zone=%2B09%3A00" in page.url
        assert "is not a time" in visit(page, "/access/audit?since=soon")

        with tab(browser, address, **PHONE) as phone:
            visit(phone, "/access/audit")
            log_in(phone, PLAIN_PASSWORD, PLAIN_USER)
            text = visit(phone, "/access/audit")
            assert "alter" in text.lower() and "orders" not in text and "complete" not in text
            phone.context.clear_cookies()
            visit(phone, "/access/audit")
            log_in(phone, "secret", "admin")
            assert "orders" in visit(phone, "/access/audit") and faults(phone) == []
