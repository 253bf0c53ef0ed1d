"""A consumer that charges a customer twice after a crash, and the corrected one.

A consumer commits its offset after it has processed a record. If it crashes in between, it gets the record again. No
setting prevents that, so the processing must be safe to repeat.
"""

import json
import sqlite3
from typing import Any

from confluent_kafka import Consumer


class Billing:
    """Charges the customer for each record of the topic `orders`. This is the faulty consumer."""

    def __init__(self, bootstrap_servers: str, database: sqlite3.Connection) -> None:
        self._database = database
        database.execute("CREATE TABLE IF NOT EXISTS charges (customer TEXT, cents INTEGER)")
        settings = {"bootstrap.servers": bootstrap_servers, "group.id": "billing", "enable.auto.commit": False}
        self._consumer = Consumer(settings)
        self._consumer.subscribe(["orders"])

    def poll(self) -> None:
        """Processes the next order, if there is one. The service calls this in a loop."""
        message = self._consumer.poll(0.1)
        if message is None or message.error():
            return
        with self._database:
            self._charge(json.loads(message.value() or b""))
        self._consumer.commit(message, asynchronous=False)

    def close(self) -> None:
        self._consumer.close()

    def _charge(self, order: dict[str, Any]) -> None:
        self._database.execute("INSERT INTO charges VALUES (:customer, :cents)", order)


class IdempotentBilling(Billing):
    """The correction: it stores each order's id in the same transaction as the charge, and skips known ids."""

    def __init__(self, bootstrap_servers: str, database: sqlite3.Connection) -> None:
        super().__init__(bootstrap_servers, database)
        database.execute("CREATE TABLE IF NOT EXISTS charged_orders (id TEXT PRIMARY KEY)")

    def _charge(self, order: dict[str, Any]) -> None:
        if self._database.execute("INSERT OR IGNORE INTO charged_orders VALUES (:id)", order).rowcount:
            super()._charge(order)
