from __future__ import annotations

import argparse
from pathlib import Path

import pytest

from commands import arguments
from commands.arguments import (
    add_action,
    add_actions,
    add_common,
    bootstrap_of,
)
from commands.connecting.target import BOOTSTRAP, DEFAULT_BOOTSTRAP


def test_the_nearest_place_that_names_the_cluster_wins(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(BOOTSTRAP, raising=False)
    monkeypatch.delenv(arguments.COMMAND_CONFIG, raising=False)
    file = tmp_path / "client.properties"
    file.write_text("bootstrap.servers=file:1\n")

    def told(*words: str) -> str:
        parser = argparse.ArgumentParser()
        add_common(parser)
        return bootstrap_of(parser.parse_args(words))

    assert told() == DEFAULT_BOOTSTRAP
    assert told("--command-config", str(file)) == "file:1"
    monkeypatch.setenv(arguments.COMMAND_CONFIG, f"{file}\r")  # sourced from a file that was saved on Windows
    assert told() == "file:1"
    monkeypatch.setenv(BOOTSTRAP, "environment:1")
    assert told("--command-config", str(file)) == "environment:1"
    assert told("-b", "option:1") == "option:1"


@pytest.mark.parametrize("words", ["-b a:1 --json list", "list -b a:1 --json", "-b b:1 --json list -b a:1"])
def test_common_options_may_precede_the_action(words: str) -> None:
    parser = argparse.ArgumentParser()
    add_action(add_actions(parser), "list", lambda options: 0, "list")
    options = parser.parse_args(words.split())
    assert (bootstrap_of(options), options.shape) == ("a:1", "json")
