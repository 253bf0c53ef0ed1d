"""A form says what its change will do, also if that is nothing."""

import json
import re
from html import unescape

import pytest

from client.addresses import parse_addresses
from client.groups import commit
from client.produce import write_record
from client.quotas import describe_quotas
from client.schemas.registry import Definition, Reference, Registry
from client.schemas.wire import framed
from client.settings import Settings
from client.topics import topic_names
from gateway.console.serving import console_of
from protocol.acls import Operation
from protocol.ids import TopicPartition
from protocol.records.record import Record
from tests.features.console.forms import filled, open_form, send
from tests.features.console.test_changes import create
from tests.support.asgi import ask
from tests.support.kafka_commands import Commands
from tests.support.registry import running_registry
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


def test_a_setting_without_an_effect_needs_a_confirmation(served):
    fields = {"name": "latest", "policy": "compact", "settings": "retention.ms=1d"}
    asked = open_form(served.app, "/new-topic").submit(**fields)
    assert "retention.ms has no effect" in asked.page.text
    with served.connect() as client:
        assert "latest" not in topic_names(client)
    assert asked.confirm(**fields).page.status == 303
    assert "no effect with cleanup.policy=compact" in ask(served.app, "/topics/latest/settings").text

    asked = open_form(served.app, "/topics/latest/setting?key=retention.bytes").submit(value="1GB")
    assert "retention.bytes has no effect" in asked.page.text and "cannot be recovered" not in asked.page.text
    assert asked.confirm(value="1GB").page.status == 303
    assert send(served.app, "/topics/latest/setting?key=retention.bytes", value="-1").status == 303

    refused = send(served.app, "/new-topic", name="both", policy="compact", settings="cleanup.policy=delete")
    assert refused.status == 400 and "contradicts the choice" in refused.text


@pytest.mark.parametrize("served", ["barnabas"], indirect=True)
def test_ending_a_protection_asks_first(served):
    create(served, "guarded")
    run = Commands(served.bootstrap)
    run.text("topic protect guarded")
    wait_until(lambda: "It cannot be emptied or deleted until" in ask(served.app, "/topics/guarded").text)
    asked = open_form(served.app, "/topics/guarded/setting?key=barnabas.protected").submit(value="FALSE")
    assert "End the protection" in asked.page.text and "protected" in run.refusal("topic delete guarded -y")
    assert asked.confirm(value="FALSE").page.status == 303
    run.text("topic delete guarded -y")


@pytest.mark.parametrize("served", ["barnabas"], indirect=True)
def test_the_audit_log_shows_exact_units(served):
    create(served, "audited", settings="retention.ms=7d\nsegment.ms=3601001")
    text = ask(served.app, "/access/audit?topic=audited").text
    assert "retention.ms=7d" in text and "segment.ms=3601001" in text
    assert "A date means its first moment" in ask(served.app, "/access/audit?since=2026-01-31&until=2026-01-31").text


def test_a_quota_is_neither_replaced_nor_doubled_unnoticed(served):
    fields = {"user": "anna", "key": "producer_byte_rate"}
    assert send(served.app, "/access/quotas/set", **fields, value="1MB").status == 303
    asked = open_form(served.app, "/access/quotas/set").submit(**fields, value="2MB")
    assert "This replaces the limit of 1 MB/s that user anna has, with 2 MB/s" in asked.page.text
    assert asked.confirm(**fields, value="2MB").page.status == 303

    change = unescape(re.search('href="([^"]+)">Change<', ask(served.app, "/access/quotas").text)[1])
    assert filled(served.app, change) == {"value": "2000000"}
    assert send(served.app, change, value="3MB").status == 303
    with served.connect() as client:
        assert describe_quotas(client, {}, is_strict=False) == [({"user": "anna"}, {"producer_byte_rate": 3e6})]


def test_names_that_match_nobody_or_everybody_are_not_accepted_silently(served):
    acl = {"kind": "topic", "name": "orders", "may-read": "1"}
    for address, fields, status, text in (
        ("quotas/set", {"ip": "10.0.0.999", "key": "connection_creation_rate", "value": "5"}, 400, "not an IP address"),
        ("quotas/set", {"user": "app-*", "key": "request_percentage", "value": "5"}, 200, "quotas have no patterns"),
        ("acls/new", {"principal": "Usr:reader2", **acl}, 400, "give User:reader2"),
        ("acls/new", {"principal": "shop:prod", **acl}, 200, "write User:shop:prod"),
        ("users/new", {"name": "*", "password": "1", "again": "1"}, 400, "means everybody"),
    ):
        answer = send(served.app, f"/access/{address}", **fields)
        assert answer.status == status and text in answer.text, fields


