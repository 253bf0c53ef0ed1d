"""Shows which records a change deletes, and asks for confirmation."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from typing import TYPE_CHECKING

from commands.arguments import output_format
from commands.terminal.questions import confirm
from commands.terminal.rows import OutputMode, note, show

if TYPE_CHECKING:
    from admin.effects.deletions import Deletions


def add_dry_run(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--dry-run", action="store_true", help="only show which records this would delete")


def review_deletions(options: argparse.Namespace, predict: Callable[[], Deletions], question: str) -> bool:
    """Returns whether to make the change, which is False in a dry run. Raises NotConfirmedError.

    With --yes nothing is predicted, so that a script or a remedy does not wait for brokers that are down.
    """
    if options.yes and not options.dry_run:
        return True
    deletions, form = predict(), output_format(options)
    if options.dry_run and form is not OutputMode.TABLE:
        show([deletions.to_json()], (), form)
    if options.dry_run or deletions.needs_confirmation:
        for sentence in deletions.describe():
            note(sentence, form)
        confirm(question, is_agreed=options.dry_run)
    return not options.dry_run
