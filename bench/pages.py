"""Generated sections of hand-written pages: the text between `<!-- generated: NAME -->` and `<!-- end -->`."""

from __future__ import annotations

import re
import textwrap
from pathlib import Path
from typing import Final, NamedTuple

ROOT: Final = Path(__file__).resolve().parents[1]
PERFORMANCE: Final = Path("docs/reference/performance.md")
METHOD: Final = Path("bench/METHOD.md")
"""The page with the date, commit and load average of each table of the manual."""
FLEET: Final = Path("bench/FLEET.md")
FURTHER_RESULTS: Final = Path("bench/RESULTS.md")
"""The page for tables that a release does not measure again."""
NOT_MEASURED: Final = "This has not been measured yet."


class Section(NamedTuple):
    page: Path
    """Relative to the repository's root."""
    name: str
    text: str
    conditions: str | None = None
    """For a table of the manual: how it was measured. This goes into the section of the same name in `METHOD`."""

    def parts(self) -> list[Section]:
        """Returns a section for each page that this one changes."""
        return [self] if self.conditions is None else [self, Section(METHOD, self.name, wrap(self.conditions))]

    def applied(self, root: Path = ROOT) -> str:
        """Returns the page's text with this section in it."""
        page = (root / self.page).read_text()
        found = re.search(rf"<!-- generated: {re.escape(self.name)} -->\n(.*?)<!-- end -->", page, re.DOTALL)
        if found is None:
            raise LookupError(f"{self.page} has no generated section {self.name!r}")
        return f"{page[: found.start(1)]}\n{self.text}\n\n{page[found.end(1) :]}"

    def write(self, root: Path = ROOT) -> None:
        for part in self.parts():
            (root / part.page).write_text(part.applied(root))


def wrap(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False)
