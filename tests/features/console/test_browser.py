"""The shop's console in a real Chromium: each page, and all that its scripts do."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
from confluent_kafka import Producer
from playwright.sync_api import Browser, Page, Route, expect
from starlette.routing import compile_path

from client.acls import Entry, Pattern, create_acls
from client.client import Client
from client.groups import commit
from client.quotas import alter_quotas
from client.schemas.registry import Definition, Registry
from client.topics import NewTopic
from client.users import NewPassword, alter_passwords, describe_passwords
from gateway.console.changes.table import CHANGES
from gateway.console.views.records import record_at
from gateway.console.views.table import VIEWS
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.ids import TopicPartition
from protocol.sasl.scram import MECHANISMS
from tests.features.console import shop
from tests.features.console.browser import PHONE, faults, log_in, serving, tab, visit
from tests.features.console.conftest import OPEN_FOR_MS, Served
from tests.features.console.offers import list_offered
from tests.features.console.tour import MARKUP, ODD, RIGHT_TO_LEFT, WITH_DATA
from tests.support.hanging_transaction import make_hanging
from tests.support.kafka_commands import Commands
from tests.support.queues import busy_queue, holding, new_queue
from tests.support.streams_member import StreamsMember
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.extended

ROWS: Final = "#records tbody tr:not(.opened)"
FOR_EVER: Final = {"retention.ms": "-1"}
"""The record of the transaction that hangs is from 1970."""
USUAL: Final = ("/", "/topics", "/topics/orders", "/group", "/schema", "/transactions", "/access/acls", "/new-topic")
USERS: Final = ("admin", "reader", "unprivileged")


@pytest.fixture(scope="module")
def producer(served: Served) -> Producer:
    return Producer({"bootstrap.servers": served.bootstrap, "message.max.bytes": 2_000_000})


@pytest.fixture(scope="module")
def address(served: Served, producer: Producer) -> Iterator[str]:
    with serving("registry", "-b", served.bootstrap) as registry, served.connect() as client:
        shop.fill(client, producer, registry)
        _add_odd_things(client, producer, registry)
        _add_users(client)
        _add_newer_groups(client)
        at_work = Producer(
            {"bootstrap.servers": served.bootstrap, "transactional.id": ODD, "transaction.timeout.ms": OPEN_FOR_MS}
        )
        at_work.init_transactions(DEADLINE_S)  # It waits until Apache Kafka has ids for producers.
        make_hanging(served.bootstrap, "ledger", b"for ever")
        at_work.begin_transaction()
        at_work.produce("ledger", "at work")
        at_work.flush()
        with serving("console", "-b", served.bootstrap, "--schema-registry", registry) as found:
            yield found


def _add_odd_things(client: Client, producer: Producer, registry_url: str) -> None:
    shop.create(client, NewTopic("odd", 1), NewTopic("ledger", 1, configs=FOR_EVER), NewTopic("news", 2))
    for value in (MARKUP, json.dumps({MARKUP: MARKUP}), RIGHT_TO_LEFT, "x" * 1_000_000, b"\x00\xff", None, "a\tb"):
        producer.produce("odd", value, ODD, headers=[(ODD, ODD.encode())])
    assert producer.flush(DEADLINE_S) == 0
    commit(client, ODD, {TopicPartition("orders", 0): 1})
    with Registry(registry_url) as registry:
        registry.register(ODD, Definition(shop.payment_schema({"name": "note", "type": "string", "doc": MARKUP})))


def _add_newer_groups(client: Client) -> None:
    for group in ("workers", "mailers"):
        new_queue(client, group, "payments")
    holding(client, "workers", "payments", 3)
    busy_queue(client, "printers", "print-jobs", MARKUP)
    StreamsMember(client, "totals", MARKUP, "orders").take(3)


def _add_users(client: Client) -> None:
    for user, kind, name in (
        ("reader", ResourceType.TOPIC, "orders"),
        ("reader", ResourceType.GROUP, "analytics"),
        (ODD, ResourceType.GROUP, ODD),
    ):
        entry = Entry(f"User:{user}", "*", Operation.READ, Permission.ALLOW)
        create_acls(client, Pattern(kind, name, PatternType.LITERAL), [entry])
    alter_quotas(client, {"user": ODD}, {"producer_byte_rate": 1e6})
    for user in (*USERS, ODD):
        alter_passwords(client, user, {MECHANISMS["SCRAM-SHA-256"]: NewPassword(f"of {user}", 4096)})
    wait_until(lambda: ODD in describe_passwords(client))


@pytest.fixture
def page(browser: Browser, address: str) -> Iterator[Page]:
    with tab(browser, address, permissions=["clipboard-read", "clipboard-write"]) as opened:
        yield opened


def test_the_tour_has_every_page() -> None:
    for path in [each.path for each in VIEWS] + [each.path for each in CHANGES]:
        assert any(compile_path(path)[0].match(each.partition("?")[0]) for each in WITH_DATA), path


def test_every_page_refreshes_itself_or_says_from_when_it_is(page: Page) -> None:
    """A topic's frame and the note about silent brokers refresh on every page, so they do not count."""
    for each in WITH_DATA:
        is_form = bool(list_offered(f'href="{each}"'))
        if not is_form and "/records/" not in each:  # A record never changes.
            text = page.request.get(each).text()
            live = set(re.findall(r'id="([\w-]+)"[^>]* data-live[ =>]', text)) - {"silent", "facts"}
            assert live or "As of <time" in text, each


