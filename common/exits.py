"""The exit codes of commands, and the error message for invalid input."""

from __future__ import annotations

import sys
from typing import Final

OK: Final = 0
FAILED: Final = 1
"""The exit code of a command that started but failed."""
UNUSABLE: Final = 2
"""The exit code for an invalid command line or configuration."""
SIGNALLED: Final = 128
"""As in shells, a process that a signal has ended gets this value plus the signal's number as its exit code."""


def unusable(what: str, why: object) -> int:
    """Prints an error about invalid input on standard error, and returns the exit code `UNUSABLE`.

    `what` is the first line of the message, and `why` gives the details.
    """
    from common.escaping import escape_lines

    sys.stderr.write("\n  ".join([f"barnabas: {what}:", *escape_lines(str(why)).split("\n")]) + "\n")
    return UNUSABLE
