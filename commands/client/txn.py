"""`barnabas txn`: lists, describes and aborts transactions, and finds hanging ones."""

from __future__ import annotations

import argparse
import time
from collections.abc import Sequence
from typing import Final

from client.client import Client
from client.coordinators import offline_coordinators
from client.errors import ClientError
from client.name_matching import match_names
from client.topics import topic_names
from client.transactions import (
    ENDED,
    OpenTransaction,
    Transaction,
    abort_open,
    abort_transaction,
    describe_transaction,
    find_hanging,
    find_transactions,
    list_transactions,
)
from commands.arguments import add_action, add_actions, client_of, output_format, wanted_states
from commands.client.partitions import partitions_in
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, Row, show, show_details
from common.exits import FAILED, OK
from common.listing import some_of
from common.quantities import duration_text, parse_duration
from common.times import now_ms, time_text
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC

IDLE: Final = "20m"
"""The default idle time after which a transaction can count as hanging.

This default is above the default transaction.max.timeout.ms of 15 minutes.
"""
_STATES: Final = (
    *("Empty", "Ongoing", "PrepareCommit", "PrepareAbort"),
    *("CompleteCommit", "CompleteAbort", "PrepareEpochFence", "Dead"),
)


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)

    listing = add_action(actions, "list", _run_list, "list transactional ids and their states")
    listing.add_argument(
        "--state", metavar="STATE", action="append", default=[], help="only in this state (repeatable)"
    )

    describe = add_action(actions, "describe", _run_describe, "show transactions with their producers and partitions")
    describe.add_argument(
        "names", metavar="TRANSACTIONAL_ID", nargs="+", help="a transactional id, or a pattern such as 'order*'"
    )

    finding = add_action(
        actions,
        "find-hanging",
        _run_find_hanging,
        "find transactions that will never end, and so block consumers",
    )
    finding.add_argument("names", metavar="TOPIC", nargs="*", help="only in these topics (default: all)")
    finding.add_argument(
        "--idle",
        type=parse_duration,
        default=IDLE,
        metavar="TIME",
        help=f"only transactions that have written nothing for this long ({IDLE}): it must exceed the "
        "maximum transaction timeout",
    )

    abort = add_action(actions, "abort", _run_abort, "abort a transaction", asks=True)
    which = abort.add_mutually_exclusive_group(required=True)
    which.add_argument(
        "name", metavar="TRANSACTIONAL_ID", nargs="?", help="the transactional id; its producer is fenced"
    )
    which.add_argument("--hanging", metavar="TOPIC:N", help="the hanging transaction in this partition")


_LIST_COLUMNS = (
    Column("id"),
    Column("state"),
    Column("producer_id", is_number=True, drop_order=2),
    Column("coordinator", is_number=True, drop_order=1),
)


def _run_list(options: argparse.Namespace) -> int:
    wanted = wanted_states(options, _STATES)
    with client_of(options) as client:
        rows = [each._asdict() for each in list_transactions(client) if not wanted or each.state.lower() in wanted]
        if offline := offline_coordinators(client, TRANSACTION_STATE_TOPIC):
            client.warn(f"the transactions of {some_of(offline)} are not available")
    show(rows, _LIST_COLUMNS, output_format(options))
    return FAILED if offline else OK


def _find_ids(client: Client, names: Sequence[str]) -> list[str]:
    listed = find_transactions(client, lambda found: bool(names) and {*names} <= {each.id for each in found})
    return match_names(names, [each.id for each in listed], "transactional id")


_FACTS = (
    *(Column("id"), Column("state"), Column("coordinator"), Column("producer_id"), Column("producer_epoch")),
    Column("timeout_s", "timeout", text=duration_text),
    *(Column("started"), Column("age_s", "age", text=duration_text)),
)
_PARTITIONS = (Column("topic"), Column("partition", is_number=True))


def _run_describe(options: argparse.Namespace) -> int:
    with client_of(options) as client:
        names = _find_ids(client, options.names)
        rows = client.map(lambda name: _transaction_row(describe_transaction(client, name)), names)
        show_details(rows, _FACTS, {"partitions": _PARTITIONS}, output_format(options))
    return OK


def _transaction_row(found: Transaction) -> Row:
    return {
        "id": found.id,
        "state": found.state,
        "coordinator": f"{found.coordinator.id} ({found.coordinator.address})",
        "producer_id": found.producer_id,
        "producer_epoch": found.producer_epoch,
        "timeout_s": found.timeout_ms / 1000,
        "started": time_text(found.started_ms),
        "age_s": None if found.started_ms is None else max(0, round(time.time() - found.started_ms / 1000)),
        "partitions": [each._asdict() for each in found.partitions],
    }


_HANGING_COLUMNS = (
    Column("topic"),
    *(Column(key, is_number=True) for key in ("partition", "start_offset", "producer_id", "producer_epoch")),
    Column("last_record", drop_order=1),
)


def _run_find_hanging(options: argparse.Namespace) -> int:
    with client_of(options) as client:
        topics = match_names(options.names, topic_names(client), "topic")
        found = find_hanging(client, topics, round((time.time() - options.idle) * 1000))
    show(map(_hanging_row, found), _HANGING_COLUMNS, output_format(options))
    return OK


def _hanging_row(found: OpenTransaction) -> Row:
    return {
        **found.partition._asdict(),
        "start_offset": found.start_offset,
        "producer_id": found.producer_id,
        "producer_epoch": found.producer_epoch,
        "last_record": time_text(found.last_ms),
    }


def _run_abort(options: argparse.Namespace) -> int:
    with client_of(options) as client:
        if options.hanging is not None:
            return _abort_hanging(client, options)
        (name,) = _find_ids(client, [options.name])
        found = describe_transaction(client, name)
        if found.state in ENDED:
            raise ClientError(f"{name} has no transaction to abort: it is {found.state}")
        where = ", ".join(map(str, found.partitions)) or "no partition yet"
        confirm(f"Abort the transaction of {name}, which has written to {where}, and stop its producer?", options.yes)
        abort_transaction(client, name)
    show([{"id": name, "result": "aborted"}], (Column("id"), Column("result")), output_format(options))
    return OK


def _abort_hanging(client: Client, options: argparse.Namespace) -> int:
    partitions = partitions_in(client, [options.hanging])
    hanging = find_hanging(client, {partitions[0].topic}, now_ms())
    found = [each for each in hanging if each.partition in partitions]
    if not found:
        raise ClientError(f"There is no hanging transaction in {options.hanging}")
    show(map(_hanging_row, found), _HANGING_COLUMNS, output_format(options))
    confirm(
        "Abort the hanging transaction? Consumers with isolation.level=read_committed will not get its records.",
        options.yes,
    )
    for each in found:
        abort_open(client, each)
    return OK