@pytest.fixture(scope="module")
def on_desk(browser: Browser, address: str) -> Iterator[Page]:
    with tab(browser, address) as opened:
        yield opened


@pytest.fixture(scope="module")
def at_night(browser: Browser, address: str) -> Iterator[Page]:
    with tab(browser, address, color_scheme="dark", **PHONE) as opened:
        yield opened


def _stops() -> Iterator[object]:
    """Each takes two seconds, so `make long` has most of them."""
    for screen in ("on_desk", "at_night"):
        for each in WITH_DATA:
            path = each.partition("?")[0]
            marks = () if screen == "on_desk" and path in USUAL else pytest.mark.long
            yield pytest.param(screen, each, marks=marks, id=f"{screen}-{path}")


@pytest.mark.parametrize(("screen", "each"), list(_stops()))
def test_a_page_has_its_data_and_no_fault(
    served: Served, request: pytest.FixtureRequest, screen: str, each: str
) -> None:
    page: Page = request.getfixturevalue(screen)
    assert WITH_DATA[each] in visit(page, each)
    assert page.locator("main img").count() == 0
    assert faults(page) == []
    page.goto("about:blank")  # It would go on asking the console.


def test_a_phone_has_the_whole_menu_and_chooses_dead_letters(at_night: Page) -> None:
    visit(at_night, "/group/dead-letters?id=printers")
    assert at_night.evaluate(
        "[...document.querySelectorAll('td time')].map((each) => each.getClientRects().length)"
    ) == [
        1,
        1,
    ]
    assert at_night.locator(".side nav").evaluate("(menu) => menu.scrollWidth <= menu.clientWidth")
    at_night.get_by_role("checkbox").first.check()
    at_night.get_by_role("button", name="Replay chosen").click()
    expect(at_night.locator("main")).to_contain_text("This sends 1 record to")


@pytest.mark.long
def test_the_main_pages_work_on_a_phone_in_dark_mode(browser: Browser, address: str) -> None:
    with tab(browser, address, color_scheme="dark", **PHONE) as page:
        for each in ("/", "/topics", "/group?id=analytics", "/topics/odd"):
            visit(page, each)
            assert faults(page) == []
        page.locator(ROWS).nth(3).tap()
        expect(page.locator(".record")).to_contain_text("1 MB")
        assert faults(page) == []


