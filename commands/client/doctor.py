"""`barnabas doctor`: lists a cluster's problems with their remedies. Exits with 1 if there are any."""

from __future__ import annotations

import argparse
import os
import re
import sys
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

from commands.arguments import add_common, bootstrap_of, output_format, target_of, usage_error
from commands.terminal.rows import OutputMode, note
from common.escaping import escape
from common.exits import FAILED, OK
from common.node_folder import NODE_KEY_STORE
from common.quantities import duration_text, parse_duration, pluralize

if TYPE_CHECKING:
    from admin.diagnosis.access_checker import AccessChecker, NodeHistory
    from admin.diagnosis.collector import SnapshotCollector
    from admin.diagnosis.problems import Problem
    from client.settings import Settings

COLOURS: Final = {"critical": "bold red", "warning": "yellow", "note": "dim"}
INTERVAL_MIN_S: Final = 0.1
INTERVAL_MAX_S: Final = 86_400.0
_RECEIVERS: Final = (
    ("notify", "COMMAND", "a shell command that gets each message on standard input ($BARNABAS_WATCH_NOTIFY)"),
    ("webhook", "URL", "gets each message for Slack, Discord, Teams, ntfy and others ($BARNABAS_WATCH_WEBHOOK)"),
    ("webhook-file", "FILE", "a file with such URLs, which keeps them out of the process list"),
    ("ping", "URL", "is called after each check while the cluster is working ($BARNABAS_WATCH_PING)"),
    ("ping-file", "FILE", "a file with such URLs"),
)


def add(parser: argparse.ArgumentParser) -> None:
    add_common(parser)
    add_nodes(parser)
    parser.add_argument(
        "--ignore",
        metavar="KIND|group:NAME|topic:NAME|user:NAME",
        type=_parse_ignored,
        action="append",
        default=[],
        help="leave out a kind of finding, a group, a user or a weak topic; * matches any text (repeatable)",
    )
    watching = parser.add_argument_group("watching")
    watching.add_argument("--watch", action="store_true", help="keep checking, and report problems that last")
    watching.add_argument(
        "--interval", metavar="TIME", type=parse_duration, default=30.0, help="the time between checks (default: 30s)"
    )
    watching.add_argument(
        "--hold",
        metavar="TIME",
        type=parse_duration,
        default=180.0,
        help="how long a problem must last, or be over, before a message (default: 3m)",
    )
    for name, metavar, text in _RECEIVERS:
        watching.add_argument(f"--{name}", metavar=metavar, action="append", default=[], help=text)
    watching.add_argument("--test-receivers", action="store_true", help="send each receiver a test message, and exit")
    parser.set_defaults(run=run, parser=parser)


def _parse_ignored(text: str) -> str:
    if not re.fullmatch(r"(group|topic|user):.*|[a-z0-9*?-]+", text, re.DOTALL):
        raise argparse.ArgumentTypeError(
            f"{text!r} is neither a kind, such as group-stuck, nor group:NAME, topic:NAME or user:NAME"
        )
    return text


def add_nodes(parser: argparse.ArgumentParser) -> None:
    """Adds the option for the nodes' HTTP addresses."""
    parser.add_argument(
        "--metrics",
        metavar="HOST:PORT,...",
        help="addresses of nodes' metrics; nodes of Barnabas are found by their settings",
    )


def run(options: argparse.Namespace) -> int:
    if options.watch or options.test_receivers:
        from commands.client.doctor_watch import try_receivers, watch

        if not INTERVAL_MIN_S <= options.interval <= INTERVAL_MAX_S:
            usage_error(options, "--interval must be between 100ms and 1d")
        if not all(map(str.strip, options.notify)):
            usage_error(options, "the command of --notify is empty")
        if options.test_receivers:
            return try_receivers(options)
        histories: dict[int, NodeHistory] = {}
        watch(options, lambda: _new_collector(options, histories=histories))
    for name in ("interval", "hold", *(each[0] for each in _RECEIVERS)):
        attribute = name.replace("-", "_")
        if getattr(options, attribute) != options.parser.get_default(attribute):
            usage_error(options, f"--{name} needs --watch")
    return _check_once(options)


