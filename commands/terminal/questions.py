"""Confirmation prompts for irreversible actions."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from client.advice import saved_connection
from client.errors import ClientError
from common.escaping import escape
from common.listing import some_of


class NotConfirmedError(ClientError):
    """The action was not confirmed, so nothing was done."""


def confirm(question: str, is_agreed: bool) -> None:
    """Asks the user to confirm `question` on the terminal, unless `is_agreed` (--yes) is set.

    Raises NotConfirmedError if the user declines, or if there is no terminal.
    """
    if is_agreed:
        return
    if (saved := saved_connection()) is not None:
        question = f"[{saved}] {question}"
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        raise NotConfirmedError(f"{escape(question)} Without a terminal, confirm with --yes. Nothing was done.")
    if not ask(question):
        raise NotConfirmedError("Nothing was done.")


def ask(question: str) -> bool:
    """Asks a yes-or-no question on the terminal. The default is no."""
    print(f"{escape(question)} [y/N] ", end="", file=sys.stderr, flush=True)
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def describe_names(names: Sequence[str], kind: str) -> str:
    """Formats a list of names for a confirmation prompt: `topic a`, or `7 topics (a, b, c, d, e and 2 more)`."""
    if len(names) == 1:
        return f"{kind} {names[0]}"
    return f"{len(names)} {kind}s ({some_of(names)})"
