"""Builds the commands that messages suggest. They work when pasted: same cluster, same credentials, shell quoting."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager


class _ConnectionOptions:
    """The connection options that the user gave to this process."""

    bootstrap: str | None = None
    command_config: str | None = None


@contextmanager
def advising_for(bootstrap: str | None, command_config: str | None) -> Iterator[None]:
    """Makes `command` include these connection options within the block."""
    _ConnectionOptions.bootstrap, _ConnectionOptions.command_config = bootstrap, command_config
    try:
        yield
    finally:
        _ConnectionOptions.bootstrap = _ConnectionOptions.command_config = None


def command(*words: str, names: Sequence[str] = (), bootstrap: str | None = None) -> str:
    """Returns a `barnabas` command to paste. `names` are resource names, and may contain any character.

    `bootstrap` replaces the address that the user gave.
    """
    options = [
        word
        for option, value in (
            ("-b", bootstrap or _ConnectionOptions.bootstrap),
            ("--command-config", _ConnectionOptions.command_config),
        )
        if value
        for word in (option, value)
    ]
    looks_like_option = any(name.startswith("-") for name in names)
    line = [*words, *options, "--", *names] if looks_like_option else [*words, *names, *options]
    return " ".join(map(_shell_quote, ["barnabas", *line]))


def _shell_quote(word: str) -> str:
    """Quotes a word for a shell. Control characters are escaped in the syntax of bash and zsh, so none is printed."""
    if word.isprintable():
        return shlex.quote(word)
    return f"$'{''.join(each if each.isprintable() and each not in _SPECIAL else _escape(each) for each in word)}'"


_SPECIAL = "\\'"


def _escape(character: str) -> str:
    return "".join(f"\\x{byte:02x}" for byte in character.encode("utf-8", "surrogateescape"))
