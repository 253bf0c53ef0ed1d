"""Apache Kafka and a node of ours with the same secured properties, once for all tests here."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.kafka.conformance.brokers import PROPERTIES, warm_up
from tests.kafka.conformance.secured.access_matrix import SecuredBrokers
from tests.kafka.conformance.secured.secured_listeners import ENDPOINTS, SecuredBroker
from tests.support.apache_kafka import ApacheKafka
from tests.support.kafka_peer import kafka_libs
from tests.support.node import running_node


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--write-secured", action="store_true", help="write secured.md from what Apache Kafka answers")


@pytest.fixture(scope="package")
def secured_brokers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecuredBrokers]:
    kafka_libs()
    directory = tmp_path_factory.mktemp("secured")
    theirs, ours = SecuredBroker(directory / "certificates-1"), SecuredBroker(directory / "certificates-2")
    kafka = ApacheKafka(directory / "kafka", properties={**PROPERTIES, **theirs.properties}, heap="256m")
    kafka.port = theirs.ports[ENDPOINTS[0]]
    try:
        kafka.format("--standalone")
        kafka.start()
        with running_node(directory / "ours", {**PROPERTIES, **ours.properties}):
            for secured_broker in (theirs, ours):
                warm_up(0, secured_broker.admin("warm-up"))
                secured_broker.let_in()
            yield SecuredBrokers(theirs, ours)
    finally:
        kafka.kill()
