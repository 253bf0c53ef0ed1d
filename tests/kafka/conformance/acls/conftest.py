"""Apache Kafka and a node of ours, each with an authorizer, once for all tests here."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from config.authorizer import STANDARD
from tests.kafka.conformance.acls.acl_cases import VISITS, acl, of_administrator
from tests.kafka.conformance.acls.clients import Pair, grant
from tests.kafka.conformance.brokers import PROPERTIES, Ports, warm_up
from tests.kafka.conformance.client import Client
from tests.support.apache_kafka import ApacheKafka
from tests.support.kafka_peer import kafka_libs
from tests.support.node import running_node

# Without ACLs everything is allowed, so the first ones can be created. From then on they apply to all names.
AUTHORIZED = {**PROPERTIES, "authorizer.class.name": STANDARD, "allow.everyone.if.no.acl.found": "true"}


@pytest.fixture(scope="package")
def authorized(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    kafka_libs()
    directory = tmp_path_factory.mktemp("acls")
    kafka = ApacheKafka(directory / "kafka", properties=AUTHORIZED, heap="256m")
    try:
        kafka.format("--standalone")
        kafka.start()
        with running_node(directory / "ours", AUTHORIZED) as node:
            yield Pair(_with_acls(kafka.port), _with_acls(node.port))
    finally:
        kafka.kill()


def _with_acls(port: int) -> Ports:
    ports = warm_up(port)
    admin = Client(port, "rights")
    grant(admin, of_administrator())
    grant(admin, (acl(visit.host, permission) for visit in VISITS for permission in visit.permissions))
    admin.settle()
    admin.close()
    return ports
