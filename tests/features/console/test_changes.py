"""Changes that users make through the console's forms."""

from __future__ import annotations

import re
from html import unescape
from typing import Any

import pytest
from confluent_kafka import Consumer, Producer

from client.acls import EVERYTHING, describe_acls
from client.addresses import parse_addresses
from client.configs import TOPIC, Resource, describe_configs
from client.errors import UNKNOWN_OUTCOME
from client.groups import commit, committed
from client.offsets import list_offsets
from client.produce import write_record
from client.producer import NewRecord
from client.quotas import describe_quotas
from client.settings import Settings
from client.topics import NewTopic, describe_topics, topic_names
from gateway.console.changes.table import CHANGES
from gateway.console.serving import console_of
from gateway.console.views.records import record_at
from protocol.acls import Operation
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition
from protocol.records.record import Header, Record
from tests.features.clients.test_unknown_outcomes import is_second_password, losing
from tests.features.console import shop
from tests.features.console.conftest import Served
from tests.features.console.forms import ORIGIN, filled, open_form, send
from tests.features.console.shop import await_leaders
from tests.support.asgi import ask
from tests.support.hanging_transaction import make_hanging
from tests.support.kafka_commands import Commands
from tests.support.queues import queue_with_dead_letters, reject_all
from tests.support.registry import running_registry
from tests.support.waiting import DEADLINE_S, wait_until


def create(served: Served, name: str, **fields: str) -> None:
    answer = send(served.app, "/new-topic", name=name, **fields)
    assert (answer.status, answer.headers["location"]) == (303, f"/topics/{name}")
    with served.connect() as client:
        await_leaders(client, name)


def test_forms_warn_of_changes_that_can_cost_records(served: Served) -> None:
    create(served, "parcels")
    assert "Warning" not in ask(served.app, "/topics/parcels/extend").text
    with served.connect() as client:
        commit(client, "<b>nightly", {TopicPartition("parcels", 0): 0})
    assert "the group &lt;b&gt;nightly (stopped" in ask(served.app, "/topics/parcels/extend").text
    create(served, "sums-counts-changelog")
    with served.connect() as client:
        commit(client, "sums", {TopicPartition("parcels", 0): 0})
    assert "Kafka Streams application sums may stop" in ask(served.app, "/topics/parcels/extend").text
    assert "records without a key" in ask(served.app, "/topics/parcels/setting?key=cleanup.policy").text


def test_a_topic_is_created_changed_and_deleted(served: Served) -> None:
    create(served, "letters", partitions="2", policy="compact,delete", settings="retention.ms = 90s\r\n")
    assert "letters" in ask(served.app, "/topics").text
    assert send(served.app, "/topics/letters/extend", partitions="3").status == 303
    assert send(served.app, "/topics/letters/setting?key=retention.ms", value="81.234s").status == 303
    settings = ask(served.app, "/topics/letters/settings").text
    assert "81234" in settings and "compact" in settings
    assert send(served.app, "/topics/letters/setting?key=retention.ms", value="1", unset="1").status == 303
    assert "81234" not in ask(served.app, "/topics/letters/settings").text
    with served.connect() as client:
        assert len(describe_topics(client, ["letters"])[0].partitions) == 3
        assert send(served.app, "/topics/letters/delete").headers["location"] == "/topics"
        assert "letters" not in topic_names(client)
    assert "letters" not in ask(served.app, "/topics").text


def test_a_form_that_is_sent_twice_acts_once(served: Served) -> None:
    form = open_form(served.app, "/new-topic")
    assert [form.submit(name="twice", partitions="1").page.status for _ in range(2)] == [303, 303]
    form = open_form(served.app, "/topics/twice/produce")
    written = [form.submit(value=value).page for value in ("a", "a", "b")]
    written.append(send(served.app, "/topics/twice/produce", value="a"))
    assert [each.headers["location"][-1] for each in written] == ["0", "0", "1", "2"]
    form = open_form(served.app, "/topics/twice/delete")
    assert [form.confirm().page.headers["location"] for _ in range(2)] == ["/topics", "/topics"]


