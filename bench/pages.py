"""Generated sections of hand-written pages: the text between `<!-- generated: NAME -->` and `<!-- end -->`."""

from __future__ import annotations

import re
import textwrap
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parents[1]


def _find(path: Path, name: str) -> re.Match[str]:
    found = re.search(rf"<!-- generated: {re.escape(name)} -->\n(.*?)<!-- end -->", path.read_text(), re.DOTALL)
    if found is None:
        raise LookupError(f"{path} has no generated section {name!r}")
    return found


def read_section(path: Path, name: str) -> str:
    return _find(path, name)[1].strip()


def replace_section(path: Path, name: str, text: str) -> None:
    found = _find(path, name)
    path.write_text(f"{found.string[: found.start(1)]}\n{text}\n\n{found.string[found.end(1) :]}")


def wrap(text: str, *, bullet: bool = False) -> str:
    first, later = ("- ", "  ") if bullet else ("", "")
    return textwrap.fill(text, 120, initial_indent=first, subsequent_indent=later, break_on_hyphens=False)
