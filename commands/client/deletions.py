"""Shows which records a change deletes, and asks for confirmation."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from typing import TYPE_CHECKING

from client.client import Client
from commands.arguments import output_format
from commands.terminal.questions import NotConfirmedError, confirm, describe_names
from commands.terminal.rows import OutputFormat, OutputMode, note, show

if TYPE_CHECKING:
    from admin.effects.deletions import Deletions


def add_dry_run(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--dry-run", action="store_true", help="only show which records this would delete")


def add_force(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--force", action="store_true", help="allow a setting by which an internal topic loses data")


def review_deletions(
    client: Client, options: argparse.Namespace, predict: Callable[[], Deletions], question: str
) -> bool:
    """Returns whether to make the change, which is False in a dry run. Raises NotConfirmedError.

    With --yes nothing is predicted, so that a script or a remedy does not wait for brokers that are down.
    """
    if options.yes and not options.dry_run:
        return True
    deletions = predict()
    if options.dry_run:
        show_dry_run(deletions, options)
    elif deletions.needs_confirmation:
        from admin.effects.topics import list_confirmed_facts

        confirmed = list_confirmed_facts(client, deletions)
        _show_sentences(deletions, output_format(options))
        confirm(question, is_agreed=False)
        if changed := sorted({topic for topic, _ in list_confirmed_facts(client, predict()) - confirmed}):
            raise NotConfirmedError(
                f"The effect on {describe_names(changed, 'topic')} has changed while the question was waiting. "
                "Nothing was done: run the command again."
            )
    return not options.dry_run


def show_dry_run(deletions: Deletions, options: argparse.Namespace) -> None:
    if (form := output_format(options)) is not OutputMode.TABLE:
        show([deletions.to_json()], (), form)
    _show_sentences(deletions, form)


def _show_sentences(deletions: Deletions, form: OutputFormat) -> None:
    for sentence in deletions.describe():
        note(sentence, form)
