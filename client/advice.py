"""The commands that messages tell users to run. They work when copied: about the same cluster, with the same login, and
with odd names quoted for a shell."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager


class _ConnectionOptions:
    """How the command of this process reaches its cluster, as its user has said."""

    bootstrap: str | None = None
    command_config: str | None = None


@contextmanager
def advising_for(bootstrap: str | None, command_config: str | None) -> Iterator[None]:
    """Has `command` return what reaches the same cluster, within the block."""
    _ConnectionOptions.bootstrap, _ConnectionOptions.command_config = bootstrap, command_config
    try:
        yield
    finally:
        _ConnectionOptions.bootstrap = _ConnectionOptions.command_config = None


def command(*words: str, names: Sequence[str] = (), bootstrap: str | None = None) -> str:
    """Returns a command of `barnabas` to copy. `names` are those of things in the cluster, and may be anything.

    `bootstrap` is an address that is better than the one that the user gave."""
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
    return " ".join(map(_quoted, ["barnabas", *line]))


def _quoted(word: str) -> str:
    """Returns a word for a shell. Control characters are written as bash and zsh read them, so that none is printed."""
    if word.isprintable():
        return shlex.quote(word)
    return f"$'{''.join(each if each.isprintable() and each not in _SPECIAL else _escaped(each) for each in word)}'"


_SPECIAL = "\\'"


def _escaped(character: str) -> str:
    return "".join(f"\\x{byte:02x}" for byte in character.encode("utf-8", "surrogateescape"))
