"""The text of the manual, for tests that follow it."""

from __future__ import annotations

import re

from tests.support.launcher import ROOT

PAGES = {page.relative_to(ROOT / "docs").with_suffix("").as_posix(): page for page in sorted(ROOT.glob("docs/**/*.md"))}
"""The file of each page, by a name such as `run/backup`."""


def section(page: str, title: str = "") -> str:
    """Without a title, it is the text before the first section."""
    text = PAGES[page].read_text()
    return (text.split(f"\n## {title}\n")[1] if title else text).split("\n## ")[0]


def blocks(page: str, title: str, language: str) -> list[str]:
    return re.findall(rf"^ *```{language}\n(.*?)^ *```", section(page, title), re.M | re.S)


def readme_blocks(language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", (ROOT / "README.md").read_text(), re.M | re.S)


def readme_commands() -> list[str]:
    """Returns the commands that the README shows with their output."""
    return re.findall(r"^\$ (.+)$", (ROOT / "README.md").read_text(), re.M)


def properties(block: str) -> dict[str, str]:
    return dict(line.split("=", 1) for line in block.splitlines() if line and not line.startswith("#"))