def _check_once(options: argparse.Namespace) -> int:
    from admin.diagnosis.down_nodes import find_node_states
    from admin.diagnosis.finding import Severity, is_ignored, some
    from admin.diagnosis.findings import findings
    from admin.diagnosis.findings.backup import age_text, proven_age_text
    from admin.diagnosis.findings.scrubbing import last_pass_age_s
    from admin.diagnosis.problems import group_problems
    from admin.watch.checks import is_urgent
    from protocol.extensions.apply_status import ApplyState

    collector = gather(options)
    found = [each for each in findings(collector.snapshot) if not is_ignored(each, options.ignore)]
    is_wrong = any(each.severity is not Severity.NOTE for each in found)
    if output_format(options) is OutputMode.JSON:
        from json import dumps

        for each in found:
            print(dumps(each.to_dict()))
    else:
        if (nodes := find_node_states(collector.snapshot)).down:
            print(f"{nodes}\n")
        show(group_problems(found, collector.snapshot))
        unchecked = [each.id for each in collector.snapshot.brokers if each.unknown]
        if not is_wrong:
            partitions = sum(len(topic.partitions) for topic in collector.snapshot.topics)
            there = f"{pluralize(len(collector.snapshot.brokers), 'broker')}, {pluralize(partitions, 'partition')}"
            nothing = "Nothing else" if any(map(is_urgent, found)) else "Nothing"
            scope = " in what was checked" if unchecked else ""
            print(f"{nothing} is wrong{scope}: {there}.")
        if unchecked:
            print(f"Broker {some(unchecked)} could not be checked completely: see above.")
        if (age_s := last_pass_age_s(collector.snapshot)) is not None:
            print(f"The last scrub finished {duration_text(age_s)} ago.")
        states = {each.cluster_file.state for each in collector.snapshot.brokers if each.cluster_file}
        if states == {ApplyState.APPLIED}:
            print("The cluster file is applied.")
        if (age := age_text(collector.snapshot)) is not None:
            print(f"The backup is {age} old.")
        if (age := proven_age_text(collector.snapshot)) is not None:
            print(f"It was last proven restorable {age} ago.")
        if count := sum(each.severity is Severity.NOTE and each.is_application_problem for each in found):
            print(f"Applications have {pluralize(count, 'problem')}: see the notes above.")
    if not collector.snapshot.brokers and (origin := target_of(options).explain(is_unreachable=True)):
        note(origin, output_format(options))
    return FAILED if is_wrong else OK


def gather(options: argparse.Namespace) -> SnapshotCollector:
    """Collects a snapshot of the cluster's state, and returns the collector that holds it. Shows a progress bar on a
    terminal.
    """
    from admin.diagnosis.collector import SnapshotCollector
    from commands.terminal.progress import progress

    with progress("checking the cluster", SnapshotCollector.STEPS) as advance:
        collector = _new_collector(options, advance)
        collector.run()
    return collector


def _new_collector(
    options: argparse.Namespace,
    advance: Callable[[float], None] = lambda done: None,
    histories: dict[int, NodeHistory] | None = None,
) -> SnapshotCollector:
    from admin.diagnosis.collector import SnapshotCollector
    from client.addresses import parse_addresses

    pages = parse_addresses(options.metrics) if options.metrics else []
    return SnapshotCollector(
        parse_addresses(bootstrap_of(options)),
        settings_for(options),
        pages,
        advance,
        is_bootstrap_generated=target_of(options).is_bootstrap_generated,
        access=_new_access_checker(options, histories),
    )


def _new_access_checker(options: argparse.Namespace, histories: dict[int, NodeHistory] | None) -> AccessChecker:
    from admin.diagnosis.access_checker import AccessChecker

    target = target_of(options)
    is_on_node = target.config is not None and os.path.exists(
        os.path.join(os.path.dirname(target.config), NODE_KEY_STORE)
    )
    return AccessChecker(target.properties(), histories, is_on_node=is_on_node)


def settings_for(options: argparse.Namespace) -> Settings:
    """Returns the client settings from `--command-config`."""
    from client.settings import Settings, settings_of
    from commands.connecting.connection import client_properties

    config = options.command_config
    return Settings() if config is None else settings_of(client_properties(config, servers=bootstrap_of(options)))


def show(problems: Iterable[Problem]) -> None:
    """Prints problems as text. Each suggested command has its own unwrapped line, so that it can be copied."""
    from rich.console import Console
    from rich.text import Text

    console = Console(highlight=False, soft_wrap=True, no_color=None if sys.stdout.isatty() else True)
    margin = " " * 9
    for each in problems:
        severity = each.severity.value
        console.print(Text(severity.ljust(len(margin)), COLOURS[severity]) + Text(escape(each.text)))
        for detail in each.details:
            console.print(Text(f"{margin}- {escape(detail)}"))
        for text, is_command in each.remedy:
            console.print(Text(f"{margin}{'    ' * is_command}{escape(text)}", "bold" if is_command else ""))
        console.print()
