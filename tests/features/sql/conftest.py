import json
from contextlib import contextmanager

import pytest
from confluent_kafka import Producer

from client.schemas.registry import Definition, Registry
from client.schemas.serde import Serde, Target
from commands.client.main import main
from commands.sql.topics import TopicTable
from tests.support.librdkafka import create_topic
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S


class Sql:
    """Runs the command in this process. `read` is how many records its last run loaded."""

    def __init__(self, bootstrap, registry_url, capsys, monkeypatch):
        self.bootstrap, self.registry_url, self._capsys = bootstrap, registry_url, capsys
        self.read, self.errors = 0, ""
        add = TopicTable.add

        def count(table, records):
            self.read += len(records)
            add(table, records)

        monkeypatch.setattr(TopicTable, "add", count)
        monkeypatch.setattr("commands.client.main.prepare", lambda: None)
        monkeypatch.setattr("commands.records.read_loop.ReadLoop.stop_at", lambda *_: None)
        monkeypatch.setattr("gc.set_threshold", lambda _: None)

    def run(self, query, *options):
        self.read = 0
        return self.command("sql", query, *options)

    def command(self, *words):
        self._capsys.readouterr()
        registry = ["--schema-registry", self.registry_url] if self.registry_url else []
        code = main([*map(str, words), "-b", self.bootstrap, *registry])
        out, self.errors = self._capsys.readouterr()
        return code, out

    def rows(self, query, *options, **decoding):
        code, out = self.run(query, *options)
        assert code == 0, self.errors
        return [list(json.loads(line, **decoding).values()) for line in out.splitlines()]

    def partial_rows(self, query, **decoding):
        """Returns the rows of a query that fails without --allow-partial."""
        assert self.run(query) == (1, "") and "--allow-partial" in self.errors
        return self.rows(query, "--allow-partial", **decoding)

    @contextmanager
    def producer(self, topic, partitions=1, **settings):
        create_topic(self.bootstrap, topic, partitions)
        producer = Producer({"bootstrap.servers": self.bootstrap, "batch.num.messages": 50, **settings})
        yield producer
        assert producer.flush(DEADLINE_S) == 0

    def fill(self, topic, values):
        with self.producer(topic) as producer:
            for value in values:
                producer.produce(topic, value)

    def fill_with_schemas(self, topic, language, versions):
        """Takes pairs of a schema and its values. The registry checks that the schemas are compatible."""
        with Registry(self.registry_url) as registry:
            encoded = []
            for text, values in versions:
                target = Target(registry.register(f"{topic}-value", Definition(schema=text, schema_type=language)))
                encoded += [Serde(registry).encode(json.dumps(each).encode(), target) for each in values]
        self.fill(topic, encoded)


@pytest.fixture(scope="package")
def addresses(tmp_path_factory):
    (port,) = free_ports(1)
    # Tests choose old timestamps, and retention would delete their records.
    properties = {"gateway.registry.port": str(port), "log.retention.ms": "-1", "log.cleaner.backoff.ms": "500"}
    with running_node(tmp_path_factory.mktemp("node"), properties) as node:
        yield node.bootstrap, f"http://127.0.0.1:{port}"


@pytest.fixture
def sql(addresses, capsys, monkeypatch):
    return Sql(*addresses, capsys, monkeypatch)