def test_axe_finds_a_planted_fault(page: Page) -> None:
    visit(page, "/new-topic")
    page.evaluate("document.querySelector('form').append(document.createElement('input'))")
    assert ["label:" in each for each in faults(page)] == [True]


def test_odd_records_stay_text_and_are_copied_as_they_are(page: Page) -> None:
    assert "مرحبا" in visit(page, "/topics/odd?from=oldest")
    for row, text in ((0, MARKUP), (2, RIGHT_TO_LEFT), (3, "x" * 1_000_000), (6, "a\tb")):
        page.locator(ROWS).nth(row).click()
        page.get_by_role("button", name="Copy").first.click()
        expect(page.get_by_role("button", name="Copied")).to_be_visible()
        assert page.evaluate("navigator.clipboard.readText()") == text
        page.locator(ROWS).nth(row).click()
    assert page.locator("main img").count() == 0


def test_older_records_follow_and_all_can_be_saved(page: Page) -> None:
    visit(page, "/topics/orders")
    page.get_by_text("Older").click()
    expect(page.locator(ROWS)).to_have_count(100)
    with page.expect_download() as download:
        page.get_by_text("JSON lines").click()
    assert len(Path(download.value.path()).read_text().splitlines()) == shop.ORDERS


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "text", "count"),
    [("Text", "KRAKÓW", 100), ("Regular expression", r'"id": 1\d,', 10), ("JSON field", "customer.city=Oslo", 100)],
)
def test_a_search_continues_automatically(page: Page, kind: str, text: str, count: int) -> None:
    visit(page, "/topics/orders")
    page.get_by_label("Kind of search").select_option(label=kind)
    page.get_by_label("Search", exact=True).fill(text)
    page.keyboard.press("Enter")
    expect(page.get_by_text("Everything was searched")).to_be_visible()
    assert page.locator(ROWS).count() == count and "zone" not in page.url


@pytest.mark.long
def test_a_search_shows_its_progress_stops_and_resumes(page: Page) -> None:
    held: list[Route] = []
    page.route("**/*cursor=*", lambda route: held.append(route))
    visit(page, "/topics/orders?q=Oslo")
    wait_until(lambda: page.title() and held)  # Playwright handles its events during calls.
    expect(page.locator("#more")).to_contain_text(f"of {shop.ORDERS} offsets searched")
    with page.expect_event("requestfailed"):
        page.get_by_role("button", name="Stop").click()
    assert page.locator(ROWS).count() <= 50
    held[0].abort()
    page.unroute("**/*cursor=*")
    page.get_by_role("link", name="Search on").click()
    expect(page.get_by_text("Everything was searched")).to_be_visible()
    assert page.locator(ROWS).count() == 100


def test_live_records_come_on_top_and_the_figures_follow(page: Page, producer: Producer) -> None:
    visit(page, "/topics/news?from=live")
    for value in ("first", "second"):
        producer.produce("news", value)
        producer.flush()
        expect(page.locator(ROWS).first).to_contain_text(value)
    expect(page.locator("#facts")).to_contain_text("2 records")
    paused = page.get_by_text("Paused while a record is open")
    for is_open in (True, False):
        page.locator(ROWS).first.click()
        expect(paused).to_be_visible(visible=is_open)
    page.keyboard.press("Escape")
    expect(page.get_by_text("Go on")).to_be_visible()


def test_lag_and_its_chart_update_automatically(page: Page, served: Served) -> None:
    with served.connect() as client:
        commit(client, "slow", {TopicPartition("odd", 0): 1})
        visit(page, "/group?id=slow&range=live")
        expect(page.locator(".now b")).to_have_text("6")
        commit(client, "slow", {TopicPartition("odd", 0): 5})
    expect(page.locator(".now b")).to_have_text("2")
    page.locator(".plot svg").hover(position={"x": page.locator(".plot").evaluate("e => e.clientWidth") - 1, "y": 9})
    expect(page.locator(".pointed")).to_have_text(re.compile(r":\d\d\s2$"))


