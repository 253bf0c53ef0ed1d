"""A slow registry, topic or consumer holds up no other request, and idle consumers need no threads."""

import json
import socket
import threading
from contextlib import ExitStack, closing

import pytest

from client.producer import Producer
from gateway.rest.formats import content_type_of
from tests.features.rest.proxy import proxy_here
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

MANY = 50
"""More than the threads that a key can have, and than the default pool of the HTTP library."""


def send_many(stack, proxy, path, body, format):
    """Sends requests without waiting for their responses."""
    for _ in range(MANY):
        connection = stack.enter_context(closing(proxy.connect()))
        connection.request("POST", path, json.dumps(body), {"content-type": content_type_of(format)})


def test_a_silent_registry_holds_up_no_record_without_a_schema(proxy, unique):
    topic = proxy.topic(unique("t"))
    with ExitStack() as stack:
        silent = socket.create_server(("127.0.0.1", 0))
        properties = {"schema.registry.url": f"http://127.0.0.1:{silent.getsockname()[1]}", "max.retries": "0"}
        here, _ = stack.enter_context(proxy_here(proxy.bootstrap, properties))
        stack.enter_context(silent)
        send_many(stack, here, f"/topics/{topic}", {"value_schema_id": 1, "records": [{"value": 1}]}, "avro")
        send_many(
            stack, here, f"{here.cluster()}/topics/{topic}/records", {"value": {"schema_id": 1, "data": 1}}, "json"
        )
        for _ in range(16):
            stack.enter_context(silent.accept()[0])
        here.write(topic, 1)
        assert here.stream(topic, {"value": {"type": "JSON", "data": 2}})[0]["offset"] == 1


def test_a_slow_topic_holds_up_no_other(proxy, unique, monkeypatch):
    gate, blocked, write = threading.Event(), [], Producer.write

    def slow_write(self, client, topic, records):
        if topic == slow:
            blocked.append(topic)
            gate.wait()
        return write(self, client, topic, records)

    slow, quick = proxy.topic(unique("t")), proxy.topic(unique("t"))
    monkeypatch.setattr(Producer, "write", slow_write)
    monkeypatch.setattr(Producer, "begin", lambda *_: None)
    with proxy_here(proxy.bootstrap, {}) as (here, _), ExitStack() as stack:
        stack.callback(gate.set)
        send_many(stack, here, f"/topics/{slow}", {"records": [{"value": 1}]}, "json")
        wait_until(lambda: len(blocked) >= 16)
        here.write(quick, 1)
        assert quick in here.get("/topics")


def consumer_threads():
    return sum(each.name == "rest-consumer" for each in threading.enumerate())


def test_consumers_that_wait_for_records_share_a_few_threads(proxy, unique, monkeypatch):
    monkeypatch.setattr("gateway.rest.workers.IDLE_S", 0.2)
    topic, group = proxy.topic(unique("t")), unique("g")
    with proxy_here(proxy.bootstrap, {}) as (here, _), ExitStack() as stack:
        connections = []
        for number in range(MANY):
            consumer = here.consumer(f"{group}-{number}", topic)
            connections.append(stack.enter_context(closing(here.connect())))
            connections[-1].request("GET", f"{consumer.url.removeprefix(here.url)}/records?timeout=30000")
        assert consumer.partitions() == [0]
        wait_until(lambda: consumer_threads() < MANY // 5, "the threads end")
        here.write(topic, 7)
        assert [json.load(each.getresponse())[0]["value"] for each in connections] == [7] * MANY


@pytest.mark.parametrize("call", ["seek", "delete"])
def test_a_waiting_request_notices_other_calls_to_its_consumer(proxy, unique, call):
    topic = proxy.topic(unique("t"))
    proxy.write(topic, 7)
    consumer = proxy.consumer(unique("g"), topic, auto_offset_reset="latest")
    assert consumer.partitions() == [0]
    assert consumer.poll("timeout=1000") == []
    with closing(proxy.connect()) as connection:
        connection.request("GET", f"{consumer.url.removeprefix(proxy.url)}/records?timeout=30000")
        proxy.get("/brokers")
        if call == "seek":
            consumer.tell("positions/beginning", None)
            assert json.load(connection.getresponse())[0]["value"] == 7
        else:
            consumer.delete()
            assert connection.getresponse().status == 404
