"""The exit codes of commands, and the message for unusable input."""

from __future__ import annotations

import sys
from typing import Final

OK: Final = 0
FAILED: Final = 1
"""It failed while it ran."""
UNUSABLE: Final = 2
"""The command line or the configuration cannot be used."""
SIGNALLED: Final = 128
"""A process ended by a signal exits with this plus the signal's number, as in shells."""


def unusable(what: str, why: object) -> int:
    """Prints the reason on standard error, and returns the exit code."""
    from common.escaping import escape_lines

    sys.stderr.write("\n  ".join([f"barnabas: {what}:", *escape_lines(str(why)).split("\n")]) + "\n")
    return UNUSABLE
