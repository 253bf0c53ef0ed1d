import pytest

from admin import logins
from client.configs import Entry

MAP = "listener.security.protocol.map"


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"listeners": "PLAINTEXT://:1", MAP: "PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL"}, False),
        ({"listeners": "A://:1,C://:2", MAP: "A:PLAINTEXT,C:SASL_SSL", "controller.listener.names": "C"}, False),
        ({"listeners": "A://:1, b://:2", MAP: "A:PLAINTEXT, b:sasl_plaintext"}, True),
        ({"listeners": "SSL://:1", "ssl.client.auth": "none"}, False),
        ({"listeners": "SSL://:1", "ssl.client.auth": "required"}, True),
        ({"listeners": "A://:1", MAP: "A:SSL", "listener.name.a.ssl.client.auth": "requested"}, True),
    ],
)
def test_a_login_on_any_listener_of_a_broker_counts(settings, expected, monkeypatch):
    entries = [Entry(name=name, value=value) for name, value in settings.items()]
    monkeypatch.setattr(logins, "describe_configs", lambda _, resources: {resources[0]: entries})
    assert logins.has_logins(None, [1]) == expected
