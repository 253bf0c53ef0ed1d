"""Where this release is installed."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

_APP: Final = Path(__file__).resolve().parents[2]
ENTRY: Final = (_APP.parent if _APP.name == "_app" else _APP / "barnabas") / "__main__.py"


def own_program() -> list[str]:
    """Returns a command that starts this release, also after the link to the current release has moved to another."""
    python = Path(sys.executable)
    # The interpreter itself may be a link out of its virtual environment, so only its folder is resolved.
    return [str(python.parent.resolve() / python.name), "-P", str(ENTRY)]
