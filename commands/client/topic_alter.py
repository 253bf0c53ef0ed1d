"""`barnabas topic alter`."""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence

from admin.effects.deletions import Deletions
from admin.effects.partitions import MovedKeys, describe_moved_keys, predict_moved_keys
from admin.topic_changes import check_added_partitions
from client.client import Client
from client.configs import TOPIC, Resource
from client.topics import add_partitions, all_topics
from commands.arguments import output_format
from commands.client.attempts import Attempts
from commands.client.deletions import show_dry_run
from commands.client.setting_changes import change_settings
from commands.terminal.questions import confirm, describe_names
from commands.terminal.rows import Column, note, show, warn
from common.listing import some_of


def alter(client: Client, names: Sequence[str], values: Mapping[str, str | None], options: argparse.Namespace) -> int:
    """Changes nothing before all questions are answered. In `values`, None resets a setting."""
    attempts = Attempts()
    details: dict[str, object] = {}
    if options.partitions is not None:
        names, moved = _review_partitions(client, names, attempts, options)
        if moved:
            details = {"needs_confirmation": True, "moved_keys": [each.to_json() for each in moved]}
    if values:
        resources = [Resource(TOPIC, name) for name in names]
        changed = change_settings(client, options, attempts, "topic", resources, values, details)
        names = [each.name for each in changed]
    elif options.dry_run:
        show_dry_run(Deletions(details=details), options)
    if options.partitions is not None:
        grown: list[str] = []
        try:
            grown = _grow(client, names, options.partitions, attempts, validate_only=options.dry_run)
        finally:
            left = [name for name in names if name not in grown]
            if left and values and not options.dry_run:
                warn(f"the settings of {some_of(left)} were changed; only adding partitions did not complete")
        names = grown
    if not options.dry_run:
        rows = ({"topic": name, "result": "changed"} for name in names)
        show(rows, (Column("topic"), Column("result")), output_format(options))
    return attempts.code


def _review_partitions(
    client: Client, names: Sequence[str], attempts: Attempts, options: argparse.Namespace
) -> tuple[list[str], list[MovedKeys]]:
    """Says what the new partitions do, and asks unless the topics are empty. Raises NotConfirmedError.

    Returns the topics to continue with, and those whose keys move. As for deletions, --yes skips that prediction.
    """
    count, wanted = options.partitions, set(names)
    sizes = {each.name: len(each.partitions) for each in all_topics(client) if each.name in wanted}
    added = {name: range(size, count) for name, size in sizes.items() if size < count}
    moved = predict_moved_keys(client, sorted(added)) if options.dry_run or not options.yes else []
    # Nobody should be asked about a change that the cluster then rejects.
    asked = [each.topic for each in moved]
    rejected = set(asked) - set(_grow(client, asked, count, attempts, validate_only=True))
    moved = [each for each in moved if each.topic not in rejected]
    for sentence in describe_moved_keys(moved):
        note(sentence, output_format(options))
    accepted = {name: new for name, new in added.items() if name not in rejected}
    for name, warnings in check_added_partitions(client, accepted).items():
        warn(*(f"{name}: {each}" for each in warnings))
    if moved and not options.dry_run:
        confirm(f"Increase the partitions of {describe_names(sorted(accepted), 'topic')} to {count}?", options.yes)
    return [name for name in names if name not in rejected], moved


def _grow(client: Client, names: Sequence[str], count: int, attempts: Attempts, *, validate_only: bool) -> list[str]:
    def grow(name: str) -> list[str]:
        add_partitions(client, {name: count}, validate_only=validate_only)
        return [name]

    return attempts.run_each(client, grow, names)