def test_an_old_page_does_not_delete_a_new_topic_of_the_same_name(served: Served) -> None:
    create(served, "reused")
    old = open_form(served.app, "/topics/reused/delete")
    assert old.submit().page.status == 200
    assert send(served.app, "/topics/reused/delete").status == 303
    create(served, "reused")
    refused = old.confirm()
    assert refused.page.status == 400 and "Nothing was changed" in refused.page.text
    assert refused.confirm().page.status == 303


def test_a_topic_that_was_shown_as_empty_is_not_deleted_with_records(served: Served) -> None:
    create(served, "filling", partitions="1")
    shown = open_form(served.app, "/topics/filling/delete")
    assert "can create a deleted topic again" in shown.page.text
    for status in (400, 303):  # The second preview has records, and more of them do not outdate it.
        send(served.app, "/topics/filling/produce", value="x")
        shown = shown.confirm()
        assert shown.page.status == status


@pytest.mark.parametrize("served", ["barnabas"], indirect=True)
def test_a_protected_topic_is_refused_before_any_question(served: Served) -> None:
    create(served, "guarded", partitions="1")
    send(served.app, "/topics/guarded/produce", value="x")
    Commands(served.bootstrap).text("topic protect guarded")
    pages = [ask(served.app, f"/topics/guarded/{action}") for action in ("delete", "empty")]
    for each in (*pages, send(served.app, "/topics/guarded/setting?key=retention.bytes", value="0")):
        assert each.status == 400 and "topic unprotect" in each.text and 'name="confirmation"' not in each.text


def test_a_rejected_form_keeps_its_input_and_says_why(served: Served) -> None:
    for fields, why in (
        ({"name": "a/b"}, "a/b"),
        ({"name": "ab", "partitions": "many"}, "is not a number of partitions"),
        ({"name": "ab", "settings": "retention.mss=5"}, "did you mean retention.ms?"),
        ({"name": "ab", "settings": "retention"}, "is not a setting"),
    ):
        answer = send(served.app, "/new-topic", **fields)
        assert answer.status == 400 and why in answer.text
        assert f'name="name" value="{fields["name"]}"' in answer.text


def test_a_record_is_written_where_producers_put_its_key(served: Served) -> None:
    create(served, "written", partitions="7")
    producer = Producer({"bootstrap.servers": served.bootstrap, "partitioner": "murmur2_random"})
    places: dict[str, int] = {}

    def note(error: object, message: Any) -> None:
        places[message.key().decode()] = message.partition()

    for key in ("alice", "bob", "ü", "a-longer-key"):
        producer.produce("written", "x", key, on_delivery=note)
    producer.flush()
    for key, partition in places.items():
        answer = send(served.app, "/topics/written/produce", key=key, value="one\r\ntwo", headers="trace=a=b")
        assert answer.headers["location"].startswith(f"/topics/written/records/{partition}/")
        record = ask(served.app, answer.headers["location"]).text
        assert "one\ntwo" in record and "trace" in record and "a=b" in record
    like = answer.headers["location"].removeprefix("/topics/written/records/").replace("/", "-")
    assert "one\ntwo" in ask(served.app, f"/topics/written/produce?like={like}").text
    assert "is set to null" in send(served.app, "/topics/written/produce", value="x", **{"value-form": "null"}).text
    assert "has no partition 7" in send(served.app, "/topics/written/produce", partition="7").text
    assert "did you mean written?" in send(served.app, "/topics/written/produce", to="writen").text


def test_a_record_that_is_sent_again_keeps_its_bytes(served: Served) -> None:
    create(served, "dead-letters", partitions="1", settings="retention.ms=-1")
    create(served, "second-try", partitions="1")
    headers: list[Header] = [("attempt", b"\0\0\0\1"), ("a=b", None), ("trace", b"1\n2"), ("plain", b" x ")]
    pairs = ((b"k", None), (b"", b""), (None, b"\nline\r\nend\n"), (b"\xff", b"\0\1"), (b"a\nb", "\n<ü>\t".encode()))
    with served.connect() as client:
        for offset, (key, value) in enumerate(pairs):
            write_record(client, TopicPartition("dead-letters", 0), Record(0, 1, key, value, headers))
            address = f"/topics/dead-letters/produce?like=0-{offset}"
            assert send(served.app, address, **{**filled(served.app, address), "to": "second-try"}).status == 303
            again = record_at(client, TopicPartition("second-try", 0), offset)
            assert (again.key, again.value, again.headers) == (key, value, headers)


