"""The options that all commands share: bootstrap servers, client properties and output format."""

from __future__ import annotations

import argparse
from collections.abc import Callable, Sequence
from typing import Final, NoReturn

from client.client import Client
from client.settings import Settings
from commands.connecting.connection import open_client
from commands.connecting.profiles import NO_PROFILE
from commands.connecting.target import BOOTSTRAP, COMMAND_CONFIG, DEFAULT_BOOTSTRAP, PROFILE, Target, resolve_target
from commands.terminal.rows import OutputFormat, OutputMode, Template, output_mode, warn

type Actions = argparse._SubParsersAction[argparse.ArgumentParser]
type Run = Callable[[argparse.Namespace], int]

CONTACT_TIMEOUT_S: Final = 10.0
"""How long to try to reach the cluster. This is long enough for a node to start, and short enough that a mistyped
address fails soon.
"""


def add_actions(parser: argparse.ArgumentParser) -> Actions:
    """Prepares a command's parser for actions, such as `create` in `barnabas topic create`.

    Adds the options that all commands share, and returns the subparsers to pass to `add_action`.
    """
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
    """Adds an action, such as `create` in `barnabas topic create`, with the common options. Returns the action's
    parser.

    `run` implements the action, and `text` is its help. `asks` adds --yes, for an action that asks for confirmation. If
    `run` finds conflicting options, it should call `usage_error`.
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
    """Returns the values of --state in lower case.

    A state that is not in `known` only causes a warning, because a newer cluster may have more states.
    """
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
    """Adds a positional argument for resource names, such as topics. Shell completion fetches the candidates from the
    cluster. `count` is argparse's nargs.
    """
    named = parser.add_argument(name, metavar=metavar or kind.upper(), nargs=count, help=text)
    named.kind = kind  # type: ignore[attr-defined]  # for commands/completion.py


def add_common(parser: argparse.ArgumentParser, *, is_again: bool = False) -> None:
    """Adds the options that choose the cluster and the output format.

    Set `is_again` if the parent parser already has these options. The user can then give an option before or after the
    action: `topic --json list` or `topic list --json`.
    """
    add_cluster(parser, is_again=is_again)
    add_output_mode(parser, is_again=is_again)


def add_output_mode(parser: argparse.ArgumentParser, *, is_again: bool = False) -> None:
    """Adds --json and --table."""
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


def add_cluster(parser: argparse.ArgumentParser, *, is_again: bool = False, has_profiles: bool = True) -> None:
    """Adds --bootstrap-server, --command-config and --profile."""
    default = argparse.SUPPRESS if is_again else None
    saved = "the profile, this host's cluster, " if has_profiles else ""
    parser.add_argument(
        "-b",
        "--bootstrap-server",
        metavar="HOST:PORT,...",
        default=default,
        help=f"addresses of brokers; default: ${BOOTSTRAP}, bootstrap.servers in FILE, {saved}or {DEFAULT_BOOTSTRAP}",
    )
    parser.add_argument(
        "--command-config",
        metavar="FILE",
        default=default,
        help=f"properties of a Kafka client, for TLS and SASL (${COMMAND_CONFIG})",
    )
    if has_profiles:
        parser.add_argument(
            "--profile", metavar="PROFILE", default=default, help=f"a cluster saved by `barnabas profile` (${PROFILE})"
        )
    else:
        parser.set_defaults(profile=NO_PROFILE)


def add_template(parser: argparse.ArgumentParser) -> None:
    """Adds -f (--format), a template for each row that the command prints."""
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


def target_of(options: argparse.Namespace) -> Target:
    """Returns the cluster to connect to, and sets `options.command_config` to its client properties file.

    The result is cached in `options`, so that `profile use` in another terminal cannot redirect a running command.
    """
    if "resolved_target" not in options:
        names = ("bootstrap_server", "command_config", "schema_registry", "profile")
        options.resolved_target = resolve_target(*(getattr(options, name, None) for name in names))
        options.command_config = options.resolved_target.config
    target: Target = options.resolved_target
    return target


def bootstrap_of(options: argparse.Namespace) -> str:
    """Returns the bootstrap servers."""
    return target_of(options).bootstrap()


def client_of(
    options: argparse.Namespace,
    settings: Settings = Settings(contact_timeout_s=CONTACT_TIMEOUT_S),  # noqa: B008
) -> Client:
    """Returns a client, for use in a `with` statement. `settings` are defaults that the user can override."""
    pairs: list[str] = getattr(options, "client_properties", [])
    return open_client(bootstrap_of(options), target_of(options).config, settings, pairs=pairs)


def output_format(options: argparse.Namespace) -> OutputFormat:
    template = getattr(options, "template", None)
    return output_mode(options.shape) if template is None else Template(template)
