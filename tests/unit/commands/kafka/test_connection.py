"""The sources of a command's credentials."""

from __future__ import annotations

from pathlib import Path

import pytest

from commands.connecting.connection import client_properties
from commands.connecting.librdkafka import translate_properties

JAAS = "org.apache.kafka.common.security.plain.PlainLoginModule required username={} password=x;"
LOGIN = {"bootstrap.servers": "127.0.0.1:1", "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}


def java_login(directory: Path, context: str) -> str:
    file = directory / "login.conf"
    file.write_text(f"{context} {{ {JAAS.format('of-java')} }};")
    return f"-Xmx1g -Djava.security.auth.login.config={file}"


def test_the_login_of_java_counts_with_a_file_and_without(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KAFKA_OPTS", java_login(tmp_path, "KafkaClient"))
    file = tmp_path / "client.properties"
    file.write_text("client.id=me\n")
    for properties in client_properties(), client_properties(str(file)):
        assert translate_properties("producer", properties | LOGIN)["sasl.username"] == "of-java"


@pytest.mark.parametrize("context", ["KafkaClient", "KafkaServer"])
def test_the_login_of_the_command_counts_first(context: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KAFKA_OPTS", java_login(tmp_path, context))
    file = tmp_path / "client.properties"
    file.write_text(f"sasl.jaas.config={JAAS.format('of-command')}\n")
    assert translate_properties("consumer", client_properties(str(file)) | LOGIN)["sasl.username"] == "of-command"
