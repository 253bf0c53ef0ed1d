"""Takes the screenshots of the console in docs/pictures: `python -m docs.generators.screenshots`. It takes 3 minutes.

It runs a sample shop on a node, whose last day is simulated. It needs Chromium.
"""

from __future__ import annotations

import asyncio
import itertools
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
from protocol.extensions.files import TIME_SERIES
from tests.features.console import shop
from tests.features.console.browser import chromium, serving, tab, visit
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.queues import PATIENT, busy_queue
from tests.support.series_broker import SeriesCluster, run_in_virtual_time

PICTURES: Final = Path(__file__).resolve().parents[2] / "docs" / "pictures"
CHARTED_S: Final = 125
"""The charts are partial until the node has recorded a whole minute after its restart."""
SCREEN: Final = {"width": 1200, "height": 760}


@contextmanager
def busy_shop() -> Iterator[str]:
    """Yields the address of the shop's console."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        node = stack.enter_context(running_node(directory, {**PATIENT, "metrics.port": str(free_ports(1)[0])}))
        with Client(parse_addresses(node.bootstrap)) as client:
            cluster_id = client.view().cluster_id
        node.stop()
        run_in_virtual_time(_simulate_day(node.data / TIME_SERIES, cluster_id))
        node.start()
        registry = stack.enter_context(serving("registry", "-b", node.bootstrap))
        producer = Producer({"bootstrap.servers": node.bootstrap})
        client = stack.enter_context(Client(parse_addresses(node.bootstrap)))
        shop.fill(client, producer, registry)
        busy_queue(client, "printers", "print-jobs", "invoice", **{"barnabas.share.backoff.ms": "240000"})
        is_over = threading.Event()
        trade = threading.Thread(target=_trade, args=(node.bootstrap, producer, is_over))
        trade.start()
        stack.callback(trade.join)
        stack.callback(is_over.set)
        yield stack.enter_context(serving("console", "-b", node.bootstrap, "--schema-registry", registry))


async def _simulate_day(path: Path, cluster_id: str | None) -> None:
    """Six hours ago, `recommendations` stopped for two hours."""
    path.unlink(missing_ok=True)
    cluster, rng, lag = SeriesCluster(asyncio.get_running_loop(), path.parent), random.Random(1), 0
    broker, minutes = cluster.brokers[1], 25 * 60
    cluster.id, broker.path = str(cluster_id), str(path)
    broker.offset_ms += round((time.time() - 60 * minutes) * 1000) - broker.wall_ms()
    cluster.create("page-views", 1)
    broker.start()
    for ago in range(minutes, 0, -1):
        count = round(60 * (230 - 140 * math.sin(ago / 229 + 0.2)) * rng.uniform(0.96, 1.04))
        cluster.write("page-views", count)
        cluster.logs["page-views", 0].log.size_bytes = 50 * count  # as with a short retention
        lag = lag + count if 240 < ago <= 360 else max(rng.randrange(200), lag - 12_000)
        cluster.groups["recommendations"] = 1, lag, ["page-views"]
        await asyncio.sleep(60)
    broker.stop()
    await asyncio.sleep(1)


def _trade(bootstrap: str, producer: Producer, is_over: threading.Event) -> None:
    """Writes in waves. One group keeps up, and one reads at a steady pace."""
    consumers = {}
    for group, topic, pace in (("billing", "orders", 1000), ("recommendations", "page-views", 42)):
        settings = {"group.id": group, "client.id": f"{group}-1", "auto.commit.interval.ms": 500}
        consumer = Consumer({"bootstrap.servers": bootstrap, "auto.offset.reset": "earliest", **settings})
        consumer.subscribe([topic])
        consumers[consumer] = pace
    numbers = itertools.count(shop.ORDERS)
    while not is_over.wait(0.25):
        wave = 1 + 0.5 * math.sin(time.time() / 6) + 0.2 * math.sin(time.time() / 1.7)
        for _ in range(round(6 * wave)):
            shop.produce_order(producer, next(numbers))
        for view in range(round(44 * wave)):
            producer.produce("page-views", f'{{"page": "/products/{view}"}}', f"visitor-{view}")
        producer.flush()
        for consumer, pace in consumers.items():
            consumer.consume(pace, 0)
    for consumer in consumers:
        consumer.close()


def _save(page: Page, name: str) -> None:
    page.mouse.move(0, 0)
    page.screenshot(path=PICTURES / f"{name}.png")


def main() -> None:
    with busy_shop() as address, chromium() as browser:
        with tab(browser, address, viewport=SCREEN) as page:
            visit(page, "/")
            page.wait_for_timeout(CHARTED_S * 1000)
            _save(page, "overview")
            visit(page, "/group?id=recommendations")
            _save(page, "group")
            visit(page, "/group?id=printers")
            _save(page, "queue")
        with tab(browser, address, viewport=SCREEN, color_scheme="dark") as page:
            visit(page, "/topics/orders?q=total%3E150+%26%26+paid%3Dtrue&by=field&columns=customer.city,total")
            page.locator("#records tbody tr").nth(2).click()
            page.locator(".record").wait_for()
            _save(page, "records")


if __name__ == "__main__":
    main()
