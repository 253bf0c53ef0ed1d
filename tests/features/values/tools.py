"""The columns of the table: each tool as a reader and as a writer of (key, value) pairs, and the stock clients."""

import json
import re
from contextlib import closing, contextmanager
from html import unescape
from itertools import count
from urllib.parse import urlsplit

from confluent_kafka import OFFSET_BEGINNING, TopicPartition

from client.addresses import parse_addresses
from client.client import Client
from client.transactions import open_transactions
from commands.client.main import main
from commands.connecting import librdkafka
from tests.features.console.forms import send
from tests.features.rest.proxy import Proxy, b64
from tests.support.asgi import ask
from tests.support.librdkafka import group_consumer, producer
from tests.support.waiting import DEADLINE_S, wait_until

READERS = ["consume", "sql", "console", "proxy", "fixture"]
WRITERS = ["produce", "console", "proxy_v2", "proxy_v3", "fixture"]
PARTS = ("key", "value")
_numbers = count()


def new_name():
    return f"t{next(_numbers)}"


def parse_pairs(lines):
    """Takes JSON lines whose keys and values are JSON in strings."""
    rows = map(json.loads, lines.splitlines())
    return [tuple(row[part] and json.loads(row[part]) for part in PARTS) for row in rows]


class Tools:
    def __init__(self, broker, console, capsys, folder):
        self.broker, self.console, self._capsys, self._folder = broker, console, capsys, folder
        self.proxy = Proxy(urlsplit(broker.rest_proxy_url).port, broker.bootstrap_servers)
        self.warnings = ""
        """The standard error of the last command."""

    def new_topic(self, partitions=1, config=None):
        self.broker.create_topic(name := new_name(), partitions, config=config)
        return name

    def run(self, *words, has_registry=True, code=0):
        librdkafka._printed_warnings.clear()
        self._capsys.readouterr()
        registry = ["--schema-registry", self.broker.schema_registry_url] * has_registry
        found = main([*map(str, words), "-b", self.broker.bootstrap_servers, *registry])
        out, self.warnings = self._capsys.readouterr()
        assert found == code, self.warnings
        return out

    def consume_values(self, topic, *options):
        return [int(each) for each in self.run("consume", topic, "-f", "%v ", *options).split()]

    def produce_lines(self, topic, lines, *options, code=0):
        (self._folder / "lines").write_text(lines)
        self.run("produce", topic, "-f", "json", "--file", self._folder / "lines", *options, code=code)

    def await_markers(self, topic, open_count=0):
        with Client(parse_addresses(self.broker.bootstrap_servers)) as client:
            wait_until(lambda: len(open_transactions(client, [topic])) == open_count, "the transactions have ended")

    def page(self, address):
        return wait_until(lambda: (found := ask(self.console, address)).status == 200 and found.text, address)

    def download(self, topic):
        [link] = re.findall(r'href="([^"]+)"[^>]*>JSON lines', self.page(f"/topics/{topic}"))
        return ask(self.console, unescape(link)).text

    # Stock clients.

    @contextmanager
    def stock_producer(self, *, is_transactional=False):
        client = producer(
            self.broker.bootstrap_servers,
            {"transactional.id": new_name(), "transaction.timeout.ms": 900_000} if is_transactional else {},
        )
        if is_transactional:
            client.list_topics(timeout=DEADLINE_S)
            client.init_transactions(DEADLINE_S)
        yield client
        assert client.flush(DEADLINE_S) == 0

    def read_stock(self, topic):
        """Returns the committed messages of partition 0."""
        settings = {"enable.partition.eof": True, "fetch.wait.max.ms": 5}
        with closing(group_consumer(self.broker.bootstrap_servers, "stock", settings)) as consumer:
            consumer.list_topics(topic, DEADLINE_S)
            consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
            messages = []
            while not (message := consumer.poll(DEADLINE_S)).error():
                messages.append(message)
            assert message.error().name() == "_PARTITION_EOF"
            return messages

    # Readers. `language` is the proxy's name of the format.

    def read_with_consume(self, topic, language):
        return parse_pairs(self.run("consume", topic, "-e", "--read-committed", "--decode", "-f", "json"))

    def read_with_sql(self, topic, language):
        columns = '_key::varchar as "key", _value::varchar as "value"'
        return parse_pairs(self.run("sql", f"select {columns} from {topic} order by _offset"))

    def read_with_console(self, topic, language):
        return parse_pairs(self.download(topic))

    def read_with_proxy(self, topic, language):
        consumer = self.proxy.consumer(new_name(), format=language)
        consumer.tell("assignments", {"partitions": [{"topic": topic, "partition": 0}]})
        records, last = [], self.broker.records(topic)[-1].offset
        while not records or records[-1]["offset"] < last:
            records += consumer.records(1)
        consumer.delete()
        return [(each["key"], each["value"]) for each in records]

    def read_with_fixture(self, topic, language):
        records = self.broker.records(topic)
        if language == "json":
            return [(json.loads(each.key), each.value and json.loads(each.value)) for each in records]
        return [(self.broker.decode(each, key=True), self.broker.decode(each)) for each in records]

    # Writers. Each writes the datum as the key and the value, with the latest schemas.

    def write_with_produce(self, topic, format, datum):
        options = [] if format.is_plain else ["--encode", "--key-subject", f"{topic}-key"]
        headers = [f"--header={name}=" for name in format.header_names]
        self.run("produce", topic, datum.text, "-k", datum.text, *options, *headers)

    def write_with_console(self, topic, format, datum):
        forms = {f"{part}-form": "text" if format.is_plain else "subject" for part in PARTS}
        headers = "\n".join(f"{name}=" for name in format.header_names)
        self.page(f"/topics/{topic}")
        response = send(
            self.console, f"/topics/{topic}/produce", key=datum.text, value=datum.text, headers=headers, **forms
        )
        assert response.status == 303, response.text

    def write_with_proxy_v2(self, topic, format, datum):
        ids = {}
        for part in () if format.is_plain else PARTS:
            ids[f"{part}_schema_id"] = json.loads(self.run("schema", "show", f"{topic}-{part}"))["id"]
        response = self.proxy.produce(topic, format.language, dict.fromkeys(PARTS, datum.for_proxy), **ids)
        assert response.status == 200, response

    def write_with_proxy_v3(self, topic, format, datum):
        data = {"data": datum.for_proxy, "type": "JSON" if format.is_plain else None}
        headers = [{"name": name, "value": b64("")} for name in format.header_names]
        [response] = self.proxy.stream(topic, {"key": data, "value": data, "headers": headers})
        assert response["error_code"] == 200, response

    def write_with_fixture(self, topic, format, datum):
        given = datum.json if format.language == "protobuf" else datum.native
        key, value = (datum.text if format.is_plain else self.broker.encode(given, f"{topic}-{part}") for part in PARTS)
        self.broker.produce(topic, value, key=key)