def test_schemas_are_checked_and_guard_their_topic(served: Served, tmp_path) -> None:
    create(served, "untyped", partitions="1")
    create(served, "typed", partitions="1")
    with running_registry(tmp_path, served.bootstrap) as registry:
        app = console_of(parse_addresses(served.bootstrap), Settings(), registry_url=registry.url)
        checked = open_form(app, "/schemas/new").submit(subject="typed-value", schema='"string"')
        assert "Nothing was changed" in checked.confirm(subject="typed-value", schema='"int"').page.text
        assert checked.confirm(subject="typed-value", schema='"string"').page.status == 303
        refused = send(app, "/schemas/new", subject="typed-value", schema='"int"')
        assert "not compatible" in refused.text and "errorType" not in refused.text and "oldSchema" not in refused.text
        old = open_form(app, "/schema/delete?subject=typed-value")
        registry.register("typed-value", {"schema": '["string", "null"]'})
        assert "Nothing was changed" in old.confirm().page.text

        send(app, "/topics/untyped/produce", value="plain")
        again = {**filled(app, "/topics/untyped/produce?like=0-0"), "to": "typed"}
        assert "The values of typed have a schema" in send(app, "/topics/untyped/produce?like=0-0", **again).text
        forced = send(app, "/topics/untyped/produce?like=0-0", **again, force="1")
        assert forced.headers["location"] == "/topics/typed/records/0/0"


def test_dead_letters_are_listed_and_replayed(served: Served) -> None:
    with served.connect() as client:
        queue_with_dead_letters(client, "senders", "mails")
        reject_all(client, "senders", "mails", [NewRecord(None, b"hello")])
        commit(client, "auditors", {TopicPartition("mails", 0): 0})
        page = ask(served.app, "/group/dead-letters?id=senders").text
        assert "Offset rejected by client." in page and "not replayed" in page
        assert "/group/replay" not in ask(served.read_only, "/group/dead-letters?id=senders").text
        assert "auditors" in ask(served.app, "/group/replay?id=senders").text
        assert send(served.app, "/group/replay?id=senders").status == 303
        assert record_at(client, TopicPartition("mails", 0), 1).value == b"hello"
        assert "not replayed" not in ask(served.app, "/group/dead-letters?id=senders").text


def test_a_topic_that_another_client_just_created_is_shown(served: Served) -> None:
    assert ask(served.app, "/topics/fresh").status == 404
    with served.connect() as client:
        shop.create(client, NewTopic("fresh", 1))
    assert ask(served.app, "/topics/fresh").status == 200


def test_emptying_leaves_the_topic(served: Served) -> None:
    create(served, "full", partitions="1")
    send(served.app, "/topics/full/produce", value="x")
    shown = open_form(served.app, "/topics/full/empty")
    assert "This deletes 1 record of full." in shown.page.text
    send(served.app, "/topics/full/produce", value="newer than the preview")
    assert shown.confirm().page.status == 303
    partition = TopicPartition("full", 0)
    with served.connect() as client:
        assert [list_offsets(client, {partition: place})[partition].offset for place in (EARLIEST, LATEST)] == [1, 2]
    assert send(served.app, "/topics/full/empty").status == 303
    assert "It has no records" in ask(served.app, "/topics/full/empty").text
    create(served, "compacted", policy="compact")
    send(served.app, "/topics/compacted/produce", key="a", value="x")
    refusal = ask(served.app, "/topics/compacted/empty").text
    assert "cannot be trimmed or emptied" in refusal and "<code>barnabas config set" in refusal
    assert "Delete the records" not in refusal


