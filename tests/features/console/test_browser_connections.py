"""The page of connections, and the warnings before a user is locked out, in a real Chromium."""

import pytest
from playwright.sync_api import expect

from client.addresses import parse_addresses
from client.client import Client
from client.settings import settings_of
from client.users import NewPassword, alter_passwords, describe_passwords
from protocol.sasl.scram import MECHANISMS
from tests.features.console.browser import PHONE, faults, log_in, serving, tab, visit
from tests.features.console.tour import MARKUP
from tests.features.operations.test_connections import PASSWORD, build_login
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


def test_an_administrator_sees_the_applications_and_others_do_not(browser, served, tmp_path, request):
    def connect(user, client_id):
        client = Client(parse_addresses(served.for_users), settings_of(build_login(user) | {"client.id": client_id}))
        client.view()
        return client

    with served.connect() as client:
        for user in ("admin", "shop", "reports"):
            for mechanism in MECHANISMS.values():
                alter_passwords(client, user, {mechanism: NewPassword(PASSWORD, 4096)})
        wait_until(lambda: len(describe_passwords(client).get("reports", ())) == len(MECHANISMS))
    (tmp_path / "users").write_text("security.protocol=SASL_PLAINTEXT\n")
    with (
        connect("shop", "checkout"),
        connect("shop", "checkout"),
        connect("reports", MARKUP),
        serving("console", "-b", served.for_users, "--command-config", str(tmp_path / "users")) as address,
        tab(browser, address) as page,
    ):
        visit(page, "/access/users")
        log_in(page, PASSWORD, "admin")
        if "apache-kafka" in request.node.name:
            expect(page.get_by_role("row", name="shop")).to_contain_text("unknown")
            for each in ("/access/connections", "/access/users/delete?name=shop"):
                assert "Broker 1 runs Apache Kafka" in visit(page, each)
            return
        rows = page.locator("#list tbody tr")
        page.get_by_role("link", name="2 from 127.0.0.1").click()
        expect(page.get_by_text("Only the user")).to_be_visible()
        expect(rows).to_have_count(1)
        page.get_by_label("Single connections").check()
        expect(rows).to_have_count(2)
        assert MARKUP in visit(page, "/access/connections")
        expect(rows).to_have_count(2)  # The console itself is not listed.
        assert faults(page) == []
        page.get_by_label("Nodes and tools").check()
        expect(page.get_by_text("barnabas-console")).to_be_visible()
        page.get_by_role("searchbox").fill("checkout")
        expect(rows).to_have_count(1)
        assert "will be locked out: checkout" in visit(page, "/access/users/delete?name=shop")
        assert f"will need the new password: {MARKUP}" in visit(page, "/access/users/password?name=reports")
        assert "Warning" not in visit(page, "/access/users/password?name=admin")

        with tab(browser, address, **PHONE) as phone:
            visit(phone, "/access/connections")
            log_in(phone, PASSWORD, "reports")
            text = visit(phone, "/access/connections")
            assert "alter" in text.lower() and "checkout" not in text