def test_a_refresh_keeps_the_focus_in_its_row(page: Page, served: Served) -> None:
    with served.connect() as client:
        commit(client, "focused", {TopicPartition("orders", number): 1 for number in range(3)})
        visit(page, "/group?id=focused")
        row = page.locator("#list tbody tr").last
        for offset, link in enumerate((row.get_by_role("link").first, row.get_by_role("link").last), 2):
            link.focus()
            commit(client, "focused", {TopicPartition("orders", 2): offset})
            expect(row.get_by_role("link").last).to_have_text(str(offset))
            expect(link).to_be_focused()


def test_a_group_without_consumers_has_a_page(page: Page) -> None:
    assert "is not a consumer group" in visit(page, "/group?id=schema-registry")
    visit(page, "/groups?q=schema-registry&all=1")
    expect(page.locator("#list td").nth(2)).to_have_text("0")


@pytest.mark.long
def test_the_console_works_with_the_keyboard_alone(page: Page) -> None:
    visit(page, "/")
    page.keyboard.type("gt")
    page.wait_for_url("**/topics")
    page.keyboard.type("/paym")
    expect(page.locator("#list tbody tr")).to_have_count(1)
    assert page.url.endswith("/topics?q=paym")
    page.keyboard.press("ArrowDown")
    page.keyboard.press("Enter")
    page.wait_for_url("**/topics/payments")
    page.keyboard.type("jjk")
    page.keyboard.press("Enter")
    expect(page.locator("#records tbody tr").nth(1)).to_contain_text("avro, schema")
    page.keyboard.press("?")
    expect(page.get_by_role("dialog")).to_be_visible()
    assert faults(page) == []


def test_the_theme_can_be_switched_and_stays(page: Page) -> None:
    colour = "getComputedStyle(document.body).backgroundColor"
    visit(page, "/topics")
    light = page.evaluate(colour)
    page.get_by_role("button", name="Theme").click()
    visit(page, "/groups")
    assert page.evaluate(colour) != light


def test_a_topic_is_made_written_to_and_deleted_by_hand(page: Page) -> None:
    visit(page, "/new-topic")
    page.get_by_label("Name").fill("by-hand")
    page.get_by_role("button", name="Create").click()
    expect(page.get_by_text("There are no records here")).to_be_visible()
    page.get_by_text("Produce").click()
    page.get_by_label("Value", exact=True).fill("one\ntwo")
    page.get_by_role("button", name="Write").click()
    expect(page.get_by_text("The record was written")).to_be_attached()
    page.get_by_text("Change and send again").click()
    expect(page.get_by_label("Value", exact=True)).to_have_value("one\ntwo")
    assert page.get_by_text("The record was written").count() == 0
    page.get_by_text("Cancel").click()
    page.get_by_text("Delete").click()
    page.get_by_role("button", name="Delete the topic").click()
    page.wait_for_url("**/topics")
    assert page.get_by_text("by-hand").count() == 0


def test_a_setting_that_deletes_records_asks_first(page: Page, served: Served, producer: Producer) -> None:
    with served.connect() as client:
        shop.create(client, NewTopic("archive", 1, configs=FOR_EVER))
        producer.produce("archive", "from 1970", timestamp=1)
        assert producer.flush(DEADLINE_S) == 0
        commit(client, "archivists", {TopicPartition("archive", 0): 0})
    visit(page, "/topics/archive/setting?key=retention.ms")
    preview = page.get_by_role("region", name="Preview")
    page.get_by_role("button", name="Reset to default").click()
    expect(preview).to_contain_text("older than 7 days")
    page.get_by_label("Value").fill("6m")
    expect(preview).to_have_count(0)
    page.keyboard.press("Enter")
    expect(preview).to_contain_text("older than 6 minutes.archivists has not read 1 of them.")
    expect(preview).to_be_focused()
    assert faults(page) == []
    page.get_by_role("button", name="Reset to default").click()
    page.get_by_role("button", name="Reset and delete records").click()
    expect(page.locator("tr", has_text=re.compile(r"^\s*retention\.ms"))).to_contain_text("604800000")