def test_a_setting_that_deletes_records_is_applied_only_as_it_was_confirmed(served: Served) -> None:
    create(served, "aged", partitions="1", settings="retention.ms=-1")
    address = "/topics/aged/setting?key=retention.ms"
    with served.connect() as client:
        write_record(client, TopicPartition("aged", 0), Record(0, 1, None, b"old", []))
    form = open_form(served.app, address)
    assert "such as 90s" in form.page.text
    for value, why in (("30", "means 30 milliseconds"), ("-5", "retention.ms"), ("6M", "a duration such as")):
        refused = form.submit(value=value)
        assert refused.page.status == 400 and why in refused.page.text and not refused.has_preview
    asked = form.submit(value="60d")
    assert "about 1 record of aged that are older than 60 days" in asked.page.text
    for other in ({"value": "6m"}, {"value": "60d", "unset": "1"}):
        assert "Nothing was changed" in asked.confirm(**other).page.text
    assert filled(served.app, address)["value"] == "-1"
    assert send(served.app, address, value="9000w").status == 303
    assert "Nothing was changed" in asked.confirm(value="60d").page.text
    assert form.submit(value="61d").confirm(value="61d").page.status == 303
    assert filled(served.app, address)["value"] == str(61 * 86_400_000)


def test_offsets_are_set_as_they_were_shown(served: Served) -> None:
    create(served, "read", partitions="1")
    for _ in range(5):
        send(served.app, "/topics/read/produce", value="x")
    consumer = Consumer({"bootstrap.servers": served.bootstrap, "group.id": "a b&c", "auto.offset.reset": "earliest"})
    consumer.subscribe(["read"])
    assert len(consumer.consume(4, DEADLINE_S)) == 4
    consumer.commit(asynchronous=False)
    group, partition = "/group/offsets?id=a+b%26c", TopicPartition("read", 0)
    assert "stop them first" in ask(served.app, f"{group}&to=start").text
    consumer.close()
    with served.connect() as client:
        for place, expected in (
            ("to=by&at=-1", 3),
            ("to=offset&at=99", 5),
            ("to=start", 0),
            ("to=time&at=0s&partition=0", 5),
        ):
            shown = ask(served.app, f"{group}&{place}").text
            assert f"<b>{expected}</b>" in shown
            assert send(served.app, f"{group}&{place}").headers["location"] == "/group?id=a%20b%26c"
            assert committed(client, "a b&c")[partition].offset == expected
        assert send(served.app, "/group/delete?id=a+b%26c").headers["location"] == "/groups"
        assert not committed(client, "a b&c")
    assert "is not a number" in ask(served.app, f"{group}&to=offset&at=x&topic=read").text


def test_a_read_only_console_has_no_forms(served: Served) -> None:
    create(served, "seen")
    for change in CHANGES:
        address = change.path.replace("{topic}", "seen")
        assert "There is no such page" in ask(served.read_only, address).text
        assert ask(served.read_only, address, "POST", ORIGIN).status == 404
    for address in ("/topics", "/topics/seen", "/topics/seen/settings", "/topics/seen/partitions", "/access/acls"):
        page = ask(served.read_only, address).text
        assert not any(word in page for word in ("New ", "Produce", "Delete", "Change", "Add partitions"))


def test_a_form_of_another_page_changes_nothing(served: Served) -> None:
    create(served, "kept")
    assert (
        ask(served.app, "/topics/kept/delete", "POST", {**ORIGIN, "cookie": "barnabas-console=x"}, b"token=x").status
        == 403
    )
    assert "kept" in ask(served.app, "/topics").text


def test_a_user_is_created_given_a_new_password_and_deleted(served: Served) -> None:
    def is_accepted(password: str) -> bool:
        return send(served.with_logins, "/login", user="a=b c", password=password).status == 303

    assert "do not match" in send(served.app, "/access/users/new", name="a=b c", password="1", again="2").text
    assert send(served.app, "/access/users/new", name="a=b c", password="1", again="1").status == 303
    assert "a=b c" in ask(served.app, "/access/users").text and is_accepted("1")
    refused = send(served.app, "/access/users/new", name="a=b c", password="secret", again="secret").text
    assert "already exists" in refused and "secret" not in refused
    assert send(served.app, "/access/users/password?name=a%3Db+c", password="2", again="2").status == 303
    wait_until(lambda: is_accepted("2"))
    assert send(served.app, "/access/users/delete?name=a%3Db+c").status == 303
    assert "a=b c" not in ask(served.app, "/access/users").text
    assert ask(served.app, "/access/users/delete?name=nobody").status == 404


