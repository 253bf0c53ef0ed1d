"""Runs `barnabas migrate topics`, and prints its results."""

from __future__ import annotations

import argparse
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final, NamedTuple

from admin.migration.check_step import check, review
from admin.migration.cluster import SourceError, build_source_error, reword_for_source
from admin.migration.copy_step import copy_topics, release_unadopted
from admin.migration.destination import Destination
from admin.migration.dry_run_step import preview
from admin.migration.fetcher import Fetcher
from admin.migration.finish_step import finish, finish_without_source
from admin.migration.groups import quote_empty, remember_groups
from admin.migration.inventory import Choices
from admin.migration.migration import Migration, MigrationRun
from admin.migration.plan import Action, TopicPlan
from client.client import Client
from client.errors import ClientError
from client.settings import Settings
from commands.arguments import CONTACT_TIMEOUT_S, client_of, output_format, usage_error
from commands.connecting.connection import open_client
from commands.connecting.target import with_default_port
from commands.terminal.progress import is_watched, progress
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, OutputFormat, Row, note, show
from common.escaping import escape_lines
from common.exits import FAILED, OK
from common.listing import some_of
from common.quantities import count_text, pluralize, size_text
from protocol.extensions.migration_call import MIGRATION_CLIENT_ID

LOG_INTERVAL_S: Final = 30.0
"""How often the progress is printed if standard error is not a terminal."""
NAMES_MAX: Final = 50

_TOPIC: Final = (Column("topic"), Column("partitions", is_number=True, drop_order=1))
_RECORDS: Final = Column("records", is_number=True, text=count_text)
_UNCOPIED: Final = Column("uncopied_offsets", "offsets to copy", is_number=True, text=count_text)
_SIZE: Final = Column("bytes", "size", is_number=True, text=size_text)
_SETTINGS: Final = (Column("settings", is_message=True), Column("left_out", is_message=True))
_PLAN_COLUMNS: Final = (*_TOPIC, Column("action"), _SIZE, _UNCOPIED, *_SETTINGS)
_COPY_COLUMNS: Final = (*_TOPIC, _RECORDS, _SIZE, _UNCOPIED, Column("state"))
_CHECK_COLUMNS: Final = (*_TOPIC, _RECORDS, _UNCOPIED, Column("state"))


class _Outcome(NamedTuple):
    summary: str
    failures: Sequence[str] = ()


class _Reporter:
    def __init__(self, is_agreed: bool) -> None:
        self._is_agreed = is_agreed
        self._warned: set[str] = set()

    def warn(self, text: str) -> None:
        if text not in self._warned:
            self._warned.add(text)
            print(f"barnabas: warning: {escape_lines(text)}", file=sys.stderr, flush=True)

    def confirm(self, question: str) -> None:
        confirm(question, self._is_agreed)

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
    choices = Choices(options.topics, options.exclude, options.group, options.exclude_group, options.again)
    options.client_properties = [f"client.id={MIGRATION_CLIENT_ID}"]
    with client_of(options) as client:
        destination = Destination(client)
        if not options.source:
            return _finish_without_source(destination, choices, form)
        try:
            with _open_source(options) as source:
                fetcher = Fetcher(source, options.source)
                migration_run = MigrationRun(fetcher, destination, choices, _Reporter(options.yes))
                step = _check if options.check else _show_plan if options.dry_run else _copy
                (summary, failures), problems = migration_run.execute(partial(step, options=options, form=form))
        except SourceError as error:  # The usual report would name the destination's file of settings.
            _print_failures([str(error)])
            return FAILED
    topic_failures = [f"topic {name}: {problem}" for name, problem in sorted(problems.items())]
    _print_failures([*topic_failures, *failures])
    if summary:
        note(summary, form)
    return FAILED if problems or failures else OK


