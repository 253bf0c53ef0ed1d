"""Groups the commands by task, for `barnabas --help` and the manual's command reference."""

from __future__ import annotations

from collections.abc import Iterator
from textwrap import fill
from typing import Final

from commands.node_arguments import Commands

HELP_WIDTH: Final = 78

GROUPS: Final = {
    "everyday work": ("serve", "topic", "produce", "consume", "group", "sql", "schema", "console"),
    "finding problems": ("doctor", "top", "explain", "txn", "bundle", "monitoring"),
    "settings and access": ("config", "user", "acl", "quota", "apply", "export", "profile"),
    "running a production cluster": (
        "init",
        "join",
        "client",
        "service",
        "cluster",
        "change-address",
        "replace-key",
        "uninstall",
    ),
    "backup and repair": ("backup", "restore", "fsck", "replay-journal", "keep-history", "dump-log"),
    "setting up by hand": ("format", "random-uuid", "properties", "registry", "rest"),
    "moving from another cluster": ("migrate", "bridge"),
    "this program": ("completion", "version"),
}
"""The command names under each heading of the help. The most frequently used commands come first."""


def grouped(commands: Commands) -> Iterator[tuple[str, dict[str, str]]]:
    """Yields the heading of each group of commands, with a dictionary from the group's command names to their one-line
    help.
    """
    purposes = {each.dest: each.help or "" for each in commands._choices_actions}
    for title, names in GROUPS.items():
        yield title, {name: purposes[name] for name in names}


def groups_text(commands: Commands) -> str:
    """Returns the grouped list of commands for `barnabas --help`. argparse can print subcommands only as one group."""
    column = max(len(name) for names in GROUPS.values() for name in names) + 4
    lines = []
    for title, purposes in grouped(commands):
        lines.append(f"\n{title}:")
        for name, purpose in purposes.items():
            first = f"  {name}".ljust(column)
            lines.append(fill(purpose, HELP_WIDTH, initial_indent=first, subsequent_indent=" " * column))
    return "\n".join(lines)
