"""Commands that messages tell users to run."""

from __future__ import annotations

import subprocess

import pytest

from client.advice import advising_for, command
from commands.client.main import build_parser, parse_options


def test_a_command_goes_to_the_same_cluster_with_the_same_login() -> None:
    with advising_for("kafka-1:9092", "my client.properties"):
        info = command("cluster", "info")
        assert info == "barnabas cluster info -b kafka-1:9092 --command-config 'my client.properties'"
        assert command("doctor", bootstrap="[::1]:9093").startswith("barnabas doctor -b '[::1]:9093' --command-config ")
    assert command("cluster", "info") == "barnabas cluster info"


@pytest.mark.parametrize("name", ["readers", "it's $HOME", "*", "-x", "--wait", "a\nb\x1b\\'", "größe", ""])
def test_every_name_comes_through_a_shell(name: str) -> None:
    with advising_for("kafka-1:9092", "client.properties"):
        line = command("explain", "group", names=[name])
    assert line.isprintable()
    words = subprocess.run(["bash", "-c", f"printf '%s\\0' {line}"], capture_output=True, check=True).stdout
    barnabas, explain, *rest = words.decode().split("\0")[:-1]
    assert (barnabas, explain) == ("barnabas", "explain")
    options = parse_options(build_parser(explain), rest)
    reached = (options.name, options.bootstrap_server, options.command_config)
    assert reached == (name, "kafka-1:9092", "client.properties")
