"""A client that advances its login only now and then, as a Java consumer does inside `poll()`, gets in."""

import socket
import time
from contextlib import closing

import pytest

from tests.kafka.conformance.secured.secured_listeners import ADMIN, ENDPOINTS, PASSWORD, SecuredBroker, authenticate
from tests.support.node import running_node
from tests.support.sasl import scram
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.long


@pytest.mark.parametrize("endpoint", ENDPOINTS[1:3], ids=["with TLS", "without TLS"])
def test_a_slow_login_outlasts_a_silent_connection(tmp_path, endpoint):
    broker = SecuredBroker(tmp_path / "certificates")
    with running_node(tmp_path / "node", broker.properties) as node:
        broker.let_in()
        port = broker.ports[endpoint]
        with closing(broker.dial(endpoint, None)(port)) as slow:
            slow.receive("ApiVersions", 0, slow.send("ApiVersions", 0, {}))
            with socket.create_connection(("127.0.0.1", port), DEADLINE_S) as silent:
                assert silent.recv(1) == b""
            time.sleep(2)
            authenticate(slow, endpoint.mechanism, scram(endpoint.mechanism, ADMIN, PASSWORD))
            assert slow.receive("Metadata", 1, slow.send("Metadata", 1, {"topics": []}))["brokers"]
        assert "it did not authenticate within 10 s" in node.log_text()
