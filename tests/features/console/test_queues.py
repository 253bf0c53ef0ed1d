"""A queue's page, its dead letters, and the first draft of *Produce*."""

import json
import re
from html import unescape

import pytest

from admin.dead_letters.reading import log_ranges
from client.addresses import parse_addresses
from client.client import Client
from client.configs import GROUP, Resource, alter_configs
from client.producer import NewRecord, Producer
from client.schemas.registry import Definition, Registry
from client.schemas.serde import Serde, Target
from client.settings import Settings
from client.share_consumer import Acknowledgement
from client.topics import NewTopic, create_topic
from gateway.console.serving import console_of
from gateway.console.views.records import record_at
from protocol.ids import TopicPartition
from tests.features.console import shop
from tests.features.console.forms import filled, send
from tests.support.asgi import ask
from tests.support.dead_letters import spring_headers
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.queues import PATIENT, busy_queue, holding, new_queue, queue_with_dead_letters, reject_all
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def addresses(tmp_path_factory):
    metrics, registry = free_ports(2)
    settings = {**PATIENT, "metrics.port": str(metrics), "gateway.registry.port": str(registry)}
    with running_node(tmp_path_factory.mktemp("node"), settings) as node:
        yield parse_addresses(node.bootstrap), f"http://127.0.0.1:{registry}"


@pytest.fixture(scope="module")
def app(addresses):
    return console_of(addresses[0], Settings(), registry_url=addresses[1])


@pytest.fixture
def client(addresses):
    with Client(addresses[0]) as connected:
        yield connected


def text_of(html):
    return " ".join(unescape(re.sub(r"<[^>]*>", "", html.replace("</td>", " "))).split())


def counts(app, group):
    return [text_of(each) for each in re.findall(r"<p><b>(.*?)</b></p>", ask(app, f"/group/queue?id={group}").text)]


def rows(app, address):
    return [text_of(each) for each in re.findall(r"<tr>\s*<td>.*?</tr>", ask(app, address).text, re.DOTALL)]


def test_a_queue_counts_and_lists_its_jobs(app, client, monkeypatch):
    busy_queue(client, "printers", "prints", **{"barnabas.share.backoff.ms": "200000"})
    wait_until(lambda: counts(app, "printers") == ["4", "3", "1", "2"])
    jobs = rows(app, "/group/queue?id=printers")
    states = ["in flight"] * 3 + ["retry"] + ["ready"] * 4
    assert [each.partition(" prints-0")[0] for each in jobs] == states
    assert 'job-5 {"page": 5' in jobs[3] and "retry in" in jobs[3] and "lock ends in" in jobs[0]
    assert "barnabas.share.backoff.ms200000" in text_of(ask(app, "/group/queue?id=printers").text)
    assert "Offset" not in ask(app, "/group/explanation?id=printers").text
    monkeypatch.setattr("admin.diagnosis.node_pages.NodePages.of", lambda *_: {})
    assert counts(app, "printers") == ["\u2013"] * 3 + ["2"]
    assert "The state of 8 unfinished jobs is not known" in ask(app, "/group/queue?id=printers").text


def test_delayed_and_finished_jobs_of_a_queue_without_workers_are_not_ready(app, client):
    shop.create(client, NewTopic("later", 1))
    new_queue(client, "later", "later")
    Producer().write(client, "later", [NewRecord(None, b"job")] * 3)
    wait_until(lambda: counts(app, "later") == ["3", "0", "0", "\u2013"])
    alter_configs(client, Resource(GROUP, "later"), {"barnabas.share.delay.ms": "3600000"}, [])
    wait_until(lambda: counts(app, "later")[:3] == ["0", "0", "3"])
    assert all("due at" in each for each in rows(app, "/group/queue?id=later"))
    alter_configs(client, Resource(GROUP, "later"), {}, ["barnabas.share.delay.ms"])
    worker = holding(client, "later", "later", 3)
    worker.acknowledge(TopicPartition("later", 0), {1: Acknowledgement.ACCEPT})
    worker.close()
    wait_until(lambda: counts(app, "later")[:3] == ["2", "0", "0"])
    assert not rows(app, "/group/queue?id=later")[1].startswith("ready later-0, offset 1")


def test_only_chosen_dead_letters_are_replayed_after_a_warning(app, client):
    busy_queue(client, "mailers", "mails")
    assert 'job-1 {"page": 1' in rows(app, "/group/dead-letters?id=mailers")[0]
    source, address = TopicPartition("mails", 0), "/group/replay?id=mailers&chosen=1"
    send(app, address)
    assert log_ranges(client, "mails")[source].stop == 10
    form = text_of(ask(app, f"{address}&letter-0-1=1").text)
    assert "This sends 1 record to" in form and "may overwrite a newer value" in form
    assert send(app, f"{address}&letter-0-1=1").status == 303
    assert (log_ranges(client, "mails")[source].stop, record_at(client, source, 10).key) == (11, b"job-1")
    assert [each.startswith("replayed") for each in rows(app, "/group/dead-letters?id=mailers")] == [True, False]
    assert counts(app, "mailers")[3] == "1"


def test_a_dead_letter_without_a_copy_shows_its_original(app, client):
    queue_with_dead_letters(client, "plain", "plain", copies=False)
    reject_all(client, "plain", "plain", [NewRecord(b"the-key", b"<b>the value")])
    assert "the-key <b>the value" in rows(app, "/group/dead-letters?id=plain")[0]


@pytest.mark.parametrize("subject", ["own-value", "shop.Payment"])
def test_produce_starts_with_the_schema_and_an_example_that_can_be_written(app, client, addresses, subject):
    topic = subject.removesuffix("-value")
    shop.create(client, NewTopic(topic, 1))
    with Registry(addresses[1]) as registry:
        serde, target = Serde(registry), Target(registry.register(subject, Definition(shop.payment_schema())))
        Producer().write(client, topic, [NewRecord(None, serde.encode(b'{"order": 1, "cents": 2}', target))])
        address = f"/topics/{topic}/produce"
        assert "The values of this topic are Avro" in ask(app, address).text
        draft = filled(app, address)
        assert send(app, address, **draft).status == 303
        written = serde.read(record_at(client, TopicPartition(topic, 0), 1).value)
    assert written.value == json.loads(draft["value"]) == {"order": 0, "cents": 0}


def test_springs_binary_headers_are_shown_as_numbers_and_downloaded_as_bytes(app, client):
    create_topic(client, NewTopic("orders-dlt", 1))
    headers = spring_headers("orders", 2, 987_654, 1_800_000_000_000)
    Producer().write(client, "orders-dlt", [NewRecord(None, b"order", 0, headers)])
    page = ask(app, "/topics/orders-dlt/records/0/0").text
    assert "987654" in page and "1800000000000" in page and "int64?" not in page
    assert "987654" not in ask(app, "/topics/orders-dlt/records/0/0?header_format=hex").text
    download = ask(app, "/topics/orders-dlt/download").text
    assert "kafka_dlt-original-offset" in download and "987654" not in download