@pytest.mark.parametrize("has_scripts", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_double_click_acts_once(browser: Browser, address: str, has_scripts: bool) -> None:
    def send_twice(route: Route) -> None:
        """The browser discards the first response, whenever the second click comes."""
        if route.request.method == "POST":
            assert route.fetch(max_redirects=0).status == 303
        route.continue_()

    topic = f"clicked-{has_scripts}"
    with tab(browser, address, java_script_enabled=has_scripts) as page:
        page.route("**/*", send_twice)
        page.goto("/new-topic")
        page.get_by_label("Name").fill(topic)
        page.get_by_role("button", name="Create").click()
        page.get_by_role("link", name="Produce").click()
        page.get_by_role("button", name="Write").click()
        page.wait_for_url("**/records/0/0")
        page.get_by_role("link", name="Empty").click()
        expect(page.locator("main")).to_contain_text(f"This deletes 1 record of {topic}.")
        page.get_by_role("button", name="Delete the records").click()
        page.get_by_role("link", name="Delete").click()
        page.get_by_role("button", name="Delete the topic").click()
        page.wait_for_url("**/topics")


# Schemas.


def test_records_with_a_schema_are_searched_and_saved_as_json(page: Page) -> None:
    for query, count in (("q=cents%3E%3D1037&by=field", 3), ("q=1012", 1), ("q=%22order%22:1%5Cd,&by=regex", 10)):
        assert '"method":"card"' in visit(page, f"/topics/payments?{query}")
        expect(page.get_by_text("Everything was searched")).to_be_visible()
        assert page.locator(ROWS).count() == count
    (line,) = page.request.get("/topics/payments/download?q=1012").text().splitlines()
    assert json.loads(json.loads(line)["value"]) == {"order": 12, "cents": 1012, "method": "card"}
    assert '""cents"":1012' in page.request.get("/topics/payments/download?as=csv").text()
    assert "cents" not in page.request.get("/topics/payments/download?raw=1").text()


@pytest.mark.long
def test_a_record_is_written_with_a_schema(page: Page, served: Served) -> None:
    visit(page, "/topics/orders-dead-letters/produce")
    page.get_by_label("Form of the value").select_option("subject")
    page.get_by_label("Schema of the value").fill("payments-value")
    for value, text in (('{"order": 1}', "does not match schema"), ('{"order": 1, "cents": 2}', '"method": "card"')):
        page.get_by_label("Value", exact=True).fill(value)
        page.get_by_role("button", name="Write").click()
        expect(page.locator("main")).to_contain_text(text)
    page.get_by_text("avro, schema").click()
    expect(page.locator("h1")).to_have_text("payments-value")
    # The record has the second message of its schema.
    visit(page, "/topics/shipments/produce?like=0-0")
    page.get_by_role("button", name="Write").click()
    page.wait_for_url("**/records/0/1")
    with served.connect() as client:
        first, again = (record_at(client, TopicPartition("shipments", 0), offset).value for offset in (0, 1))
    assert first == again


@pytest.mark.long
def test_a_schema_is_checked_before_it_is_registered(page: Page) -> None:
    def check(schema: str, text: str) -> None:
        page.get_by_role("textbox", name="Schema").fill(schema)
        page.get_by_role("button", name="Check").click()
        expect(page.locator("main")).to_contain_text(text)

    visit(page, "/schemas/new")
    page.get_by_label("Subject").fill("a/b c")
    check('{"type": "nonsense"}', "nonsense")
    assert page.get_by_role("button", name="Register").count() == 0
    check('"string"', "first version")
    page.get_by_role("textbox", name="Schema").fill('"int"')
    expect(page.get_by_role("button", name="Register")).to_have_count(0)
    check(shop.payment_schema(), "first version")
    page.get_by_role("button", name="Register").click()
    page.get_by_text("New version").click()
    harder = shop.payment_schema({"name": "iban", "type": "string"})
    check(harder, "has no default")
    assert "{" not in page.get_by_role("alert").inner_text()
    assert page.get_by_role("button", name="Register").count() == 0
    visit(page, "/schemas/level?subject=a/b+c")
    page.get_by_label("FORWARD:").check()
    page.get_by_role("button", name="Set").click()
    page.get_by_text("New version").click()
    check(harder, "is compatible")
    assert faults(page) == []
    page.get_by_role("button", name="Register").click()
    expect(page.locator(".facts")).to_contain_text("2 versions")
    page.get_by_text("Delete this version").click()
    page.get_by_role("button", name="Delete the version").click()
    expect(page.locator(".facts")).to_contain_text("1 version")
    page.get_by_text("Delete", exact=True).click()
    page.get_by_label("Delete permanently").check()
    page.get_by_role("button", name="Delete the subject").click()
    page.wait_for_url("**/schemas")
    assert "a/b c" not in page.locator("main").inner_text()


def test_the_access_pages_keep_to_one_user(served: Served, page: Page) -> None:
    commands = Commands(served.bootstrap)
    commands.text("acl allow User:reader2 read topic news")
    with served.connect() as client:
        alter_quotas(client, {"user": "reader2 "}, {"producer_byte_rate": 1e6})
        alter_passwords(client, "reader2", {MECHANISMS["SCRAM-SHA-256"]: NewPassword("secret", 4096)})
    visit(page, "/access/users")
    page.locator('a[href="/access/acls?user=reader"]').click()
    expect(page.locator("#list")).to_contain_text("analytics")
    expect(page.locator("#list")).not_to_contain_text("reader2")
    page.get_by_role("link", name="New ACL").click()
    expect(page.get_by_role("textbox", name="User")).to_have_value("reader")
    page.get_by_role("textbox", name="Name").fill("drafts")
    page.get_by_label("describe", exact=True).check()
    page.get_by_role("button", name="Create").click()
    page.get_by_role("row", name="drafts").get_by_role("link", name="Remove").click()
    page.get_by_role("button", name="Remove").click()
    page.wait_for_url("**/access/acls?user=reader")
    assert faults(page) == []

    visit(page, "/access/quotas/set")
    page.get_by_label("User", exact=True).fill("reader2 ")
    page.get_by_label("Client id").fill(" app")
    page.get_by_role("combobox").select_option("request_percentage")
    page.get_by_label("Limit").fill("10MB")
    page.get_by_role("button", name="Set").click()
    expect(page.get_by_role("alert")).to_contain_text("'10MB' is not a number: write it as 50 %")
    page.get_by_label("Limit").fill("50 %")
    page.get_by_role("button", name="Set").click()
    expect(page.get_by_role("row", name="user reader2 client app")).to_contain_text("50 %")
    expect(page.get_by_role("note")).to_contain_text('user "reader2 " applies only to exactly that name')

    visit(page, "/access/users/delete?name=reader2")
    page.get_by_label("Remove its ACLs and quotas too").check()
    assert faults(page) == []
    page.get_by_role("button", name="Delete the user").click()
    page.wait_for_url("**/access/users")
    assert "reader2" not in visit(page, "/access/acls") and "client app" not in visit(page, "/access/quotas")


# Three users.


def test_a_login_is_offered_only_the_changes_that_it_may_make(
    browser: Browser, served: Served, address: str, request: pytest.FixtureRequest
) -> None:
    def collect(page: Page) -> set[str]:
        """Forms are left out, because only their URL leads to them."""
        urls = [each for each in WITH_DATA if not list_offered(f'href="{each}"') and "explanation" not in each]
        return list_offered("".join(page.request.get(each).text() for each in urls))

    with served.connect() as client:
        alter_passwords(client, "auditor", {MECHANISMS["SCRAM-SHA-256"]: NewPassword("secret", 4096)})
    commands = Commands(served.bootstrap)
    commands.text("acl allow User:auditor describe,describe-configs cluster topic * group *")
    commands.text("acl allow User:auditor describe transactional-id *")
    commands.text("acl allow User:auditor read topic *")
    is_kafka = "apache-kafka" in request.node.name
    unknown = {"/new-topic", "/group/replay", "/transaction/abort", "/topics/{topic}/produce"} if is_kafka else set()
    with tab(browser, address) as anybody:
        assert collect(anybody) == {each.path for each in CHANGES}
    with serving("console", "-b", served.for_users) as console, tab(browser, console) as auditor:
        visit(auditor, "/topics")
        log_in(auditor, "secret", "auditor")
        assert collect(auditor) == unknown
        commands.text("acl allow User:auditor alter topic orders")
        commands.text("acl allow User:auditor read group workers")
        wait_until(lambda: collect(auditor) == unknown | {"/topics/{topic}/extend", "/group/offsets"})
        assert "Add partitions" not in visit(auditor, "/topics/payments/partitions")
        assert "Set offsets" not in visit(auditor, "/group?id=printers")


@pytest.mark.long
def test_each_of_three_users_sees_only_what_the_cluster_allows(browser: Browser, served: Served, address: str) -> None:
    """The administrator opens each page first, so that any cache that users shared would have the secrets."""
    secrets = {"reader": ["payments", "page-views", "ledger", "onerror", "259200000", "authorizer.class.name"]}
    secrets["unprivileged"] = [*secrets["reader"], "orders", "analytics", "customer"]
    with (
        serving("console", "-b", served.for_users) as console,
        tab(browser, console) as admin,
        tab(browser, console) as reader,
        tab(browser, console) as no_acls,
    ):
        pages = dict(zip(USERS, (admin, reader, no_acls), strict=True))
        for user, page in pages.items():
            assert "Log in" in visit(page, "/topics?sort=name")
            log_in(page, f"of {user}", user)
            assert page.url.endswith("/topics?sort=name")
            page.goto("about:blank")
        assert "payments" in visit(admin, "/")
        for each in WITH_DATA:
            if not each.startswith("/schema"):
                assert admin.request.get(each).status == 200, each
                for user, words in secrets.items():
                    answer = pages[user].request.get(each)
                    assert answer.status in (200, 400, 403, 404), (user, each)
                    # A refusal repeats the name that the user has asked for, and a form has examples.
                    seen = answer.text().replace("orders, orders-*", "")
                    assert [word for word in words if word in seen and word not in each] == [], (user, each)
        assert "analytics" in visit(reader, "/") and '"customer"' in visit(reader, "/topics/orders")
        assert "acl allow User:reader describe topic payments" in visit(reader, "/topics/payments", 403)
        assert "no topics yet that you may see" in visit(no_acls, "/topics")
        for each in ("/topics/orders/download", "/topics/orders/records/0/0/value"):
            assert (reader.request.get(each).status, no_acls.request.get(each).status) == (200, 403)
        visit(reader, "/topics/orders/delete")
        reader.get_by_role("button", name="Delete the topic").click()
        expect(reader.get_by_role("alert")).to_contain_text("No right to delete topic orders")
        assert faults(reader) == []
        cookies = admin.context.cookies()
        admin.get_by_role("button", name="Log out").click()
        admin.wait_for_url("**/login")
        assert faults(admin) == []
        admin.context.add_cookies([{"name": each["name"], "value": each["value"], "url": console} for each in cookies])
        assert "orders" not in visit(admin, "/topics") and "/login" in admin.url
