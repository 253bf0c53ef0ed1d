"""The content of the console's page for a share group: record counts, jobs (records in the queue), settings and dead
letters.
"""

from __future__ import annotations

from collections.abc import Mapping
from copy import copy
from typing import Any, Final, NamedTuple

from admin.dead_letters.letters import DeadLetter, DeadLetterQueue
from admin.dead_letters.reading import read_records
from admin.dead_letters.replay import find_originals
from admin.dead_letters.topics import check_topic, topics_of_groups
from admin.diagnosis.node_pages import NodePages
from admin.queue_state import Job, JobState, describe_queue
from client.any_group import find_of_type
from client.configs import GROUP, Resource
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.groups import SHARE
from client.name_matching import unknown_name_error
from client.offsets import leaders
from config.dead_letters import TOPIC_NAME
from gateway.console.problems import text_of
from gateway.console.records.decoding import RecordDecoder
from gateway.console.records.shown import Row, row_of
from gateway.console.request_context import RequestContext
from gateway.console.views.settings import SettingRow, setting_rows
from protocol.ids import TopicPartition
from protocol.records.record import Record

LETTERS_MAX: Final = 200
LETTERS_READ: Final = 1000
"""How many records the console reads from the end of each partition of a dead letter topic."""
_SETTINGS: Final = ("share.", "barnabas.share.", "errors.deadletterqueue.")


class DeadCount(NamedTuple):
    letters: int | None
    """The number of dead letters that a user has not yet replayed; None if they cannot be counted."""
    is_whole: bool = True
    note: str = "not replayed"


class LetterRow(NamedTuple):
    letter: DeadLetter
    is_replayed: bool
    record: Row | None
    """The record whose processing failed.

    If the dead letter contains a copy of that record, the copy is used. Otherwise the original record is read. None if
    neither exists.
    """


def queue(context: RequestContext) -> Mapping[str, Any]:
    client, name = context.client, context.fields["id"]
    group = find_of_type(client, name, SHARE)
    if group is None:
        raise unknown_name_error(name, context.cluster.sample.states, "share group")
    settings, settings_problem = _settings(context, name)
    values = {each.key: each.value for each in settings}
    delay_ms = int(values.get("barnabas.share.delay.ms") or 0)
    state = describe_queue(client, group, NodePages(client, ()), delay_ms)
    jobs, jobs_problem = _read_jobs(context, state.jobs)
    dead = DeadCount(None, note="no dead letter topic" if settings else "not known")
    return {
        "name": name,
        "counts": {each.name.lower(): state.counts[each] for each in JobState},
        "total": state.counts.total(),
        "unknown_partitions": state.unknown_partitions,
        "dead": _count_dead(context, name) if values.get(TOPIC_NAME) else dead,
        "jobs": jobs,
        "jobs_problem": jobs_problem,
        "delay_ms": delay_ms,
        "settings": settings,
        "settings_problem": settings_problem,
    }


def _settings(context: RequestContext, group: str) -> tuple[list[SettingRow], str]:
    try:
        rows = setting_rows(context.client, Resource(GROUP, group))
    except (RefusedError, UnsupportedApiError) as error:
        return [], text_of(error, context.user_context.user)
    return [each for each in rows if each.key.startswith(_SETTINGS)], ""


def _count_dead(context: RequestContext, group: str) -> DeadCount:
    try:
        letters = DeadLetterQueue(context.client, group)
        count = sum(each.record.offset not in letters.done[each.partition] for each in letters.newest(LETTERS_READ))
    except ClientError:
        return DeadCount(None, note="cannot be read")  # The page of dead letters has the cause.
    return DeadCount(count, all(len(each) <= LETTERS_READ for each in letters.offsets.values()))


def _read_jobs(context: RequestContext, jobs: list[Job]) -> tuple[list[tuple[Job, Row | None]], str]:
    """Reads the records that a share group has to process. Each job names a partition and an offset.

    Returns a list of (job, table row with the record), and an error text. If a partition cannot be read, its jobs have
    None as the row, and the error text says why. Otherwise the error text is empty.

    A job is left out if there is no record at its offset, for example because the offset holds a transaction marker.
    """
    rows: dict[tuple[TopicPartition, int], Row] = {}
    unread, problem = set(), ""
    for partition in {each.partition for each in jobs}:
        offsets = sorted({each.offset for each in jobs if each.partition == partition})
        try:
            for record in read_records(context.client, partition, offsets):
                rows[partition, record.offset] = _row(context, partition, record)
        except ClientError as error:
            unread.add(partition)
            problem = text_of(error, context.user_context.user)
    return [(each, rows.get(each[:2])) for each in jobs if each[:2] in rows or each.partition in unread], problem


def _row(context: RequestContext, source: TopicPartition, record: Record) -> Row:
    serde = context.user_context.serde
    return row_of(source.partition, RecordDecoder(serde, source.topic).decoded(copy(record)) if serde else record)


def dead_letters(context: RequestContext) -> Mapping[str, Any]:
    name = context.fields["id"]
    topic = topics_of_groups(context.client, [name]).get(name)
    if topic is None:
        return {"group": name, "topic": None, "problem": None, "letters": []}
    check = check_topic(context.client, topic)
    rows = []
    if leaders(context.client, [check.topic]):
        found = DeadLetterQueue(context.client, name)
        letters = found.newest(LETTERS_READ)[:LETTERS_MAX]
        originals = {
            (source, record.offset): _row(context, source, record)
            for source, record in find_originals(context.client, [each for each in letters if not each.has_copy])
        }
        for each in letters:
            row = _row(context, each.source, each.record) if each.has_copy else None
            row = row or originals.get((each.source, each.source_offset))
            rows.append(LetterRow(each, each.record.offset in found.done[each.partition], row))
    problem = check.problem and f"Dead letters are lost, because {check.problem}"
    return {"group": name, "topic": check.topic, "problem": problem, "letters": rows}
