"""Which errors of the client library end a reader. Its texts are those of librdkafka 2."""

from __future__ import annotations

import pytest
from confluent_kafka import KafkaError

from commands.connecting.librdkafka import is_refusal

LOGIN = "sasl_ssl://localhost:9092/bootstrap: SASL authentication error: "


@pytest.mark.parametrize(
    ("code", "text", "is_final"),
    [
        (KafkaError.GROUP_AUTHORIZATION_FAILED, "FindCoordinator response error: denied", True),
        (KafkaError.TOPIC_AUTHORIZATION_FAILED, "Subscribed topic not available: t", True),
        (KafkaError._AUTHENTICATION, f"{LOGIN}Authentication failed (after 138ms in state AUTH_REQ)", True),
        (KafkaError._AUTHENTICATION, f"{LOGIN}Local: Broker transport failure", False),
        (KafkaError._AUTHENTICATION, "Failed to acquire SASL OAUTHBEARER token: later", False),
        (KafkaError._SSL, "SSL handshake failed: SSL routines::certificate verify failed", True),
        (KafkaError._TRANSPORT, "Receive failed: SSL routines::tlsv1 alert unknown ca: SSL alert number 48", True),
        (KafkaError._SSL, "SSL handshake failed: SSL routines::unexpected eof while reading", False),
        (KafkaError._ALL_BROKERS_DOWN, "1/1 brokers are down", False),
    ],
)
def test_a_refusal_is_no_outage(code: int, text: str, is_final: bool) -> None:
    assert is_refusal(KafkaError(code, text)) is is_final
