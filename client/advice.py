"""Builds the `barnabas` commands that error messages and hints suggest to the user.

A suggested command works when pasted: it is quoted for the shell, and uses the same cluster and credentials as the
command that is running.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final, NamedTuple


class Caller(NamedTuple):
    """How the user has run this process."""

    prefix: tuple[str, ...] = ()
    """The words that the user has to put before `barnabas`, such as `sudo`."""
    folder: str = ""
    """The folder from `barnabas init` whose admin.properties the command uses."""
    cluster_project: str = ""
    """The Compose project of this container, if the bootstrap addresses are the project's own services."""


_PLAIN_CALLER: Final = Caller()


class _ConnectionOptions(NamedTuple):
    """The connection options that the user gave to this process."""

    bootstrap: str | None = None
    command_config: str | None = None
    profile: str | None = None
    saved_as: str | None = None
    is_default_node: bool = False
    caller: Caller = _PLAIN_CALLER


_given = [_ConnectionOptions()]
_of_viewer: Final[ContextVar[_ConnectionOptions | None]] = ContextVar("of_viewer", default=None)


@contextmanager
def advising_for(
    bootstrap: str | None,
    command_config: str | None,
    profile: str | None = None,
    saved_as: str | None = None,
    *,
    is_default_node: bool = False,
    caller: Caller = _PLAIN_CALLER,
) -> Iterator[None]:
    """Sets the connection options, such as the bootstrap servers, that suggested commands include. The options apply
    until the `with` block ends.

    `command_config` is the path of the client's configuration file. If the file is a profile or the generated
    admin.properties, `saved_as` describes the file for the user. `barnabas` finds such a file without --command-config,
    so a suggested command omits that option. The option is included only if the suggested command is given its own
    bootstrap address.
    """
    _given.append(_ConnectionOptions(bootstrap, command_config, profile, saved_as, is_default_node, caller))
    try:
        yield
    finally:
        _given.pop()


@contextmanager
def advising_viewer(bootstrap: str | None) -> Iterator[None]:
    """Sets the bootstrap address in the commands that a web page suggests. It applies only to the current HTTP request.

    If `bootstrap` is None, the commands include no address. This process's own connection options are not used, because
    the user will run the commands on another machine.
    """
    token = _of_viewer.set(_ConnectionOptions(bootstrap))
    try:
        yield
    finally:
        _of_viewer.reset(token)


def saved_connection() -> str | None:
    """Returns a description of the saved connection that this command uses, or None.

    A saved connection is a profile or the generated admin.properties. Confirmation prompts show the description.
    """
    return _given[-1].saved_as


def find_caller() -> Caller:
    """Returns how the reader of the advice has run this process. Nothing is known about the viewer of a web page."""
    return (_of_viewer.get() or _given[-1]).caller


def start_advice() -> str | None:
    """Returns the hint to start a node with `barnabas serve`. Returns None unless the running command connects to the
    default local node.
    """
    return "start a node with `barnabas serve` in another terminal" if _given[-1].is_default_node else None


def command(*words: str, names: Sequence[str] = (), bootstrap: str | None = None) -> str:
    """Returns a `barnabas` command line for the user to paste into a shell.

    `names` are resource names, and may contain any character. If `bootstrap` is given, the command uses that address
    instead of the one that the user gave.
    """
    given = _given[-1]
    if (of_viewer := _of_viewer.get()) is not None:
        given, bootstrap = of_viewer, None
    # A saved connection applies by itself only to its own addresses.
    needs_file = given.command_config and (given.saved_as is None or bootstrap is not None)
    options = [
        word
        for option, value in (
            ("-b", bootstrap or given.bootstrap),
            ("--command-config", given.command_config) if needs_file else ("--profile", given.profile),
        )
        if value
        for word in (option, value)
    ]
    looks_like_option = any(name.startswith("-") for name in names)
    line = [*words, *options, "--", *names] if looks_like_option else [*words, *names, *options]
    return " ".join(map(shell_quote, [*given.caller.prefix, "barnabas", *line]))


def list_compose_words(project: str) -> tuple[str, ...]:
    """Returns the beginning of a Compose command that works in any folder, because it needs no Compose file."""
    return "docker", "compose", "-p", project


def compose_command(project: str, *words: str) -> str:
    return " ".join(map(shell_quote, [*list_compose_words(project), *words]))


def shell_quote(word: str) -> str:
    """Quotes a word for a shell.

    Control characters are escaped in the syntax of bash and zsh, so they are never printed raw.
    """
    if word.isprintable():
        return shlex.quote(word)
    return f"$'{''.join(each if each.isprintable() and each not in _SPECIAL else _escape(each) for each in word)}'"


_SPECIAL = "\\'"


def _escape(character: str) -> str:
    return "".join(f"\\x{byte:02x}" for byte in character.encode("utf-8", "surrogateescape"))