def test_a_deleted_user_loses_its_acls_and_quotas_only_on_request(served: Served) -> None:
    acl = {"principal": "leaver", "kind": "topic", "name": "minutes", "may-read": "1"}
    assert send(served.app, "/access/acls/new", **acl).status == 303
    assert send(served.app, "/access/quotas/set", user="leaver", key="request_percentage", value="5").status == 303
    for ticked in ("", "1"):
        assert send(served.app, "/access/users/new", name="leaver", password="1", again="1").status == 303
        page = ask(served.app, "/access/users/delete?name=leaver").text
        assert "ACL allow read topic minutes" in page and "quota user leaver request_percentage=5" in page
        assert send(served.app, "/access/users/delete?name=leaver", **{"with-acls": ticked}).status == 303
    wait_until(lambda: all("leaver" not in ask(served.app, f"/access/{tab}").text for tab in ("acls", "quotas")))


def test_a_change_of_a_user_that_times_out_is_completed_by_repeating_it(served: Served) -> None:
    new, delete = {"name": "halved", "password": "1", "again": "1"}, "/access/users/delete?name=halved"
    with losing(is_second_password):
        assert UNKNOWN_OUTCOME in send(served.app, "/access/users/new", **new).text
    wait_until(lambda: "halved" in ask(served.app, "/access/users").text)
    assert "Complete this user" in send(served.app, "/access/users/new", **new).text
    assert send(served.app, "/access/users/new", **new, complete="1").status == 303

    def is_down(request: object) -> bool:
        lost.append(is_second_password(request))
        return any(lost)

    lost: list[bool] = []
    with losing(is_down):  # The form cannot be shown again either.
        page = send(served.app, delete).text
    assert UNKNOWN_OUTCOME in page and "Done: deleting the SCRAM-SHA-256 password" in page
    assert send(served.app, delete).status == 303
    assert "halved" not in ask(served.app, "/access/users").text


def test_an_acl_is_added_and_removed_individually(served: Served) -> None:
    def current_acls() -> set[tuple[str | None, str, str]]:
        with served.connect() as client:
            acls = describe_acls(client, EVERYTHING).items()
        return {(pattern.name, pattern.pattern.name, each.operation.name) for pattern, some in acls for each in some}

    for name in ("logs*", "logs"):
        fields = {"principal": "anna", "kind": "topic", "name": name, "may-consume": "1"}
        assert send(served.app, "/access/acls/new", **fields).status == 303
    literal = {("logs", "LITERAL", "READ"), ("logs", "LITERAL", "DESCRIBE")}
    assert current_acls() == literal | {("logs", "PREFIXED", "READ"), ("logs", "PREFIXED", "DESCRIBE")}
    (address,) = (each for each in _links(served, "/access/acls", "Remove") if "prefixed" in each)
    assert "Tick the operations" in send(served.app, address).text
    assert send(served.app, address, **{f"may-{Operation.READ.value}": "1"}).status == 303
    assert current_acls() == literal | {("logs", "PREFIXED", "DESCRIBE")}
    for wrong, why in (({"host": "example.org"}, "is not an IP address"), ({"kind": "cluster"}, "is about a topic")):
        assert why in send(served.app, "/access/acls/new", **{**fields, **wrong}).text


def test_a_quota_is_set_changed_and_removed(served: Served) -> None:
    def quotas() -> object:
        with served.connect() as client:
            return describe_quotas(client, {}, is_strict=False)

    fields = {"user": "anna", "default-client-id": "1", "key": "producer_byte_rate"}
    assert "is not a size" in send(served.app, "/access/quotas/set", **fields, value="much").text
    assert "or an IP address" in send(served.app, "/access/quotas/set", **fields, value="1", ip="10.0.0.1").text
    assert send(served.app, "/access/quotas/set", **fields, value="12345678").status == 303
    (change,) = _links(served, "/access/quotas", "Change")
    assert filled(served.app, change)["value"] == "12345678"
    assert send(served.app, change, **{**filled(served.app, change), "value": "2MB"}).status == 303
    assert quotas() == [({"user": "anna", "client-id": None}, {"producer_byte_rate": 2_000_000})]
    assert send(served.app, *_links(served, "/access/quotas", "Remove")).status == 303
    assert quotas() == []


