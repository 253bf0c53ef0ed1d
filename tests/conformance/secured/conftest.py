"""Apache Kafka and a node of ours with the same secured properties, once for all tests here."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.conformance.brokers import PROPERTIES, warm_up
from tests.conformance.secured.access_matrix import Houses
from tests.conformance.secured.secured_listeners import DOORS, House
from tests.support.apache_kafka import ApacheKafka
from tests.support.kafka_peer import kafka_libs
from tests.support.node import running_node


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--write-secured", action="store_true", help="write secured.md from what Apache Kafka answers")


@pytest.fixture(scope="package")
def houses(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Houses]:
    kafka_libs()
    directory = tmp_path_factory.mktemp("secured")
    theirs, ours = House(directory / "certificates-1"), House(directory / "certificates-2")
    kafka = ApacheKafka(directory / "kafka", properties={**PROPERTIES, **theirs.properties}, heap="256m")
    kafka.port = theirs.ports[DOORS[0]]
    try:
        kafka.format("--standalone")
        kafka.start()
        with running_node(directory / "ours", {**PROPERTIES, **ours.properties}):
            for house in (theirs, ours):
                warm_up(0, house.admin("warm-up"))
                house.let_in()
            yield Houses(theirs, ours)
    finally:
        kafka.kill()
