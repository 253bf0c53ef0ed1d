"""Client properties are either applied or refused, never silently ignored."""

from __future__ import annotations

from pathlib import Path

import pytest

from client.errors import ClientError
from client.settings import Settings, settings_of
from tests.support.certificates import Authority


def test_times_and_names_are_taken() -> None:
    properties = {"request.timeout.ms": "1500", "client.id": "me", "security.protocol": "PLAINTEXT", "sasl.x": "y"}
    assert settings_of(properties) == Settings(client_id="me", request_timeout_s=1.5)


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("security.protocol", "SASL_SSL"),
        ("sasl.jaas.config", "..."),
        ("ssl.truststore.location", "/there"),
        ("security.protocol", "TLS"),
        ("request.timeout.ms", "soon"),
        ("request.timeout.ms", "-1"),
    ],
)
def test_an_unsupported_setting_is_refused_with_its_key(key: str, value: str) -> None:
    with pytest.raises(ClientError, match=key):
        settings_of({key: value})


def test_tls_is_taken_with_its_properties(tmp_path: Path) -> None:
    secured = {"security.protocol": "ssl", "ssl.truststore.type": "PEM", "ssl.truststore.location": f"{tmp_path}/ca"}
    with pytest.raises(ClientError, match=r"ssl\.truststore\.location = .*/ca cannot be read"):
        settings_of(secured)
    (tmp_path / "ca").write_text(Authority().certificate)
    assert settings_of(secured).security.tls() is not None
