"""`barnabas top`: shows a live view of a cluster until the user presses q or Ctrl-C.

If the output is not a terminal, the command prints one JSON object per sample. Between two samples, it pauses at least
as long as the last sample took to collect. This limits the load on a large cluster.
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from commands.arguments import CONTACT_TIMEOUT_S, add_common, client_of, output_format
from commands.terminal.rows import Column, OutputMode
from common.escaping import escape
from common.exits import OK
from common.interrupts import cleanup_on_interrupt
from common.times import now_ms

if TYPE_CHECKING:
    from rich.console import Group as Lines
    from rich.text import Text

    from admin.diagnosis.rates import Rates
    from admin.diagnosis.snapshot import Snapshot

INTERVAL_S: Final = 2.0
SHORTEST_S: Final = 0.2
LINES_ELSEWHERE: Final = 60
"""The height of the `barnabas top` view, in lines, when the output is not a terminal."""
ROWS_MAX: Final = 100
"""The maximum number of topics in one line of JSON output. The same limit applies to groups.

The output keeps the topics with the most records per second, and the groups with the largest lag.
"""
_RATE: Final = Column("records/s", is_number=True)
_TOPICS: Final = (Column("topic"), Column("partitions", is_number=True, drop_order=1), _RATE)
_BROKERS: Final = (Column("broker"), Column("leads", is_number=True), _RATE)
_GROUPS: Final = (
    Column("group"),
    Column("state", is_number=True, drop_order=1),
    Column("lag", is_number=True),
    Column("lag grows/s", is_number=True, drop_order=2),
)


class TopView(NamedTuple):
    """The data that one refresh of the `barnabas top` screen shows."""

    snapshot: Snapshot
    rates: Rates
    wrong: list[str]


def add(parser: argparse.ArgumentParser) -> None:
    add_common(parser)
    parser.add_argument(
        "-i", "--interval", type=_seconds, default=INTERVAL_S, metavar="SECONDS", help="the interval (default: 2)"
    )
    parser.add_argument("-n", "--count", type=int, metavar="N", help="exit after this many updates")
    parser.add_argument("--internal", action="store_true", help="include internal topics")
    parser.set_defaults(run=run)


def _seconds(text: str) -> float:
    seconds = float(text)
    if not SHORTEST_S <= seconds <= 3600:
        raise argparse.ArgumentTypeError(f"it must be from {SHORTEST_S:g} to 3600 seconds")
    return seconds


def run(options: argparse.Namespace) -> int:
    from commands.terminal.keys import pressed_keys

    show: Callable[[Iterator[TopView]], None] = _print if output_format(options) is OutputMode.JSON else _draw
    with pressed_keys() as key:
        show(_sample_views(options, key))
    return OK


def _sample_views(options: argparse.Namespace, key: Callable[[float], str]) -> Iterator[TopView]:
    from admin.diagnosis.findings import partitions
    from admin.diagnosis.rates import rates
    from admin.diagnosis.sampler import ClusterSampler
    from client.partial_reader import BROKER_TIMEOUT_S
    from client.settings import Settings
    from protocol.internal_topics import COORDINATOR_TOPICS

    with client_of(
        options, Settings(request_timeout_s=BROKER_TIMEOUT_S, contact_timeout_s=CONTACT_TIMEOUT_S)
    ) as client:
        sampler = ClusterSampler(client, time.monotonic)
        hidden = frozenset() if options.internal else COORDINATOR_TOPICS
        before, shown = None, 0
        while shown != options.count:
            begun_s = time.monotonic()
            sample = sampler.sample()
            pause_s = min(1.0, options.interval)  # Show the first rates early.
            if before is not None:
                wrong = [f"broker {broker} is not responding: {why}" for broker, why in sample.silent.items()]
                for part, failures in (("offsets", sample.without_ends), ("groups", sample.without_groups)):
                    wrong += [
                        f"the {part} of broker {broker} cannot be read: {why}" for broker, why in failures.items()
                    ]
                wrong += [each.text for each in partitions.find(sampler.snapshot)]
                yield TopView(sampler.snapshot, rates(before, sample, sampler.snapshot.topics, hidden), wrong)
                shown, pause_s = shown + 1, options.interval
            before = sample
            took_s = time.monotonic() - begun_s
            if shown != options.count and key(max(pause_s - took_s, took_s)).lower() == "q":
                return


def _print(views: Iterator[TopView]) -> None:
    for view in views:
        print(json.dumps(as_json(view, now_ms())), flush=True)


def as_json(view: TopView, now_ms: int) -> dict[str, Any]:
    found = view.rates
    return {
        "at_ms": now_ms,
        "cluster": view.snapshot.cluster_id,
        "records_per_s": found.records_per_s,
        "brokers": [each._asdict() for each in found.brokers],
        "topics": [each._asdict() for each in found.topics[:ROWS_MAX]],
        "groups": [each._asdict() for each in found.groups[:ROWS_MAX]],
        "wrong": view.wrong,
    }


def _draw(views: Iterator[TopView]) -> None:
    from rich.console import Console
    from rich.live import Live

    console = Console(highlight=False)
    if not console.is_terminal:
        for view in views:
            console.print(render(view, sys.maxsize, LINES_ELSEWHERE), soft_wrap=True)
        return
    first = next(views, None)  # Before switching screens, so that an error stays visible.
    if first is not None:
        live = Live(render(first, *console.size), console=console, screen=True, auto_refresh=False)
        with live, cleanup_on_interrupt(live.stop):
            live.refresh()
            for view in views:
                live.update(render(view, *console.size), refresh=True)


def render(view: TopView, width: int, height: int) -> Lines:
    """Renders the view for a terminal of the given size."""
    from rich.console import Group as Lines
    from rich.text import Text

    from client.advice import command
    from common.quantities import pluralize

    found, snapshot = view.rates, view.snapshot
    wrong = [Text(escape(text), "bold red", overflow="ellipsis", no_wrap=True) for text in view.wrong[: height // 4]]
    if len(view.wrong) > len(wrong):
        wrong.append(Text(f"and {len(view.wrong) - len(wrong)} more: {command('doctor')}", "bold red"))
    there = f"{pluralize(len(snapshot.brokers), 'broker')}, {pluralize(len(found.topics), 'topic')}"
    head = Text(f"{there}, {found.records_per_s:,.0f} records/s", "bold")
    rows = max(3, (height - len(wrong) - 10) // 3)
    return Lines(
        head,
        *(wrong or [Text("All partitions are healthy.", "green")]),
        _table(_TOPICS, [(t, f"{p}", f"{r:,.1f}") for t, p, r in found.topics[:rows]], width),
        _table(_BROKERS, [(f"{b}", f"{n}", f"{r:,.1f}") for b, n, r in found.brokers[:rows]], width),
        _table(
            _GROUPS,
            [
                (group, state, _format_lag(lag, is_whole), _format_change(change, is_whole))
                for group, state, lag, change, is_whole in found.groups[:rows]
            ],
            width,
        ),
    )


def _format_lag(lag: int, is_whole: bool) -> str:
    if is_whole:
        return f"{lag:,}"
    return f"{lag:,} or more" if lag else "unknown"


def _format_change(change_per_s: float, is_whole: bool) -> str:
    """A lag that falls in some partitions may rise faster in those where it is unknown."""
    return f"{change_per_s:+,.1f}" if is_whole or change_per_s > 0 else "unknown"


def _table(columns: Sequence[Column], rows: Sequence[Sequence[str]], width: int) -> Text:
    from rich.text import Text

    from commands.terminal.tables import Printer

    # With some padding, the columns stay in place while their numbers change.
    cells = [[escape(name).ljust(30), *(each.rjust(10) for each in others)] for name, *others in rows]
    return Text.from_ansi("\n".join(Printer(width).format(columns, cells)))
