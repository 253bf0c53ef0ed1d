"""One test for both consumers. It catches the faulty one; run `pytest --runxfail` to see how."""

import json
import sqlite3
from contextlib import closing

import pytest
from billing import Billing, IdempotentBilling

CHARGES_TWICE = pytest.mark.xfail(reason="it charges twice", raises=AssertionError, strict=True)


@pytest.mark.parametrize("service", [pytest.param(Billing, marks=CHARGES_TWICE), IdempotentBilling])
def test_a_redelivered_order_is_charged_once(kafka, service: type[Billing]) -> None:
    kafka.create_topic("orders")
    with (
        closing(sqlite3.connect(":memory:")) as database,
        closing(service(kafka.bootstrap_servers, database)) as billing,
    ):
        kafka.wait_until_reading("billing", meanwhile=billing.poll)
        kafka.produce("orders", json.dumps({"id": "A-17", "customer": "ada", "cents": 1200}))
        kafka.wait_until_consumed("orders", "billing", meanwhile=billing.poll)

        kafka.redeliver("billing", meanwhile=billing.poll)
        kafka.wait_until_consumed("orders", "billing", meanwhile=billing.poll)

        assert database.execute("SELECT customer, cents FROM charges").fetchall() == [("ada", 1200)]
