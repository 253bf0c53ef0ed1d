"""How a command ends: its exit codes, and what it says where it cannot even begin."""

from __future__ import annotations

import sys
from typing import Final

OK: Final = 0
FAILED: Final = 1
"""It failed while it ran."""
UNUSABLE: Final = 2
"""The command line or the configuration cannot be used."""
SIGNALLED: Final = 128
"""The exit code of a process that a signal has ended is this and the signal's number, as shells have it."""


def unusable(what: str, why: object) -> int:
    """Says why on standard error, and returns the exit code."""
    from client.escaping import escape_lines

    sys.stderr.write("\n  ".join([f"barnabas: {what}:", *escape_lines(str(why)).split("\n")]) + "\n")
    return UNUSABLE
