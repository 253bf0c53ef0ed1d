"""The report of a failed test says what the broker has refused in that test."""

import subprocess
import sys

import pytest

from tests.support.waiting import DEADLINE_S

TESTS = """
import pytest
from confluent_kafka import Producer

@pytest.fixture(scope="session")
def kafka_config():
    return {
        "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config":
            'org.apache.kafka.common.security.plain.PlainLoginModule required user_shop="test";',
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS",
    }

def send(kafka, user, password):
    errors = []
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "error_cb": errors.append}
    login |= {"sasl.username": user, "sasl.password": password}
    producer = Producer({"bootstrap.servers": kafka.bootstrap_servers, **login})
    producer.produce("orders", b"one", on_delivery=lambda error, _: errors.append(error))
    while not errors:
        producer.poll(0.05)
    return errors[0]

def test_denied(kafka):
    assert not send(kafka, "shop", "test")

def test_logins(kafka):
    assert not any([send(kafka, "untrusted", "wrong"), send(kafka, "shop", "wrong")])
"""


@pytest.mark.extended
def test_the_report_names_the_user_the_topic_and_the_command(tmp_path):
    (tmp_path / "test_shop.py").write_text(TESTS)
    line = [sys.executable, "-m", "pytest", "-q", "--tb=short"]
    output = subprocess.run(line, cwd=tmp_path, capture_output=True, text=True, timeout=DEADLINE_S).stdout
    denied, _, logins = output.partition("_ test_logins _")
    assert "the user shop may not use topic orders" in denied
    assert "If it writes:\n    barnabas acl allow User:shop produce,describe-configs topic orders\n" in denied
    assert "the user shop has failed to log in" in logins
    assert "may not use" not in logins and "the user untrusted" not in logins
