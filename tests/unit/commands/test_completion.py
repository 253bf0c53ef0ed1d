"""Shell completion. It runs in a separate process, because the process exits after responding."""

from __future__ import annotations

import os
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from commands.main import main
from tests.support.needs import needs
from tests.support.node import ROOT

NOBODY = "127.0.0.1:1"


@pytest.fixture(autouse=True)
def _library() -> None:
    needs(find_spec("argcomplete") is not None, "the package argcomplete (make setup)")


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("barnabas consu", "consume"),
        ("barnabas topic create --if", "--if-not-exists"),
        ("barnabas kafka-topics --if-n", "--if-not-exists"),
        ("barnabas consume -g ", ""),
    ],
)
def test_a_shell_is_offered_commands_and_options(line: str, words: str, tmp_path: Path) -> None:
    """Names from the cluster are offered too if one responds, but none does here."""
    answer = tmp_path / "answer"
    asked = {
        "_ARGCOMPLETE": "1",
        "_ARGCOMPLETE_STDOUT_FILENAME": str(answer),
        "COMP_LINE": line,
        "COMP_POINT": str(len(line)),
        "BARNABAS_BOOTSTRAP_SERVER": NOBODY,
    }
    done = subprocess.run(
        [sys.executable, "-m", "barnabas"], env={**os.environ, **asked}, cwd=ROOT, capture_output=True, timeout=60
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, b"", b"")
    assert answer.read_text().strip() == words


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_there_is_a_script_for_each_shell(shell: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["completion", shell]) == 0
    assert "barnabas" in capsys.readouterr().out
