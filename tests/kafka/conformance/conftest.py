"""Starts Apache Kafka and our node once for all tests here, and stops them after the last: Kafka is never idle."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.kafka.conformance.brokers import Pair, has_compared_all, running_pair
from tests.kafka.conformance.inventory import FILE, gathered, written
from tests.support.kafka_peer import kafka_libs

WRITE = "--write-inventory"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(WRITE, action="store_true", help="write inventory.tsv from what the cases show")


@pytest.fixture(scope="package")
def pair(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Pair]:
    kafka_libs()
    is_writing = bool(pytestconfig.getoption(WRITE, default=False))
    with running_pair(tmp_path_factory.mktemp("conformance"), is_writing_inventory=is_writing) as running:
        yield running


LAST = ("test_every_difference_is_still_one", "test_every_line_of_the_inventory_was_shown")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items.sort(key=lambda item: item.name in LAST)


def pytest_sessionfinish(session: pytest.Session) -> None:
    if session.config.getoption(WRITE, default=False):
        assert has_compared_all(), "the inventory is written from all cases"
        FILE.write_text(written(gathered))