def test_a_form_that_fails_keeps_its_boxes_and_offers_only_what_helps(served):
    create(served, "keyed", policy="compact")
    text = send(served.app, "/topics/keyed/produce", value="x").text
    assert "key" in text.partition('role="alert"')[2][:300] and "record(s)" not in text and "Write even if" not in text

    acl = {"principal": "ticker", "kind": "topic", "name": "keyed", "may-consume": "1"}
    assert send(served.app, "/access/acls/new", **acl).status == 303
    remove = unescape(re.search('href="([^"]+)">Remove<', ask(served.app, "/access/acls?user=ticker").text)[1])
    read = f"may-{Operation.READ.value}"
    outdated = send(served.app, remove, **{read: "1", "form-id": ""})
    assert re.findall(r'name="(may-\d+)" value="1" checked', outdated.text) == [read]


def test_a_partial_lag_and_the_question_before_a_deletion_explain_their_difference(served):
    create(served, "bills", partitions="2")
    for number in "001":
        send(served.app, "/topics/bills/produce", value="x", partition=number)
    with served.connect() as client:
        commit(client, "billing", {TopicPartition("bills", 0): 1})
    expected = "billing has not read 2 of them. That includes 1 in partitions without a commit"
    assert expected in ask(served.app, "/topics/bills/delete").text
    assert "<b>1</b> partition without a committed offset" in ask(served.app, "/group?id=billing").text


@pytest.mark.parametrize("served", ["barnabas"], indirect=True)
def test_an_age_in_only_some_partitions_is_a_lower_bound_and_the_pages_say_why(served):
    create(served, "visits", partitions="2")
    send(served.app, "/topics/visits/produce", value="x", partition="1")
    with served.connect() as client:
        commit(client, "reports", {TopicPartition("visits", 0): 0})
    run = Commands(served.bootstrap)
    for line in ("group list reports", "group describe reports"):
        wait_until(lambda: json.loads(run.text(f"{line} --json"))["waited_is_lower_bound"])  # noqa: B023
    wait_until(lambda: "The record may be much older" in ask(served.app, "/groups").text)


def order(*fields):
    return json.dumps({"type": "record", "name": "Order", "fields": fields})


def test_check_says_what_register_will_do(served, tmp_path):
    def check(schema):
        return open_form(app, "/schemas/new").submit(subject="sales-value", schema=schema)

    def register(schema, announced):
        checked = check(schema)
        assert announced in checked.page.text
        assert checked.confirm(subject="sales-value", schema=schema).page.status == 303
        return checked.page.text

    with running_registry(tmp_path, served.bootstrap) as running, Registry(running.url) as registry:
        app = console_of(parse_addresses(served.bootstrap), Settings(), registry_url=running.url)
        invalid = check(order({"name": "note", "type": "string", "default": None}))
        assert invalid.page.status == 400 and not invalid.has_preview
        first, changed = (order({"name": "total", "type": kind}) for kind in ("string", "int"))
        register(first, "the first version")
        reason = re.search('role="alert">(.*?)</p>', check(changed).page.text)[1]
        assert all(word in reason for word in ("total", "int", "string")) and "path" not in reason

        create(served, "sales", partitions="1")
        with served.connect() as client:
            value = framed(registry.version("sales-value").id, b"\x02a")
            write_record(client, TopicPartition("sales", 0), Record(0, 1, None, value, []))
        registry.delete_subject("sales-value")
        (link,) = re.findall(r'href="(/schema\?[^"]+)"', ask(app, "/topics/sales/records/0/0").text)
        deleted = ask(app, unescape(link))
        assert deleted.status == 200 and "have been deleted" in deleted.text and "total" in deleted.text

        register(first, "It will be version 2, because deleted versions keep their numbers")
        registry.set_level("NONE", "sales-value")
        text = register(changed, "will be version 3")
        assert "cannot read" in text and "is compatible" not in text
        assert registry.versions("sales-value") == [2, 3]

        registry.register("outer", Definition('["null", "Order"]', references=(Reference("Order", "sales-value", 3),)))
        refused = unescape(send(app, "/schema/delete?subject=sales-value&version=3").text)
        assert "Other schemas refer to version 3 of 'sales-value'. Delete version 1 of 'outer' first." in refused
        registry.set_mode("sales-value", "READONLY")
        assert "accepts no new schema" in check(order()).page.text
