"""The Schema Registry: look-ups and registrations per second, its start, and the memory of the gateway.

    python -m bench.registry [--beside URL --bootstrap HOST:PORT] [--rounds N] [--only speed|start|memory]

speed    Eight connections send one request after the other, for 2 s a round. A registration adds the next of five
         versions to a subject, so it is checked for compatibility. Look-ups ask for the new ids. With --beside, another
         registry gets the same load in alternating rounds. Start it on its own topic in the cluster of --bootstrap.
start    From the start of `barnabas registry` to its first answer, with 10,000 schemas in the topic.
memory   The resident memory of a node's gateway, after console, registry and REST proxy have worked in all three
         languages. Its topic has the 10,000 schemas too.

Schemas are Avro records of 20 to 25 fields. Figures are medians, with the lowest and highest round in parentheses.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import re
import statistics
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from itertools import count, cycle, takewhile
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit
from urllib.request import urlopen

import psutil
import uvloop

from bench.results import median_and_spread
from client.addresses import parse_addresses
from client.client import Client
from gateway.registry.cluster.topic import SchemasTopic
from gateway.registry.options import Options
from gateway.registry.state.records import Version, change, schema_key
from tests.features.rest.proxy import Proxy
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.registry import RegistryProcess, ask, record_schema, running_registry

CONNECTIONS: Final = 8
ROUND_S: Final = 2.0
VERSIONS: Final = 5
STORED: Final = 10_000
PATIENCE_S: Final = 30.0
_LENGTH: Final = re.compile(rb"content-length: *(\d+)", re.IGNORECASE)
_LANGUAGES: Final = {
    "avro": record_schema("Order", "amount")["schema"],
    "jsonschema": '{"type":"object","properties":{"amount":{"type":"integer"}}}',
    "protobuf": 'syntax = "proto3"; message Order { int32 amount = 1; }',
}


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def schema_of(name: str, version: int) -> dict[str, str]:
    return record_schema(name, *(f"field_{number}" for number in range(20 + version)))


def _request(method: str, path: str, body: object = None) -> bytes:
    data = b"" if body is None else json.dumps(body).encode()
    kind = "content-type: application/vnd.schemaregistry.v1+json"
    return (
        f"{method} {path} HTTP/1.1\r\nhost: 127.0.0.1\r\n{kind}\r\ncontent-length: {len(data)}\r\n\r\n".encode() + data
    )


async def responses_to(url: str, requests: Iterable[bytes], until_s: float) -> list[bytes]:
    place = urlsplit(url)
    reader, writer = await asyncio.open_connection(place.hostname, place.port)
    answers = []
    with closing(writer):
        for request in takewhile(lambda _: time.perf_counter() < until_s, requests):
            writer.write(request)
            head = await reader.readuntil(b"\r\n\r\n")
            length = _LENGTH.search(head)
            assert length is not None, head
            answers.append(await reader.readexactly(int(length[1])))
            assert head.startswith(b"HTTP/1.1 200"), answers[-1]
    return answers


def load(url: str, shares: Sequence[Iterable[bytes]]) -> tuple[float, list[bytes]]:
    """Sends each share on a connection of its own, for one round. Returns the requests per second, and the answers."""

    async def run() -> tuple[float, list[bytes]]:
        began_s = time.perf_counter()
        answered = await asyncio.gather(*(responses_to(url, share, began_s + ROUND_S) for share in shares))
        answers = [each for share in answered for each in share]
        return len(answers) / (time.perf_counter() - began_s), answers

    return uvloop.run(run())


def _registrations(stem: str) -> Iterator[bytes]:
    for number in count():
        name = f"{stem}_{number // VERSIONS}"
        yield _request("POST", f"/subjects/{name}/versions", schema_of(name, number % VERSIONS))


def one_round(url: str) -> tuple[float, float]:
    """Returns registrations and look-ups per second."""
    registrations, answers = load(url, [_registrations(f"R{time.time_ns()}_{each}") for each in range(CONNECTIONS)])
    ids = {json.loads(each)["id"] for each in answers}
    assert len(ids) == len(answers)
    requests = [_request("GET", f"/schemas/ids/{id}") for id in ids]
    return registrations, load(url, [cycle(requests) for _ in range(CONNECTIONS)])[0]


def speed(directory: Path, bootstrap: str, beside: str | None, rounds: int) -> None:
    properties = {"kafkastore.topic": f"bench-{time.time_ns()}", "schema.registry.group.id": "bench"}
    with running_registry(directory, bootstrap, properties) as registry:
        urls = [registry.url, *([beside] if beside else [])]
        _, *measured = ([one_round(url) for url in urls] for _ in range(rounds + 1))  # The first round warms up.
    for place, name in enumerate(("registrations", "look-ups by id")):
        sides = [[each[side][place] for each in measured] for side in range(len(urls))]
        ratio = f", {statistics.median(sides[0]) / statistics.median(sides[1]):.1f} times" if beside else ""
        figures = (f"{statistics.median(each):.0f} ({min(each):.0f}–{max(each):.0f})" for each in sides)
        say(f"{name} a second: {' beside '.join(figures)}{ratio}")


def fill(bootstrap: str, name: str) -> None:
    """Writes the schemas one per batch, as registries do."""
    with closing(SchemasTopic(Client(parse_addresses(bootstrap)), Options(name))) as topic:
        topic.open()
        for number in range(STORED):
            subject, before = divmod(number, VERSIONS)
            text = schema_of(f"R{subject}", before)["schema"]
            version = Version(subject=f"s{subject}-value", version=before + 1, id=number + 1, schema=text)
            topic.append([change(schema_key(version), version)], number)


def start(directory: Path, bootstrap: str, rounds: int) -> None:
    properties = {"kafkastore.topic": f"bench-{time.time_ns()}", "schema.registry.group.id": "bench"}
    fill(bootstrap, properties["kafkastore.topic"])
    seconds = [_start_s(RegistryProcess(directory, bootstrap, properties)) for _ in range(rounds)]
    say(f"seconds to the first answer, with {STORED} schemas: {median_and_spread(seconds)}")


def _start_s(registry: RegistryProcess) -> float:
    began_s = time.perf_counter()
    registry.spawn()
    try:
        while time.perf_counter() < began_s + PATIENCE_S:
            with suppress(ConnectionRefusedError):
                assert registry.ask("GET", f"/schemas/ids/{STORED}").status == 200
                return time.perf_counter() - began_s
            time.sleep(0.005)
        raise TimeoutError(registry.log_text())
    finally:
        registry.stop()


def memory(directory: Path) -> None:
    console, registry, rest = ports = free_ports(3)
    keys = ("console.port", "gateway.registry.port", "gateway.rest.port")
    with running_node(directory / "with-gateway", dict(zip(keys, map(str, ports), strict=True))) as node:
        fill(node.bootstrap, "_schemas")
        url = f"http://127.0.0.1:{registry}"
        one_round(url)
        for language, schema in _LANGUAGES.items():
            _through_proxy(Proxy(rest, node.bootstrap), language, schema)
        assert len(ask(url, "GET", "/subjects").json) > STORED // VERSIONS
        for page in _pages():
            with urlopen(f"http://127.0.0.1:{console}{page}") as answer:
                answer.read()
        (gateway,) = psutil.Process(node.pid).children()
        say(f"resident memory of the gateway: {gateway.memory_info().rss / 1e6:.0f} MB")


def _through_proxy(proxy: Proxy, language: str, schema: str) -> None:
    """Produces and consumes 1,000 records. The consumer stays."""
    kind, consumer = f"application/vnd.kafka.{language}.v2+json", f"/consumers/{language}/instances/one"
    body = {"value_schema": schema, "records": [{"value": {"amount": number}} for number in range(1000)]}
    assert proxy.ask("POST", f"/topics/{language}", body, kind).status == 200
    proxy.ask("POST", f"/consumers/{language}", {"name": "one", "format": language, "auto.offset.reset": "earliest"})
    proxy.ask("POST", f"{consumer}/subscription", {"topics": [language]})
    assert any(proxy.ask("GET", f"{consumer}/records", accept=kind).json for _ in range(30))


def _pages() -> Iterator[str]:
    yield from ("/", "/topics", "/groups", "/nodes", "/schemas")
    yield from (f"/topics/{language}" for language in _LANGUAGES)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--beside", metavar="URL", help="another registry, which is running")
    parser.add_argument("--bootstrap", metavar="HOST:PORT", help="the cluster (default: a new node)")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", choices=("speed", "start", "memory"))
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        directory = Path(name)
        bootstrap = options.bootstrap or stack.enter_context(running_node(directory / "node")).bootstrap
        if options.only in (None, "speed"):
            speed(directory, bootstrap, options.beside, options.rounds)
        if options.only in (None, "start"):
            start(directory, bootstrap, options.rounds)
        if options.only in (None, "memory"):
            memory(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
