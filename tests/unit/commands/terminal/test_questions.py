from __future__ import annotations

import io
import sys

import pytest

from commands.terminal.questions import NotConfirmedError, confirm


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def test_there_is_no_prompt_after_prior_confirmation(capsys: pytest.CaptureFixture[str]) -> None:
    confirm("Delete it?", is_agreed=True)
    assert capsys.readouterr() == ("", "")


def test_nothing_is_done_if_no_prompt_is_possible() -> None:
    with pytest.raises(NotConfirmedError, match="confirm with --yes"):
        confirm("Delete it?", is_agreed=False)


@pytest.mark.parametrize(
    ("answer", "is_agreed"), [("y\n", True), ("YES\n", True), ("\n", False), ("n\n", False), ("", False)]
)
def test_only_a_yes_is_a_yes(monkeypatch: pytest.MonkeyPatch, answer: str, is_agreed: bool) -> None:
    monkeypatch.setattr(sys, "stdin", Terminal(answer))
    monkeypatch.setattr(sys, "stderr", asked := Terminal())
    if is_agreed:
        confirm("Delete it?", is_agreed=False)
    else:
        with pytest.raises(NotConfirmedError):
            confirm("Delete it?", is_agreed=False)
    assert asked.getvalue() == "Delete it? [y/N] "
