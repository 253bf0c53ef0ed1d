"""Names that are not among our commands."""

from __future__ import annotations

import pytest

from commands.kafka.main import find_option_value, main


@pytest.mark.parametrize(
    ("name", "said"),
    [
        ("kafka-topic", "kafka-topic is not a command; did you mean kafka-topics?"),
        ("kafka-server-start", "`barnabas serve server.properties` starts a node"),
        ("kafka-features", "kafka-features is not supported yet"),
    ],
)
def test_an_unknown_command_is_reported(capsys: pytest.CaptureFixture[str], name: str, said: str) -> None:
    assert main([name, "--list"]) == 1
    assert capsys.readouterr().err.startswith(said)


def test_messages_can_name_the_same_cluster() -> None:
    line = ["--list", "--bootstrap-server", "kafka:9092", "--command-config=client.properties"]
    assert find_option_value(line, ["broker-list", "bootstrap-server"]) == "kafka:9092"
    assert find_option_value(line, ["command-config"]) == "client.properties"
    assert find_option_value(line, ["producer.config"]) is None
    assert find_option_value([], ["command-config"]) is None, "a command alone"
