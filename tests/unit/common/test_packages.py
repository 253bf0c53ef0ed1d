"""The command that installs a package beside this program works in environments without pip, too."""

from __future__ import annotations

import sys

import pytest

from common import packages


@pytest.mark.parametrize(
    ("has_pip", "command"),
    [(True, f"{sys.executable} -m pip install gssapi"), (False, f"uv pip install --python {sys.executable} gssapi")],
    ids=["pip", "uv"],
)
def test_the_command_is_for_the_environment_of_this_process(
    monkeypatch: pytest.MonkeyPatch, has_pip: bool, command: str
) -> None:
    monkeypatch.setattr(packages, "find_spec", lambda name: object() if has_pip else None)
    assert packages.install_command("gssapi") == command
