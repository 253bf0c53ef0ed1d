"""Defines the command-line arguments of the setup commands.

`barnabas serve` imports this module too, so this module must import little.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Final

from commands.node_arguments import Commands, add_point_options, data_directory
from common.escaping import escape_lines
from common.exits import FAILED, OK
from common.quantities import LONG_MAX, parse_duration

CLIENT_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9-]{0,63}")
_HOST_LABEL: Final = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_FIRST_PORTS: Final = range(1024, 65531)
_HOST_HELP: Final = "the name or IP address by which clients and other nodes reach this machine"


def add(commands: Commands) -> None:
    _add_init(commands)
    _add_join(commands)
    _add_client(commands)
    service = _add_command(commands, "service", "start or stop the node that init or join has set up, and its watcher")
    service.add_argument("action", choices=("start", "stop", "restart", "status"), help="what to do")
    address = _add_command(commands, "change-address", "give this machine's node another name or IP address")
    address.add_argument("host", metavar="HOST", type=parse_host, help=_HOST_HELP)
    address.add_argument(
        "--nodes",
        metavar="HOST[:PORT],...",
        type=_parse_hosts,
        help="the nodes that vote, if their addresses have changed too",
    )
    key = _add_command(commands, "replace-key", "replace a leaked cluster key, its CA and all generated passwords")
    key.add_argument("--key", metavar="FILE", type=Path, help="on all machines but the first: a copy of the new key")
    key.add_argument(
        "-o",
        "--output",
        metavar="FOLDER",
        default="new-clients",
        help="for the clients' new settings (default: new-clients)",
    )
    _add_credentials(key)
    add_yes(key)


def _add_init(commands: Commands) -> None:
    parser = _add_command(
        commands,
        "init",
        "set up a secure, durable cluster of one node as a service",
        "It has TLS, passwords, ACLs, synced writes, a schema registry and a watcher. Run it again to add a backup or "
        "receivers. Other machines are added with `barnabas join`.",
    )
    _add_node_options(parser)
    parser.add_argument(
        "--backup", metavar="URL", type=_parse_backup_url, help="back up continuously to a bucket or a shared folder"
    )
    _add_credentials(parser)
    parser.add_argument(
        "--encrypt-backup",
        action="store_true",
        help="encrypt the backup with a secret in the cluster key, which a restore then needs; the URL must be empty",
    )
    parser.add_argument(
        "--retention",
        metavar="TIME",
        type=parse_retention,
        help="how long topics without a retention of their own keep records, such as 7d, or forever",
    )
    source = parser.add_mutually_exclusive_group()
    source.add_argument(
        "--adopt", metavar="FOLDER", type=data_directory, help="start with a copy of the data of `barnabas serve`"
    )
    source.add_argument("--restore", action="store_true", help="restore a cluster that has lost all its machines")
    parser.add_argument("--key", metavar="FILE", type=Path, help="for --restore: the saved key of that cluster")
    add_point_options(parser)
    parser.add_argument("--skip-damage", action="store_true", help="for --restore: leave out damaged records")


def _add_join(commands: Commands) -> None:
    parser = _add_command(
        commands,
        "join",
        "add this machine to a cluster, or rebuild or replace a node",
        "The other nodes keep running. Once nodes 1 to 3 run, `barnabas cluster grow` replicates everything.",
    )
    parser.add_argument("id", metavar="ID", type=_parse_node_id, help="the next free number, or that of the lost node")
    _add_node_options(parser)
    parser.add_argument("--key", metavar="FILE", type=Path, help="a copy of cluster.key from another node")
    parser.add_argument("--vote", action="store_true", help="make this node a voter, so that it can replace one")
    parser.add_argument(
        "--via",
        metavar="HOST[:PORT]",
        type=_parse_hosts,
        default=[],
        help="a running node with its clients' port, if the addresses in the key are outdated",
    )


def _add_client(commands: Commands) -> None:
    parser = _add_command(
        commands,
        "client",
        "create an application's user, and write its settings",
        "The user can use the topics, groups and transactional ids that begin with NAME and a dot. Run it again to "
        "update the addresses in the settings.",
    )
    parser.add_argument("name", metavar="NAME", type=parse_client_name, help="letters, digits and hyphens")
    parser.add_argument("-o", "--output", metavar="FOLDER", help="the folder for the settings (default: NAME)")
    parser.add_argument(
        "--register-schemas", action="store_true", help="let it register and delete the schemas of all subjects"
    )
    parser.add_argument("--new-password", action="store_true", help="replace a lost or leaked password")
    parser.add_argument(
        "--all-topics",
        action="store_true",
        help="let it use all topics, groups and transactional ids except the cluster's own, as Kafka Connect needs",
    )
    parser.add_argument(
        "--monitor", action="store_true", help="let it see the offsets and the lag of all groups, but not the records"
    )
    parser.add_argument(
        "--read-only",
        metavar="TOPIC",
        action="append",
        default=[],
        type=_parse_topic_pattern,
        help="for a person: let it only read this topic, or a prefix such as 'shop.*', and see their groups and the "
        "schemas; can be repeated",
    )
    parser.add_argument(
        "--like",
        metavar="USER",
        type=parse_client_name,
        help="give it the ACLs and the prefix of this user, to change a password without downtime",
    )
    parser.add_argument(
        "--update-settings", action="store_true", help="add the files and recommended settings that the folder lacks"
    )
    add_yes(parser)


def _add_command(commands: Commands, name: str, text: str, more: str = "") -> argparse.ArgumentParser:
    parser = commands.add_parser(name, help=text, description=f"{text[0].upper()}{text[1:]}. {more}")
    parser.add_argument(
        "--dir",
        metavar="FOLDER",
        type=_parse_text,
        help="the node is in this folder, without root or systemd ($BARNABAS_DIR)",
    )
    add_dry_run(parser)
    parser.set_defaults(run=_run, command=name)
    return parser


def _add_node_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("host", metavar="HOST", type=parse_host, help=_HOST_HELP)
    parser.add_argument(
        "--data", metavar="FOLDER", type=data_directory, help="for the records (default: /var/lib/barnabas/data)"
    )
    parser.add_argument(
        "--port",
        metavar="N",
        type=_parse_port,
        help="serve clients on N instead of 9092, and use the next five ports too",
    )
    parser.add_argument(
        "--settings", metavar="FILE", type=Path, help="more lines for server.properties, such as the cluster's secrets"
    )
    add_yes(parser)
    group = parser.add_argument_group("receivers of the watcher, as for `barnabas doctor --watch`")
    for name, metavar, text in (
        ("notify", "COMMAND", "a shell command that gets each message on standard input"),
        ("webhook", "URL", "gets each message as JSON, which suits Slack and Mattermost"),
        ("webhook-file", "FILE", "a file with that URL, which keeps it out of the process list"),
        ("ping", "URL", "is called after each check that finds no problem; each machine needs its own"),
        ("ping-file", "FILE", "a file with that URL"),
    ):
        kind = Path if metavar == "FILE" else str
        group.add_argument(f"--{name}", metavar=metavar, type=kind, action="append", default=[], help=text)


def _add_credentials(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--backup-credentials",
        metavar="FILE",
        type=Path,
        help="the bucket's keys, in lines such as AWS_ACCESS_KEY_ID=...",
    )


def add_dry_run(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--dry-run", action="store_true", help="only check, and show the plan")


def add_yes(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("-y", "--yes", action="store_true", help="do not ask for confirmation")


def _parse_text(text: str) -> str:
    """Rejects an empty option value. Otherwise `--option "$UNSET"` in a script would count as omitting the option."""
    if not text.strip():
        raise argparse.ArgumentTypeError("it is empty")
    return text


def _parse_backup_url(text: str) -> str:
    """Parses a backup URL, percent-encoding any bytes that are not UTF-8, since the cluster key and settings hold only
    text.
    """
    return re.sub("[\udc80-\udcff]", lambda byte: f"%{ord(byte[0]) & 0xFF:02X}", _parse_text(text))


def parse_retention(text: str) -> int:
    """Parses a retention such as `7d` or `forever` into milliseconds, or -1 for no limit."""
    text = text.strip()
    if text.lower() in ("forever", "-1"):
        return -1
    refusal = argparse.ArgumentTypeError(f"{text!r} is not a retention: write it as 12h, 7d, 26w or forever")
    try:
        retention_ms = parse_duration(text) * 1000
    except argparse.ArgumentTypeError:
        raise refusal from None
    # 6M may mean six months, and 0d no limit. Taken literally, both would delete nearly all records.
    if text.endswith("M") or not 1 <= retention_ms <= LONG_MAX:
        raise refusal
    return round(retention_ms)


def parse_host(text: str) -> str:
    import ipaddress

    host = text.strip().lower().removesuffix(".")
    try:
        address = ipaddress.ip_address(host.removeprefix("[").removesuffix("]"))
    except ValueError:
        if not re.fullmatch(rf"({_HOST_LABEL}\.)*{_HOST_LABEL}", host) or host.rpartition(".")[2].isdigit():
            raise argparse.ArgumentTypeError(
                f"{text!r} must be an IP address, or a host name of letters, digits, hyphens and dots, without a port"
            ) from None
        return host
    if address.is_unspecified or address.is_multicast or "%" in host:
        raise argparse.ArgumentTypeError(
            f"other machines cannot connect to {text}: give this machine's name or address"
        )
    return str(address)


def _parse_hosts(text: str) -> list[tuple[str, int | None]]:
    hosts: list[tuple[str, int | None]] = []
    for entry in text.split(","):
        found = re.fullmatch(r"([^:]*|\[.*\]):(\d+)", entry.strip())
        hosts.append((parse_host(found[1]), _parse_port(found[2])) if found else (parse_host(entry), None))
    return hosts


def _parse_port(text: str) -> int:
    if not text.isdecimal() or int(text) not in _FIRST_PORTS:
        raise argparse.ArgumentTypeError(f"{text!r} must be a port from {_FIRST_PORTS[0]} to {_FIRST_PORTS[-1]}")
    return int(text)


def _parse_node_id(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) < 1000:
        raise argparse.ArgumentTypeError(f"{text!r} must be a number from 1 to 999, such as 2 for the second machine")
    return int(text)


def parse_client_name(text: str) -> str:
    if not CLIENT_NAME.fullmatch(text):
        raise argparse.ArgumentTypeError(f"{text!r} must have only letters, digits and hyphens, and at most 64 of them")
    if text == "ANONYMOUS" or text.startswith("barnabas-"):
        raise argparse.ArgumentTypeError("ANONYMOUS and names that begin with barnabas- are reserved")
    return text


def _parse_topic_pattern(text: str) -> str:
    if not re.fullmatch(r"[\w.-]{1,249}\*?|\*", text, re.ASCII):
        raise argparse.ArgumentTypeError(f"{text!r} must be the name of one topic, or a prefix such as 'shop.*'")
    return text


def _run(options: argparse.Namespace) -> int:
    match options.command:
        case "init":
            from commands.setup.init import run
        case "join":
            from commands.setup.join import run
        case "client":
            from commands.setup.client import run
        case "service":
            from commands.setup.service import run
        case "change-address":
            from commands.setup.change_address import run
        case "replace-key":
            from commands.setup.replace_key import run
    return run_setup(run, options)


def run_setup(run: Callable[[argparse.Namespace], None], options: argparse.Namespace) -> int:
    """Runs a command, prints its error, and returns its exit code."""
    from client.errors import ClientError

    try:
        run(options)
    except (ClientError, OSError) as error:
        print(f"barnabas: {escape_lines(str(error))}", file=sys.stderr)
        return FAILED
    return OK
