"""The options that all commands share: bootstrap servers, client properties and output format."""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable, Sequence
from typing import Final, NoReturn, TypeAlias

from client.client import Client
from client.settings import Settings
from commands.connecting.connection import node_file, open_client, read_properties
from commands.terminal.rows import OutputFormat, OutputMode, Template, output_mode, warn

Actions: TypeAlias = "argparse._SubParsersAction[argparse.ArgumentParser]"
Run: TypeAlias = "Callable[[argparse.Namespace], int]"

BOOTSTRAP: Final = "BARNABAS_BOOTSTRAP_SERVER"
COMMAND_CONFIG: Final = "BARNABAS_COMMAND_CONFIG"
DEFAULT_BOOTSTRAP: Final = "localhost:9092"
CONTACT_TIMEOUT_S: Final = 10.0
"""Long enough for a node that is just starting, and short enough for a mistyped address."""


def add_actions(parser: argparse.ArgumentParser) -> Actions:
    """Adds the common options, and the subparsers for `add_action`."""
    add_common(parser)
    return parser.add_subparsers(title="actions", metavar="ACTION", required=True)


def add_action(
    actions: Actions,
    name: str,
    run: Run,
    text: str,
    *,
    aliases: Sequence[str] = (),
    has_rows: bool = True,
    asks: bool = False,
) -> argparse.ArgumentParser:
    """Adds an action with the common options, and returns its parser.

    `text` is its help. `asks` adds --yes for an action that asks for confirmation. `run` reports conflicting options
    with `usage_error`.
    """
    parser = actions.add_parser(name, help=text, aliases=aliases, description=f"{text[0].upper()}{text[1:]}.")
    add_common(parser, is_again=True)
    if has_rows:
        add_template(parser)
    if asks:
        add_yes(parser)
    parser.set_defaults(run=run, action=name, parser=parser)
    return parser


def usage_error(options: argparse.Namespace, problem: str) -> NoReturn:
    """Exits with a usage error, as argparse does."""
    parser: argparse.ArgumentParser = options.parser
    parser.error(problem)


def wanted_states(options: argparse.Namespace, known: Sequence[str]) -> set[str]:
    """Returns the values of --state in lower case. A newer cluster may have more states than `known`."""
    wanted = {state.lower() for state in options.state}
    for state in sorted(wanted - {each.lower() for each in known}):
        warn(f"--state {state} may match nothing: the known states are {', '.join(known)}")
    return wanted


def add_names(
    parser: argparse.ArgumentParser,
    kind: str,
    text: str,
    *,
    count: str | None = None,
    name: str = "names",
    metavar: str | None = None,
) -> None:
    """Adds a positional argument for names that the shell completes from the cluster. `count` is argparse's nargs."""
    named = parser.add_argument(name, metavar=metavar or kind.upper(), nargs=count, help=text)
    named.completer = _completer(kind)  # type: ignore[attr-defined]  # argcomplete looks for it


def _completer(kind: str) -> Callable[..., list[str]]:
    def names(prefix: str, parsed_args: argparse.Namespace, **_: object) -> list[str]:
        from commands.clusters.names import names_of

        return names_of(kind, parsed_args)

    return names


def add_common(parser: argparse.ArgumentParser, *, is_again: bool = False) -> None:
    """Adds the options of every command that prints rows.

    `is_again` means that the parent parser has them too, so they may come before or after the action.
    """
    add_cluster(parser, is_again=is_again)
    shape = parser.add_mutually_exclusive_group()
    for each, text in (
        (OutputMode.JSON, "print one object per line, as in a pipe"),
        (OutputMode.TABLE, "print a table"),
    ):
        shape.add_argument(
            f"--{each.value}",
            dest="shape",
            action="store_const",
            const=each.value,
            default=argparse.SUPPRESS if is_again else None,
            help=text,
        )


def add_cluster(parser: argparse.ArgumentParser, *, is_again: bool = False) -> None:
    """Adds --bootstrap-server and --command-config."""

    def default(value: str | None) -> str | None:
        return argparse.SUPPRESS if is_again else value

    parser.add_argument(
        "-b",
        "--bootstrap-server",
        metavar="HOST:PORT,...",
        default=default(None),
        help=f"addresses of brokers; default: ${BOOTSTRAP}, bootstrap.servers in FILE, or {DEFAULT_BOOTSTRAP}",
    )
    parser.add_argument(
        "--command-config",
        metavar="FILE",
        default=default(os.environ.get(COMMAND_CONFIG, "").strip() or None),
        help=f"properties of a Kafka client, for TLS and SASL (${COMMAND_CONFIG})",
    )


def add_template(parser: argparse.ArgumentParser) -> None:
    """Adds -f for commands that print rows."""
    parser.add_argument(
        "-f",
        "--format",
        dest="template",
        metavar="TEXT",
        help=r"a template for each row, with JSON keys in braces: '{topic}\t{partitions}'",
    )


def add_yes(parser: argparse.ArgumentParser) -> None:
    """Adds --yes."""
    parser.add_argument("-y", "--yes", action="store_true", help="do not ask for confirmation")


def bootstrap_of(options: argparse.Namespace) -> str:
    """Returns the bootstrap servers."""
    servers: str | None = options.bootstrap_server or os.environ.get(BOOTSTRAP)
    if not servers and options.command_config is not None:
        servers = read_properties(options.command_config).get("bootstrap.servers")
        if not servers and (node := node_file(options.command_config)) is not None:
            servers = node.brokers()
    return servers or DEFAULT_BOOTSTRAP


def client_of(
    options: argparse.Namespace,
    settings: Settings = Settings(contact_timeout_s=CONTACT_TIMEOUT_S),  # noqa: B008
) -> Client:
    """Returns a client, for use in a `with` statement. `settings` are defaults that the user can override."""
    pairs: list[str] = getattr(options, "client_properties", [])
    return open_client(bootstrap_of(options), options.command_config, settings, pairs=pairs)


def output_format(options: argparse.Namespace) -> OutputFormat:
    template = getattr(options, "template", None)
    return output_mode(options.shape) if template is None else Template(template)
