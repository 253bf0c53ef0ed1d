"""Takes the screenshots of the console in docs/pictures: `python -m docs.generators.screenshots`. It takes two minutes.

It runs a sample shop on a node until the charts have data. It needs Chromium.
"""

from __future__ import annotations

import itertools
import math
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
from tests.features.console import shop
from tests.features.console.browser import chromium, serving, tab, visit
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.queues import PATIENT, busy_queue

PICTURES: Final = Path(__file__).resolve().parents[2] / "docs" / "pictures"
CHARTED_S: Final = 60
SCREEN: Final = {"width": 1200, "height": 700}


@contextmanager
def busy_shop() -> Iterator[str]:
    """Yields the address of the shop's console."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        node = stack.enter_context(running_node(directory, {**PATIENT, "metrics.port": str(free_ports(1)[0])}))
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
