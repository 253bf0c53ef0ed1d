"""Runs `barnabas migrate topics`, and prints its results."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from admin.migration.check_step import check, count_uncopied, review
from admin.migration.cluster import Cluster
from admin.migration.copy_step import copy_topics
from admin.migration.destination import Destination
from admin.migration.finish_step import finish, read_source_groups, warn_of_retention
from admin.migration.inventory import take_inventory
from admin.migration.migration import Migration
from admin.migration.plan import Action, TopicPlan, select_topics
from client.errors import ClientError
from client.settings import Settings
from commands.arguments import CONTACT_TIMEOUT_S, client_of, output_format, usage_error
from commands.connecting.connection import open_client
from commands.connecting.target import with_default_port
from commands.terminal.progress import is_watched, progress
from commands.terminal.rows import Column, OutputFormat, Row, note, show
from common.escaping import escape_lines
from common.exits import FAILED, OK
from common.listing import some_of
from common.quantities import count_text, pluralize, size_text
from config.migration import SOURCE_KEY
from protocol.extensions.migration_call import MIGRATION_CLIENT_ID

LOG_INTERVAL_S: Final = 30.0
"""How often the progress is printed if standard error is not a terminal."""
NAMES_MAX: Final = 50

_TOPIC: Final = (Column("topic"), Column("partitions", is_number=True))
_RECORDS: Final = Column("records", is_number=True, text=count_text)
_UNCOPIED: Final = Column("uncopied_offsets", "offsets to copy", is_number=True, text=count_text)
_SETTINGS: Final = (Column("settings", is_message=True), Column("left_out", is_message=True))
_PLAN_COLUMNS: Final = (*_TOPIC, Column("action"), _UNCOPIED, *_SETTINGS)
_COPY_COLUMNS: Final = (*_TOPIC, _RECORDS, Column("bytes", "size", is_number=True, text=size_text), Column("state"))
_CHECK_COLUMNS: Final = (*_TOPIC, _RECORDS, _UNCOPIED, Column("state"))


class _Reporter:
    def __init__(self) -> None:
        self._warned: set[str] = set()

    def warn(self, text: str) -> None:
        if text not in self._warned:
            self._warned.add(text)
            print(f"barnabas: warning: {escape_lines(text)}", file=sys.stderr, flush=True)

    @contextmanager
    def progress(self, what: str) -> Iterator[Callable[[int], None]]:
        total, due_s = 1, time.monotonic() + LOG_INTERVAL_S

        def report(remaining: int) -> None:
            nonlocal total, due_s
            total = max(total, remaining)
            update(1 - remaining / total)
            if not is_watched() and time.monotonic() >= due_s:
                due_s = time.monotonic() + LOG_INTERVAL_S
                print(f"{what}: {1 - remaining / total:.0%}, {remaining:,} offsets left", file=sys.stderr, flush=True)

        with progress(what, 1) as update:
            yield report


def run(options: argparse.Namespace) -> int:
    if options.force and not options.finish:
        usage_error(options, "--force needs --finish")
    if not options.source and not options.force:
        usage_error(options, "the source is missing: --from HOST:PORT")
    form = output_format(options)
    options.client_properties = [f"client.id={MIGRATION_CLIENT_ID}"]
    with ExitStack() as stack:
        destination = Destination(stack.enter_context(client_of(options)))
        if not options.source:
            return _finish_without_source(destination, options, form)
        # The source gets only its own credentials, never those of the destination.
        settings = Settings(client_id="barnabas-migrate", contact_timeout_s=CONTACT_TIMEOUT_S)
        client = open_client(with_default_port(options.source), options.from_config, settings)
        source = Cluster(stack.enter_context(client), options.source)
        destination.check_support()
        inventory = take_inventory(source, destination, options.topics, options.exclude)
        reporter = _Reporter()
        migration = Migration(source, destination, inventory, reporter)
        if options.check:
            summary = _check(migration, form)
        else:
            review(migration)
            if options.dry_run:
                summary = _show_plan(migration, inventory.skipped, form)
            else:
                summary = _copy(migration, options, reporter, form)
    sys.stdout.flush()
    for name, problem in sorted(migration.problems.items()):
        print(escape_lines(f"barnabas: topic {name}: {problem}"), file=sys.stderr)
    if summary:
        note(summary, form)
    return FAILED if migration.problems else OK


def _describe(plan: TopicPlan) -> Row:
    return {"topic": plan.name, "partitions": None if plan.source is None else plan.source.partitions}


def _show_plan(migration: Migration, skipped: list[str], form: OutputFormat) -> str:
    uncopied, groups = count_uncopied(migration), read_source_groups(migration)
    warn_of_retention(migration, groups, migration.bounds)
    rows = [
        {
            **_describe(plan),
            "action": (Action.REFUSE if name in migration.problems else plan.action).value,
            "uncopied_offsets": uncopied[name],
            "settings": plan.settings and plan.settings.values,
            "left_out": plan.settings and plan.settings.left_out,
        }
        for name, plan in migration.plans.items()
    ]
    show(rows, _PLAN_COLUMNS, form)
    if skipped:
        note(f"Left out, because they are internal to the source: {some_of(skipped, NAMES_MAX)}.", form)
    note(f"Groups whose offsets --finish copies: {some_of(sorted(groups), NAMES_MAX) or 'none'}.", form)
    return "Nothing was changed."


def _check(migration: Migration, form: OutputFormat) -> str:
    records, uncopied, unverified = check(migration)
    states = dict.fromkeys(migration.problems, "differs") | dict.fromkeys(unverified, "unverified")
    rows = [
        {
            **_describe(plan),
            "records": records[name],
            "uncopied_offsets": uncopied[name],
            "state": states.get(name, "equal"),
        }
        for name, plan in migration.plans.items()
    ]
    show(rows, _CHECK_COLUMNS, form)
    result = f"{some_of(sorted(unverified))} could not be verified" if unverified else "no difference"
    return "" if migration.problems else f"Compared {pluralize(records.total(), 'record')}: {result}."


def _copy(migration: Migration, options: argparse.Namespace, reporter: _Reporter, form: OutputFormat) -> str:
    groups = None
    if options.finish:
        groups = finish(migration, is_forced=options.force)
    else:
        copy_topics(migration)
    rows = []
    for name, plan in migration.plans.items():
        state = "read-only" if plan.is_copied and groups is None else "writable"
        counts = {"records": migration.records[name], "bytes": migration.sizes[name]}
        rows.append({**_describe(plan), **counts, "state": "failed" if name in migration.problems else state})
        if plan.action in (Action.CREATE, Action.ADOPT) and plan.settings and plan.settings.left_out:
            reporter.warn(f"{name} does not get the source's settings {', '.join(plan.settings.left_out)}")
    show(rows, _COPY_COLUMNS, form)
    copied = f"Copied {pluralize(migration.records.total(), 'record')}."
    if groups is not None:
        names = some_of(sorted(groups), NAMES_MAX) or "none"
        return f"{copied} Groups whose offsets were copied: {names}. The topics are writable."
    if options.finish:
        return "Nothing was finished."
    is_read_only = any(row["state"] == "read-only" for row in rows)
    return f"{copied} The copies are read-only until you repeat the command with --finish." if is_read_only else copied


def _finish_without_source(destination: Destination, options: argparse.Namespace, form: OutputFormat) -> int:
    """Makes copies writable as they are, for a source that is gone."""
    topics = destination.list_topics()
    names, _ = select_topics(options.topics, options.exclude, topics, ())
    copies = sorted(name for name, config in destination.read_configs(names).items() if SOURCE_KEY in config.own)
    if not copies:
        raise ClientError(f"No unfinished copy matches {', '.join(options.topics)}")
    destination.make_writable(copies)
    show(({"topic": name, "state": "writable"} for name in copies), (Column("topic"), Column("state")), form)
    note("The topics are writable. Without a source, no further records and no groups were copied.", form)
    return OK