def test_a_field_takes_what_the_pages_print(served: Served) -> None:
    create(
        served,
        "printed",
        partitions="1",
        settings="retention.ms=1d 3h\nretention.bytes=2,113 bytes\nsegment.ms=no limit",
    )
    with served.connect() as client:
        resource = Resource(TOPIC, "printed")
        values = {each.name: each.value for each in describe_configs(client, [resource])[resource]}
    assert [values[key] for key in ("retention.ms", "retention.bytes", "segment.ms")] == [
        "97200000",
        "2113",
        str(2**63 - 1),
    ]
    for query in (
        "from=offset&at=2,113",
        "from=time&at=10+minutes",
        "from=time&at=2m+5s+ago",
        "from=time&at=09:30:00.250",
    ):
        assert 'role="alert"' not in ask(served.app, f"/topics/printed?{query}").text
    for key, text in (
        ("producer_byte_rate", "512 bytes/s"),
        ("request_percentage", "50 %"),
        ("controller_mutation_rate", "5/s"),
    ):
        assert send(served.app, "/access/quotas/set", user="typist", key=key, value=text).status == 303
        assert f">{text}<" in ask(served.app, "/access/quotas").text
        assert send(served.app, *_links(served, "/access/quotas?q=typist", "Remove")).status == 303


def test_no_form_answers_a_mistake_with_raw_text(served: Served) -> None:
    create(served, "mistaken", partitions="1")
    with served.connect() as client:
        commit(client, "mistaken", {TopicPartition("mistaken", 0): 0})
    forms = {
        "/new-topic": {"name": "never", "partitions": "0"},
        "/topics/mistaken/extend": {},
        "/topics/mistaken/setting?key=segment.jitter.ms": {},
        "/topics/mistaken/produce": {"partition": "9"},
        "/group/offsets?id=mistaken": {"to": "offset", "at": "x"},
        "/access/acls/new": {"principal": "a", "kind": "topic", "name": "a", "may-read": "1", "host": "x"},
        "/access/quotas/set": {"user": "a", "key": "request_percentage", "value": "x"},
        "/access/quotas/set?": {"ip": "10.0.0.1", "key": "producer_byte_rate", "value": "1"},
    }
    for address, fields in forms.items():
        for name in {*filled(served.app, address), *fields}:
            answer = send(served.app, address, **{**fields, name: "10MB?"})
            assert answer.status in (200, 303, 400, 404), (address, name)
            for message in re.findall(r'role="alert">(.*?)</p>', answer.text):
                assert not re.search(r"^[A-Z]+_|could not convert|invalid literal|Error\b|must be KEY=", message)


def test_only_the_transaction_that_hangs_is_aborted_past_its_coordinator(served: Served) -> None:
    create(served, "ledger", partitions="1", settings="retention.ms=-1")
    producer = Producer({"bootstrap.servers": served.bootstrap, "transactional.id": "at work"})
    producer.init_transactions(DEADLINE_S)
    producer.begin_transaction()
    producer.produce("ledger", "first")
    producer.flush()
    make_hanging(served.bootstrap, "ledger", b"second")
    (address,) = _links(served, "/transactions/hanging", "Abort")
    assert ask(served.app, address.replace("offset=1", "offset=0")).status == 404
    assert send(served.app, address).status == 303
    assert "No hanging transactions" in ask(served.app, "/transactions/hanging").text
    assert "Ongoing" in ask(served.app, "/transactions").text
    assert send(served.app, "/transaction/abort?id=at+work").status == 303
    assert "Ongoing" not in ask(served.app, "/transaction?id=at+work").text


def _links(served: Served, address: str, text: str) -> list[str]:
    return [unescape(each) for each in re.findall(f'href="([^"]+)">{text}<', ask(served.app, address).text)]