def _open_source(options: argparse.Namespace) -> Client:
    """The source gets only its own credentials, never those of the destination, nor the name behind `sudo`."""
    settings = Settings(client_id="barnabas-migrate", contact_timeout_s=CONTACT_TIMEOUT_S)
    try:
        client = open_client(with_default_port(options.source), options.from_config, settings, names_sudo_user=False)
    except ClientError as error:
        raise build_source_error(options.source, error) from error
    warn = client.warn
    client.warn = lambda text: warn(reword_for_source(text))
    return client


def _print_failures(texts: Sequence[str]) -> None:
    sys.stdout.flush()
    for text in texts:
        print(escape_lines(f"barnabas: {text}"), file=sys.stderr)


def _describe(plan: TopicPlan) -> Row:
    return {"topic": plan.name, "partitions": None if plan.source is None else plan.source.partitions}


def _name_groups(names: Iterable[str]) -> str:
    return some_of(map(quote_empty, sorted(names)), NAMES_MAX) or "none"


def _show_plan(migration: Migration, options: argparse.Namespace, form: OutputFormat) -> _Outcome:
    review(migration)
    uncopied, sizes, groups, failures = preview(migration)
    rows = [
        {
            **_describe(plan),
            "action": (Action.REFUSE if name in migration.problems else plan.action).value,
            "bytes": sizes.get(name),
            "uncopied_offsets": uncopied[name],
            "settings": plan.settings and plan.settings.values,
            "left_out": plan.settings and plan.settings.left_out,
        }
        for name, plan in migration.plans.items()
    ]
    show(rows, _PLAN_COLUMNS, form)
    if migration.skipped:
        note(f"Left out, because they are internal to the source: {some_of(migration.skipped, NAMES_MAX)}.", form)
    note(f"Groups whose offsets --finish copies: {_name_groups(groups)}.", form)
    return _Outcome("Nothing was changed.", failures)


def _check(migration: Migration, options: argparse.Namespace, form: OutputFormat) -> _Outcome:
    records, uncopied, unknown = check(migration)
    states = dict.fromkeys(+uncopied, "behind") | dict.fromkeys(migration.problems, "differs")
    states |= dict.fromkeys(unknown, "unknown")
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
    summary = f"Compared {pluralize(records.total(), 'record')}: no difference.{_describe_rest(uncopied)}"
    return _Outcome("" if migration.problems else summary)


def _describe_rest(uncopied: Counter[str]) -> str:
    return f" Not copied yet: {pluralize(uncopied.total(), 'offset')}." if uncopied.total() else ""


def _copy(migration: Migration, options: argparse.Namespace, form: OutputFormat) -> _Outcome:
    release_unadopted(migration)
    review(migration)
    groups = None
    if options.finish:
        groups = finish(migration, is_forced=options.force)
    else:
        if migration.moving:
            remember_groups(migration)
        copy_topics(migration)
    rows = []
    for name, plan in migration.plans.items():
        state = "read-only" if plan.is_copied and groups is None else "writable"
        state = "failed" if name in migration.problems else "left alone" if plan.action is Action.UNRECORDED else state
        counts = {"records": migration.records[name], "bytes": migration.sizes[name]}
        rows.append({**_describe(plan), **counts, "uncopied_offsets": migration.uncopied[name], "state": state})
    show(rows, _COPY_COLUMNS, form)
    copied = f"Copied {pluralize(migration.records.total(), 'record')}.{_describe_rest(migration.uncopied)}"
    if groups is not None:
        return _Outcome(f"{copied} Groups whose offsets were copied: {_name_groups(groups)}. The topics are writable.")
    if options.finish:
        return _Outcome("Nothing was finished.")
    if any(row["state"] == "read-only" for row in rows):
        return _Outcome(f"{copied} The copies are read-only until you repeat the command with --finish.")
    return _Outcome(copied)


def _finish_without_source(destination: Destination, choices: Choices, form: OutputFormat) -> int:
    names = finish_without_source(destination, choices)
    show(({"topic": name, "state": "writable"} for name in names), (Column("topic"), Column("state")), form)
    note("The topics are writable. Without a source, no further records and no groups were copied.", form)
    return OK
