"""Parses options as Kafka's tools do: `--topic x`, `--topic=x`, `-topic x`, flags, and stray arguments.

An option that requires a value takes the next word, even if that word looks like an option. If Kafka's tool has an
option that is not supported here, the error says so. Counterpart: joptsimple, CommandLineUtils, CommandDefaultOptions.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import Enum
from typing import Final, NamedTuple

from commands.examples import examples_text
from common.escaping import escape
from common.version import KAFKA_VERSION


class UsageError(Exception):
    """The command line is invalid."""


class ValueMode(Enum):
    NOTHING = ""
    TEXT = "text"
    NUMBER = "number"
    PERHAPS = "perhaps"
    """The option takes a value, if the next word does not look like an option."""
    WORDS = "words"
    """The option takes all words up to the next option."""


class Option(NamedTuple):
    name: str
    help: str
    takes: ValueMode = ValueMode.NOTHING
    example: str = "VALUE"


BOOTSTRAP_SERVER: Final = Option("bootstrap-server", "broker addresses", ValueMode.TEXT, "HOST:PORT,...")
COMMAND_CONFIG: Final = Option("command-config", "a client properties file", ValueMode.TEXT, "FILE")

_ZOOKEEPER: Final = "this command line does not support ZooKeeper. Use --bootstrap-server HOST:9092 alone"


class ParsedOptions:
    def __init__(self, values: dict[str, list[str]], order: Sequence[str] = ()) -> None:
        self._values = values
        self.order = order
        """The names of the given options, in command line order."""

    def has(self, name: str) -> bool:
        return name in self._values

    def value(self, name: str) -> str | None:
        values = self._values.get(name)
        if not values:
            return None
        if len(values) > 1:
            raise UsageError(f"Found multiple arguments for option {name}, but you asked for only one")
        return values[0]

    def number(self, name: str) -> int | None:
        value = self.value(name)
        return None if value is None else int(value)

    def values(self, name: str) -> list[str]:
        return self._values.get(name, [])

    def needed(self, name: str) -> str:
        value = self.value(name)
        if value is None:
            raise UsageError(f'Missing required argument "[{name}]"')
        return value


class Options:
    def __init__(self, command: str, about: str, options: Iterable[Option], later: str = "") -> None:
        """Defines the options of one Kafka tool.

        `later` lists the options that Kafka's tool has and ours lacks, separated by spaces.
        """
        self._command = command
        self._about = about
        self._options = {option.name: option for option in options}
        self.all = tuple(self._options.values())
        self.later = tuple(sorted(later.split()))

    def parse(self, arguments: Sequence[str]) -> ParsedOptions | None:
        """Returns the options of a command line, or None after printing the help or the version."""
        if not arguments:
            raise self.usage(self._about)
        values: dict[str, list[str]] = {}
        order: list[str] = []
        words = list(reversed(arguments))
        while words:
            word = words.pop()
            if word == "--":
                break
            if not word.startswith("-") or word == "-":
                continue
            name, equals, value = word.lstrip("-").partition("=")
            if name in ("help", "h"):
                raise self.usage(self._about)
            if name == "version":
                print(KAFKA_VERSION)
                return None
            self._take(self._option(name), value if equals else "", words, values)
            order.append(name)
        return ParsedOptions(values, order)

    def usage(self, problem: str) -> UsageError:
        """Returns an error whose message is `problem`, followed by the list of options."""
        rows = self.rows()
        width = max(len(shown) for shown, _ in rows) + 2
        lines = [f"{shown:<{width}}{help_text}" for shown, help_text in rows]
        later = f"\nNot supported yet: {' '.join(f'--{name}' for name in self.later)}" if self.later else ""
        text = "\n".join([problem, f"Options of {self._command}:", *lines]) + later
        return UsageError(f"{text}\n{examples_text(self._command)}".rstrip())

    def rows(self) -> list[tuple[str, str]]:
        """Returns (syntax, help text) for each option. The syntax is the option's name and any placeholder for a
        value.
        """
        return [(_format_option(option), option.help) for option in self._options.values()]

    def _option(self, name: str) -> Option:
        if name in self._options:
            return self._options[name]
        if name == "zookeeper":
            raise UsageError(f"--zookeeper: {_ZOOKEEPER}")
        if name in self.later:
            raise UsageError(f"--{name} is not supported yet by this {self._command}")
        raise UsageError(f"{escape(name)} is not a recognized option")

    def _take(self, option: Option, value: str, words: list[str], values: dict[str, list[str]]) -> None:
        taken = values.setdefault(option.name, [])
        if option.takes is ValueMode.NOTHING:
            return
        if not value and option.takes is ValueMode.PERHAPS:
            if not words or words[-1].startswith("-"):
                return
            value = words.pop()
        elif not value:
            if not words:
                raise UsageError(f"Option {option.name} requires an argument")
            value = words.pop()
        if option.takes is ValueMode.NUMBER:
            _check_number(option.name, value)
        taken.append(value)
        while option.takes is ValueMode.WORDS and words and not words[-1].startswith("-"):
            taken.append(words.pop())


def _check_number(name: str, value: str) -> None:
    try:
        int(value)
    except ValueError:
        raise UsageError(f"Cannot parse argument '{escape(value)}' of option {name}") from None


def _format_option(option: Option) -> str:
    match option.takes:
        case ValueMode.NOTHING:
            return f"--{option.name}"
        case ValueMode.PERHAPS:
            return f"--{option.name} [{option.example}]"
        case ValueMode.WORDS:
            return f"--{option.name} {option.example} ..."
        case _:
            return f"--{option.name} {option.example}"
