"""`barnabas cluster scrub`: makes the brokers read all their segments now, repair damage, and compare the replicas."""

from __future__ import annotations

import argparse
import sys
import time
from typing import Final

from client.broker_status import ask_status
from client.client import Client
from client.cluster import brokers
from client.errors import ClientError
from client.name_matching import unknown_name_error
from commands.arguments import client_of, output_format, usage_error
from commands.terminal.progress import is_watched, progress
from commands.terminal.rows import Column, Row, note, show
from common.exits import FAILED, OK
from common.quantities import size_text
from protocol.extensions.scrub_status import SCRUB_START_KEY, SCRUB_STATUS_KEY, ScrubStatus

POLL_S: Final = 0.25
LINE_INTERVAL_S: Final = 10.0
RATE_MIN: Final = 1024
_COLUMNS: Final = (
    Column("broker", is_number=True),
    Column("read_bytes", "read", is_number=True, text=size_text, drop_order=2),
    Column("repairs", is_number=True),
    Column("holes", is_number=True),
    Column("compared_bytes", "compared", is_number=True, text=size_text, drop_order=1),
    Column("not_compared_bytes", "not compared", is_number=True, text=size_text),
    Column("differences", is_number=True),
    Column("result"),
    Column("problem", is_message=True),
)


class _Pass:
    """Starts and tracks one broker's scrub, which reads all of the broker's segments to find corruption."""

    def __init__(self, client: Client, broker: int) -> None:
        self._client = client
        self._broker = broker
        self.problem: str | None = None
        self._first = self.status = ScrubStatus()

    def start(self, bytes_per_second: int) -> None:
        self.ask(f"{SCRUB_START_KEY}{bytes_per_second}")
        self._first = self.status

    def ask(self, key: str) -> None:
        try:
            [self.status] = ask_status(self._client, self._broker, key, ScrubStatus)
        except ClientError as error:
            self.problem = str(error)
        except ValueError:
            self.problem = "it is Apache Kafka, which has no scrubber"

    def row(self) -> Row:
        status, problem = self.status, self.problem
        if problem is None and status.finished_ms == self._first.finished_ms:
            problem = "its pass was interrupted"
        elif problem is None and status.unchecked:
            problem = f"{status.unchecked} of its logs could not be checked"
        holes = status.log_holes
        result = "damaged" if holes else "differs" if status.differences else "ok" if problem is None else "unknown"
        return {
            "broker": self._broker,
            "read_bytes": status.read_bytes,
            "repairs": max(status.repairs - self._first.repairs, 0),
            "holes": holes,
            "compared_bytes": status.compared_bytes,
            "not_compared_bytes": status.uncompared_bytes,
            "not_compared_reasons": list(status.uncompared_reasons),
            "differences": status.differences,
            "result": result,
            "problem": problem,
        }


def run(options: argparse.Namespace) -> int:
    if options.throttle is not None and options.throttle < RATE_MIN:
        usage_error(options, f"--throttle must be at least {RATE_MIN} bytes per second")
    with client_of(options) as client:
        is_fenced = {each.broker_id: each.is_fenced for each in brokers(client)}
        if unknown := set(options.brokers) - is_fenced.keys():
            raise unknown_name_error(str(min(unknown)), map(str, sorted(is_fenced)), "broker")
        passes = {each: _Pass(client, each) for each in sorted(options.brokers or is_fenced)}
        for broker, each in passes.items():
            if is_fenced[broker]:
                each.problem = "it is not running"
            else:
                each.ask(SCRUB_STATUS_KEY)  # With open connections, the passes start together and share their digests.
        for each in passes.values():
            if each.problem is None:
                each.start(options.throttle or 0)
        _wait(list(passes.values()))
    rows = [each.row() for each in passes.values()]
    show(rows, _COLUMNS, output_format(options))
    if any(row["holes"] for row in rows):
        note("`barnabas doctor` lists the lost ranges, and what you can do.", output_format(options))
    for broker, each in passes.items():
        if reasons := each.status.uncompared_reasons:
            note(f"Not compared on broker {broker}: {'; '.join(reasons)}.", output_format(options))
    if any(row["differences"] for row in rows):
        note(
            "Replicas have different records. `barnabas doctor` lists them, and what you can do.",
            output_format(options),
        )
    return OK if all(row["result"] == "ok" for row in rows) else FAILED


def _wait(passes: list[_Pass]) -> None:
    line_due_s = time.monotonic() + LINE_INTERVAL_S
    with progress("reading the segments", 1.0) as advance:
        while running := [each for each in passes if each.status.is_running and each.problem is None]:
            time.sleep(POLL_S)
            for each in running:
                each.ask(SCRUB_STATUS_KEY)
            read = sum(each.status.read_bytes for each in passes)
            total = sum(each.status.total_bytes for each in passes)
            advance(read / max(total, 1))
            if not is_watched() and time.monotonic() >= line_due_s:
                line_due_s += LINE_INTERVAL_S
                print(f"Read {size_text(read)} of {size_text(total)}.", file=sys.stderr)
