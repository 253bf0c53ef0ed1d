"""The console shows which topics are protected, and asks no question about a change that the cluster refuses."""

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.producer import NewRecord, Producer
from config.protection import PROTECTED
from protocol.internal_topics import MIGRATIONS_TOPIC
from tests.features.console.test_changes import create
from tests.features.protect.test_clients import WEEK
from tests.support.asgi import ask
from tests.support.kafka_commands import Commands
from tests.support.waiting import wait_until

TAG = ">protected</span>"


@pytest.mark.parametrize("served", ["barnabas"], indirect=True)
def test_a_protected_topic_is_marked_and_refused_before_any_question(served):
    create(served, "ledger", settings="\n".join(map("=".join, {**WEEK, PROTECTED: "true"}.items())))
    wait_until(lambda: TAG in ask(served.app, "/topics").text)
    page = ask(served.app, "/topics/ledger").text
    assert TAG in page and "/topics/ledger/delete" not in page and "/topics/ledger/empty" not in page
    for form in ("delete", "empty", "setting?key=retention.ms&value=6m", "setting?key=retention.ms&unset=1"):
        answer = ask(served.app, f"/topics/ledger/{form}")
        assert answer.status == 400 and "topic unprotect ledger" in answer.text, form
        assert 'name="confirmation"' not in answer.text


@pytest.mark.parametrize("served", ["barnabas"], indirect=True)
def test_an_internal_topic_is_not_made_to_expire(served):
    create(served, MIGRATIONS_TOPIC, settings="cleanup.policy=compact")
    run, base = Commands(served.bootstrap), f"/topics/{MIGRATIONS_TOPIC}"
    with Client(parse_addresses(served.bootstrap)) as client:
        Producer().write(client, MIGRATIONS_TOPIC, [NewRecord(b"key", b"value", 0)])
    for form in ("setting?key=cleanup.policy&value=compact,delete", "setting?key=cleanup.policy&unset=1"):
        answer = ask(served.app, f"{base}/{form}")
        assert answer.status == 400 and "--force" in answer.text and 'name="confirmation"' not in answer.text
    page = ask(served.app, f"{base}/empty").text
    assert "cannot be trimmed or emptied" in page and "compact,delete" not in page
    run.text(f"topic delete {MIGRATIONS_TOPIC} -y")


@pytest.mark.long
@pytest.mark.parametrize("served", ["apache-kafka"], indirect=True)
def test_apache_kafka_has_no_protected_topics(served):
    create(served, "ledger")
    run = Commands(served.bootstrap)
    assert "cannot protect topics" in run.refusal("topic protect ledger")
    assert "protected" not in run.text("topic list")
    assert 'name="confirmation"' in ask(served.app, "/topics/ledger/delete").text
