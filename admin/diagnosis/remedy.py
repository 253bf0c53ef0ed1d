"""A remedy, the fix that `doctor` suggests for a problem, as data and as text. Pure.

Checks build a remedy from steps with `advise` and `join_steps`. It becomes text only for display, so nothing has to
find a command in text, where a topic's name could be mistaken for a part of it.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple


class Command(NamedTuple):
    """A line for the user to copy: a command, or a setting for a file."""

    line: str
    placeholders: tuple[str, ...] = ()
    """The words of `line` that stand for values which only the user knows."""
    needs_quorum: bool = False
    """Whether the command fails unless more than half of the controllers are up."""
    line_for_folder: str = ""
    """What replaces `line` on a node that was set up with `--dir`, if anything does."""
    deletes_from: str = ""
    """The topic whose records the command can delete, so that it fails while that topic is protected."""

    def for_folder(self) -> Command:
        return self._replace(line=self.line_for_folder or self.line)


class Step(NamedTuple):
    text: str
    commands: tuple[Command, ...] = ()


type Advice = str | tuple[Step, ...]
"""The steps or alternatives of a remedy. A string is one step without commands, or no step if it is empty."""


class RemedyLine(NamedTuple):
    text: str
    is_command: bool


def as_root(line: str, *placeholders: str, needs_quorum: bool = False) -> Command:
    """Returns a command for a node from `barnabas init`. It needs `sudo`, unless the node was set up with `--dir`."""
    return Command(f"sudo {line}", placeholders, needs_quorum, line_for_folder=line)


def advise(text: str, *commands: Command | str) -> Advice:
    """Returns a sentence of advice with the commands that carry it out. A string is short for `Command(string)`."""
    return (Step(text, tuple(Command(each) if isinstance(each, str) else each for each in commands)),)


def join_steps(*parts: Advice) -> tuple[Step, ...]:
    return tuple(step for part in parts if part for step in ((Step(part),) if isinstance(part, str) else part))


def prefix_advice(words: str, advice: Advice) -> Advice:
    first, *others = join_steps(advice)
    return (first._replace(text=words + first.text), *others)


def format_remedy(advice: Advice) -> str:
    """Returns a remedy as the text that JSON and messages contain. Only the lines to copy are indented."""
    return "\n".join("  " * is_command + text for text, is_command in _list_lines(advice))


def list_display_lines(advice: Advice) -> list[RemedyLine]:
    """Returns the lines of a remedy for a terminal or a page, with each line of advice as a whole sentence."""
    return [each if each.is_command else RemedyLine(as_sentence(each.text), False) for each in _list_lines(advice)]


def _list_lines(advice: Advice) -> Iterator[RemedyLine]:
    for text, commands in join_steps(advice):
        names = ", ".join(dict.fromkeys(name for each in commands for name in each.placeholders))
        ending = f" (fill in {names}):" if names else ":" if commands else ""
        # A name with a line break must not be able to start a line that looks like a command.
        yield RemedyLine(text.replace("\n", "\\n") + ending, False)
        yield from (RemedyLine(each.line.replace("\n", "\\n"), True) for each in commands)


def as_sentence(text: str) -> str:
    """Adds a capital letter and a full stop. The text must not begin with a name, because capitalizing would change the
    name.
    """
    ends_with_setting = "=" in text.rpartition(" ")[2] and not text.endswith(")")
    return text[:1].upper() + text[1:] + ("" if ends_with_setting or text.endswith((".", ":")) else ".")
