"""Builds and parses the text of a remedy, the fix that `doctor` suggests for a problem. Pure.

An unindented line of a remedy is advice. An indented line is for the user to copy: a command, or a setting for a file.
This format lets a terminal show each command on a line of its own, and lets the console add a Copy button.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

INDENT: Final = "  "
_COMMANDS: Final = re.compile(rf":(\n{INDENT}.*)+")
_PLACEHOLDER: Final = re.compile(
    r"(?<=[ =])(DESTINATION|DIR|FILE|HOST|ID|LOG_DIR|NAME|NODE|OPERATIONS|RELEASE|TIME|URL|USER)(?=[ /]|$)",
    re.MULTILINE,
)


class RemedyLine(NamedTuple):
    text: str
    is_command: bool


def advise(text: str, *commands: str) -> str:
    """Returns a sentence of advice, followed by the commands that carry it out."""
    # A name with a line break must not be able to start a line that looks like a command.
    lines = [f"{text}:", *(f"{INDENT}{each}" for each in commands)]
    return "\n".join(each.replace("\n", "\\n") for each in lines)


def join_steps(*steps: str) -> str:
    """Joins several steps or alternatives into one remedy. Empty strings are left out."""
    return "\n".join(filter(None, steps))


def withhold_commands(remedy: str, refused: re.Pattern[str], reason: str) -> str:
    """Replaces the commands of each step with `reason`, if one of them matches `refused`."""

    def replace_step(step: re.Match[str]) -> str:
        return f". {reason}" if refused.search(step[0]) else step[0]

    return _COMMANDS.sub(replace_step, remedy)


def name_placeholders(remedy: str) -> str:
    """Says above each command which of its words stand for values that only the user knows."""

    def extend_step(step: re.Match[str]) -> str:
        names = ", ".join(dict.fromkeys(_PLACEHOLDER.findall(step[0])))
        return f" (fill in {names}){step[0]}" if names else step[0]

    return _COMMANDS.sub(extend_step, remedy)


def split_remedy(remedy: str) -> list[RemedyLine]:
    """Splits a remedy (the fix that `doctor` suggests) into lines for display.

    Lines of advice get a capital letter and a full stop. Commands and settings only lose their indentation.
    """
    return [
        RemedyLine(line.removeprefix(INDENT), True) if line.startswith(INDENT) else RemedyLine(as_sentence(line), False)
        for line in remedy.split("\n")
    ]


def as_sentence(text: str) -> str:
    """Adds a capital letter and a full stop. The text must not begin with a name, because capitalizing would change the
    name.
    """
    ends_with_setting = "=" in text.rpartition(" ")[2] and not text.endswith(")")
    return text[:1].upper() + text[1:] + ("" if ends_with_setting or text.endswith((".", ":")) else ".")
