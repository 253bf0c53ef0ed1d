"""The broker of these tests is the fixture `kafka`; it comes with Barnabas."""

from collections.abc import Iterator
from threading import Event, Thread

import pytest
from settlement import Settlement


@pytest.fixture(autouse=True)
def service(kafka) -> Iterator[None]:
    kafka.create_topic("orders")
    stop = Event()
    running = Thread(target=Settlement(kafka.bootstrap_servers).run, args=(stop,))
    running.start()
    yield
    stop.set()
    running.join()


def test_settles_an_order_in_a_transaction(kafka) -> None:
    kafka.produce("orders", "25", key="K.")
    kafka.wait_until_consumed("orders", group="settlement")
    [payment] = kafka.records("payments")
    assert (payment.key, payment.value) == (b"K.", b"25")


def test_an_invalid_amount_leaves_no_payment(kafka) -> None:
    kafka.produce("orders", "many")
    kafka.produce("orders", "3")
    kafka.wait_until_consumed("orders", group="settlement")
    assert [payment.value for payment in kafka.records("payments")] == [b"3"]
