"""The CPU time of the gateway's process: for a REST produce, for idle REST consumers, and for a long registration.

    python -m bench.gateway_cpu [--only produce|consumers|registration] [--rounds N]

produce       One connection, then eight, send one JSON record per request, each after the last response. A round has
              2,000 requests.
consumers     1,000 consumers in 100 groups subscribe to an empty topic with 10 partitions. They first get no requests,
              and then each has a request for records waiting, with a timeout of 30 s. A round is 10 s. At the end each
              must get one record.
registration  A subject has 500 versions under FULL_TRANSITIVE, Avro records of 26 fields. Each round registers one
              more. The first registration after the start also parses the stored versions, and is reported apart.

Figures are user and system time together: medians, with the lowest and highest round in parentheses.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import math
import re
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Final

import psutil
import uvloop

from bench.registry import responses_to, say
from bench.results import median_and_spread
from client.addresses import parse_addresses
from client.client import Client
from config.descriptor_limit import raise_descriptor_limit
from gateway.registry.cluster.topic import SchemasTopic
from gateway.registry.options import Options
from gateway.registry.state.records import Version, change, schema_key
from gateway.rest.formats import content_type_of
from tests.features.rest.proxy import Proxy
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.registry import ask

REQUESTS: Final = 2000
CONNECTIONS: Final = (1, 8)
GROUPS: Final = 100
MEMBERS: Final = 10
ROUND_S: Final = 10.0
SETTLE_S: Final = 20.0
VERSIONS: Final = 500
_LENGTH: Final = re.compile(rb"content-length: *(\d+)", re.IGNORECASE)


@contextmanager
def gateway_of_node(directory: Path) -> Iterator[tuple[Proxy, psutil.Process]]:
    rest, registry = free_ports(2)
    with running_node(directory, {"gateway.rest.port": str(rest), "gateway.registry.port": str(registry)}) as node:
        proxy = Proxy(rest, node.bootstrap, f"http://127.0.0.1:{registry}")
        proxy.get("/topics")
        (gateway,) = psutil.Process(node.pid).children()
        yield proxy, gateway


def cpu_s(process: psutil.Process, work: Callable[[], object]) -> float:
    before = sum(process.cpu_times()[:2])
    work()
    return sum(process.cpu_times()[:2]) - before


def produce(proxy: Proxy, gateway: psutil.Process, rounds: int) -> None:
    path = f"/topics/{proxy.topic('orders')}"
    body = json.dumps({"records": [{"key": "alice", "value": {"total": 12}}]}).encode()
    head = f"POST {path} HTTP/1.1\r\nhost: 127.0.0.1\r\naccept: */*\r\ncontent-type: {content_type_of('json')}\r\n"
    request = f"{head}content-length: {len(body)}\r\n\r\n".encode() + body

    async def send(count: int) -> None:
        shares = (responses_to(proxy.url, [request] * (REQUESTS // count), math.inf) for _ in range(count))
        assert all(b'"error":null' in each for share in await asyncio.gather(*shares) for each in share)

    def measure(count: int) -> float:
        return cpu_s(gateway, lambda: uvloop.run(send(count))) * 1000 / REQUESTS

    for count in CONNECTIONS:
        _, *measured = (measure(count) for _ in range(rounds + 1))
        say(f"ms of CPU time per produce, connections: {count}: {median_and_spread(measured)}")


def consumers(proxy: Proxy, gateway: psutil.Process, rounds: int) -> None:
    topic = proxy.topic("idle", MEMBERS)
    members = [proxy.consumer(f"g{group}", topic) for _ in range(MEMBERS) for group in range(GROUPS)]

    def measure(name: str) -> None:
        time.sleep(SETTLE_S)
        shares = [100 * cpu_s(gateway, lambda: time.sleep(ROUND_S)) / ROUND_S for _ in range(rounds)]
        memory = f"{gateway.memory_info().rss / 1e6:.0f} MB"
        say(f"{name}: {median_and_spread(shares)} % of a core, {gateway.num_threads()} threads, {memory}")

    async def poll_all() -> None:
        polls = asyncio.gather(*(_first_records(proxy, each.url.removeprefix(proxy.url)) for each in members))
        await asyncio.to_thread(measure, "with a waiting request each")
        for partition in range(MEMBERS):
            await asyncio.to_thread(proxy.write, topic, partition, partition=partition)
        values = sorted(each["value"] for records in await asyncio.wait_for(polls, 120) for each in records)
        assert values == sorted(list(range(MEMBERS)) * GROUPS)

    measure(f"{len(members)} idle consumers")
    uvloop.run(poll_all())


async def _first_records(proxy: Proxy, path: str) -> list[Any]:
    reader, writer = await asyncio.open_connection("127.0.0.1", proxy.port)
    records: list[Any] = []
    with closing(writer):
        while not records:
            writer.write(f"GET {path}/records?timeout=30000 HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n".encode())
            head = await reader.readuntil(b"\r\n\r\n")
            length = _LENGTH.search(head)
            assert length is not None, head
            records = json.loads(await reader.readexactly(int(length[1])))
            assert head.startswith(b"HTTP/1.1 200"), records
    return records


def _schema(number: int) -> str:
    fields = [{"name": f"f{each}", "type": ["null", "string"], "default": None} for each in (*range(25), 100 + number)]
    return json.dumps({"type": "record", "name": "Wide", "fields": fields}, separators=(",", ":"))


def registration(proxy: Proxy, gateway: psutil.Process, rounds: int) -> None:
    with closing(SchemasTopic(Client(parse_addresses(proxy.bootstrap)), Options())) as topic:
        topic.open()
        for number in range(VERSIONS):
            version = Version(subject="wide", version=number + 1, id=number + 1, schema=_schema(number))
            topic.append([change(schema_key(version), version)], number)
    assert ask(proxy.registry_url, "PUT", "/config/wide", {"compatibility": "FULL_TRANSITIVE"}).status == 200
    numbers = iter(range(VERSIONS, VERSIONS + rounds + 1))

    def register() -> None:
        number = next(numbers)
        response = ask(proxy.registry_url, "POST", "/subjects/wide/versions", {"schema": _schema(number)})
        assert response.json == {"id": number + 1}, response

    first, *later = (cpu_s(gateway, register) for _ in range(rounds + 1))
    say(f"seconds of CPU time per registration: {median_and_spread(later)}; the first after the start: {first:.2f}")


PARTS: Final = {"produce": produce, "consumers": consumers, "registration": registration}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=PARTS)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    raise_descriptor_limit()
    for name in [options.only] if options.only else PARTS:
        with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as folder, gateway_of_node(Path(folder)) as running:
            PARTS[name](*running, options.rounds)
    return 0


if __name__ == "__main__":
    sys.exit(main())
