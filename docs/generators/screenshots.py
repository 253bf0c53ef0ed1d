"""Takes the screenshots of the console in docs/pictures: `python -m docs.generators.screenshots`. It takes 3 minutes.

It runs a sample shop on a node, whose last day is simulated. It needs Chromium.

The node's first own sample would show its start as a stroke in the charts. So the simulated day ends on a full minute,
the node starts then, and the charts are photographed within that minute.
"""

from __future__ import annotations

import asyncio
import json
import math
import random
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from confluent_kafka import Consumer, Producer
from playwright.sync_api import Page

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.log_dirs import leader_sizes
from client.offsets import leaders, offsets_at
from protocol.constants import LATEST
from protocol.extensions.files import TIME_SERIES
from tests.features.console import shop
from tests.features.console.browser import chromium, serving, tab, visit
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.queues import PATIENT, busy_queue
from tests.support.series_broker import SeriesCluster, run_in_virtual_time

PICTURES: Final = Path(__file__).resolve().parents[2] / "docs" / "pictures"
SIMULATION_S_MAX: Final = 20
WARM_UP_S: Final = 38
"""How long after the node's start the groups have joined and their lag has been sampled."""
EARLIER_VIEWS: Final = 60_000
"""With these records, the topics do not grow noticeably while the shop runs."""
VIEWS_PER_S: Final = 180
ORDERS_PER_S: Final = 22
SCREEN: Final = {"width": 1200, "height": 760}


@contextmanager
def busy_shop() -> Iterator[tuple[str, float]]:
    """Yields the address of the shop's console, and the time at which the simulated day ended."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        node = stack.enter_context(running_node(directory, {**PATIENT, "metrics.port": str(free_ports(1)[0])}))
        with Client(parse_addresses(node.bootstrap)) as client, serving("registry", "-b", node.bootstrap) as registry:
            size = _fill(client, node.bootstrap, registry)
            cluster_id = client.view().cluster_id
        node.stop()
        end_s = 60 * math.ceil((time.time() + SIMULATION_S_MAX) / 60)
        run_in_virtual_time(_simulate_day(node.data / TIME_SERIES, cluster_id, end_s, size))
        time.sleep(end_s + 1 - time.time())
        node.start()
        is_over = threading.Event()
        trade = threading.Thread(target=_trade, args=(node.bootstrap, is_over))
        trade.start()
        stack.callback(trade.join)
        stack.callback(is_over.set)
        registry = stack.enter_context(serving("registry", "-b", node.bootstrap))
        client = stack.enter_context(Client(parse_addresses(node.bootstrap)))
        busy_queue(client, "printers", "print-jobs", "invoice", **{"barnabas.share.backoff.ms": "240000"})
        yield stack.enter_context(serving("console", "-b", node.bootstrap, "--schema-registry", registry)), end_s


def _fill(client: Client, bootstrap: str, registry: str) -> int:
    """Creates the shop's topics and records, and returns their size."""
    producer = Producer({"bootstrap.servers": bootstrap})
    shop.fill(client, producer, registry)
    for number in range(EARLIER_VIEWS):
        _produce_view(producer, number)
    producer.flush()
    commit(client, "recommendations", offsets_at(client, leaders(client, ["page-views"]), LATEST))
    return sum(leader_sizes(client, leaders(client, shop.TOPICS)).values())


def _produce_view(producer: Producer, number: int) -> None:
    view = {"page": f"/products/{number % 977}", "referrer": "https://shop.example/search", "agent": "Firefox"}
    producer.produce("page-views", json.dumps(view), f"visitor-{number % 4001}")


async def _simulate_day(path: Path, cluster_id: str | None, end_s: float, size: int) -> None:
    """Six hours ago, `recommendations` stopped for two hours. The day ends with the shop's real rate and size."""
    path.unlink(missing_ok=True)
    cluster, rng, lag = SeriesCluster(asyncio.get_running_loop(), path.parent), random.Random(1), 0
    broker, minutes = cluster.brokers[1], 25 * 60
    cluster.id, broker.path = str(cluster_id), str(path)
    broker.offset_ms += round((end_s - 60 * minutes) * 1000) - broker.wall_ms()
    cluster.create("page-views", 1)
    broker.start()
    await asyncio.sleep(1)
    for ago in range(minutes, 0, -1):
        load = 1.14 - 0.7 * math.sin(ago / 229 + 0.2)
        count = round(60 * (VIEWS_PER_S + ORDERS_PER_S) * load * rng.uniform(0.98, 1.02))
        cluster.write("page-views", count)
        cluster.logs["page-views", 0].log.size_bytes = round(size * (1.2 + load) / 2)  # as with a short retention
        lag = lag + count if 240 < ago <= 360 else max(rng.randrange(200), lag - 12_000)
        cluster.groups["recommendations"] = 1, lag, ["page-views"]
        for group, usual in (("analytics", 1300), ("billing", 20), ("printers", 8)):
            cluster.groups[group] = 1, rng.randint(usual, 2 * usual), ["page-views"]
        await asyncio.sleep(60)
    broker.crash()  # A clean stop would record the minute that has just begun.
    await asyncio.sleep(1)


def _trade(bootstrap: str, is_over: threading.Event) -> None:
    """Writes at a steady rate, and reads with two groups."""
    producer, consumers = Producer({"bootstrap.servers": bootstrap}), []
    for group, topic in (("billing", "orders"), ("recommendations", "page-views")):
        settings = {"group.id": group, "client.id": "worker-1", "auto.commit.interval.ms": 500}
        consumers.append(Consumer({"bootstrap.servers": bootstrap, "auto.offset.reset": "earliest", **settings}))
        consumers[-1].subscribe([topic])
    begun_s, orders, views = time.monotonic(), 0, 0
    while not is_over.wait(0.05):
        age_s = time.monotonic() - begun_s
        while (orders + 1) / ORDERS_PER_S < age_s:
            shop.produce_order(producer, shop.ORDERS + (orders := orders + 1))
        while (views + 1) / VIEWS_PER_S < age_s:
            _produce_view(producer, views := views + 1)
        producer.flush()
        for consumer in consumers:
            consumer.consume(1000, 0)
    for consumer in consumers:
        consumer.close()


def _save(page: Page, name: str) -> None:
    page.mouse.move(0, 0)
    page.screenshot(path=PICTURES / f"{name}.png")


def main() -> None:
    with busy_shop() as (address, end_s), chromium() as browser:
        with tab(browser, address, viewport=SCREEN) as page:
            time.sleep(max(0, end_s + WARM_UP_S - time.time()))
            visit(page, "/")
            _save(page, "overview")
            visit(page, "/group?id=recommendations")
            _save(page, "group")
            assert time.time() < end_s + 60, "The machine was too slow: the charts show the node's start"
            visit(page, "/group?id=printers")
            _save(page, "queue")
        with tab(browser, address, viewport=SCREEN, color_scheme="dark") as page:
            visit(page, "/topics/orders?q=total%3E150+%26%26+paid%3Dtrue&by=field&columns=customer.city,total")
            page.locator("#records tbody tr").nth(2).click()
            page.locator(".record").wait_for()
            _save(page, "records")


if __name__ == "__main__":
    main()
