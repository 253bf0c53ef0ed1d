"""`barnabas topic`: topics and their partitions."""

from __future__ import annotations

import argparse
from collections.abc import Collection, Iterator, Sequence
from typing import TYPE_CHECKING

from admin.settings import config_error_hints
from client.client import Client
from client.errors import RefusedError
from client.name_matching import is_pattern, match_names
from client.topics import (
    CLUSTER_DEFAULT,
    NewTopic,
    Partition,
    Topic,
    all_topics,
    create_and_describe,
    describe_topics,
    topic_names,
)
from commands.arguments import add_action, add_actions, add_names, client_of, output_format, usage_error
from commands.client.attempts import Attempts
from commands.client.deletions import add_dry_run, add_force
from commands.client.replay_options import add_topic_replay
from commands.client.settings import ENTRY_COLUMNS, add_settings, entry_rows
from commands.terminal.rows import Column, Row, show, show_details, warn
from common.exits import OK
from common.listing import some_of
from common.quantities import count_text, size_text
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID, TopicPartition, uuid_to_string

if TYPE_CHECKING:
    from client.configs import Entry
from protocol.internal_topics import COORDINATOR_TOPICS

_NAMES = "a name, or a pattern such as 'order*'"


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)

    listing = add_action(actions, "list", _run_list, "list topics")
    add_names(listing, "topic", f"{_NAMES} (default: all)", count="*")
    listing.add_argument("--internal", action="store_true", help="include internal topics")

    describe = add_action(actions, "describe", _run_describe, "show topics with their groups, partitions and settings")
    add_names(describe, "topic", f"{_NAMES} (default: all)", count="*")

    create = add_action(actions, "create", _run_create, "create topics")
    add_names(create, "topic", "the name of a new topic", count="+")
    create.add_argument(
        "-p", "--partitions", type=int, metavar="N", help="the number of partitions (default: the cluster's)"
    )
    create.add_argument(
        "-r", "--replicas", type=int, metavar="N", help="the replication factor (default: the cluster's)"
    )
    add_settings(create)
    create.add_argument("--if-not-exists", action="store_true", help="succeed if the topic exists")
    add_force(create)

    alter = add_action(actions, "alter", _run_alter, "change the settings of topics, or add partitions", asks=True)
    add_names(alter, "topic", _NAMES, count="+")
    add_settings(alter)
    alter.add_argument("--unset", metavar="KEY", action="append", default=[], help="reset to the default")
    alter.add_argument("-p", "--partitions", type=int, metavar="N", help="the new number of partitions")
    add_force(alter)

    delete = add_action(actions, "delete", _run_delete, "delete topics with all their records", asks=True)
    add_names(delete, "topic", _NAMES, count="+")
    delete.add_argument("--if-exists", action="store_true", help="succeed if the topic is missing")

    trim = add_action(
        actions,
        "trim",
        _run_trim,
        "delete the oldest records of topics",
        aliases=["delete-records"],
        asks=True,
    )
    add_names(trim, "topic", _NAMES, count="+")
    limit = trim.add_mutually_exclusive_group(required=True)
    limit.add_argument(
        "--before",
        metavar="OFFSET|TIME",
        help="delete records before an offset, before a time (2026-01-31T09:30, or 7d for a week ago), or 'end' "
        "for all",
    )
    limit.add_argument("--read", action="store_true", help="delete the records that every group and queue has read")
    trim.add_argument(
        "-p", "--partition", type=int, action="append", metavar="N", help="only of this partition (repeatable)"
    )
    for each in (alter, delete, trim):
        add_dry_run(each)

    add_topic_replay(actions)

    protect = add_action(actions, "protect", _run_protect, "stop all clients from deleting topics or their records")
    add_names(protect, "topic", _NAMES, count="+")

    unprotect = add_action(actions, "unprotect", _run_unprotect, "end the protection of topics")
    add_names(unprotect, "topic", _NAMES, count="+")

    accept = add_action(actions, "accept", _run_accept, "stop reporting that topics are less durable than the default")
    add_names(accept, "topic", f"{_NAMES}, which also covers future topics", count="+")
    accept.add_argument("--undo", action="store_true", help="report them again")

    verify = add_action(
        actions, "verify", _run_verify, "check that the remote segments of tiered topics exist; exit with 1 if not"
    )
    add_names(verify, "topic", f"{_NAMES} (default: all)", count="*")


_LIST_COLUMNS = (Column("topic"), Column("partitions", is_number=True), Column("replicas", is_number=True))


def _run_list(options: argparse.Namespace) -> int:
    from admin.protection import list_protected

    with client_of(options) as client:
        topics = {topic.name: topic for topic in all_topics(client)}
        protected = list_protected(client)
    names = [name for name in topics if options.internal or name not in COORDINATOR_TOPICS]
    if options.names:
        names = match_names(options.names, topics, "topic", with_internal=options.internal)
    rows = (
        {
            "topic": name,
            "partitions": len(topics[name].partitions),
            "replicas": max((len(partition.replicas) for partition in topics[name].partitions), default=0),
            **({"protected": name in protected} if protected else {}),
        }
        for name in names
    )
    show(rows, (*_LIST_COLUMNS, Column("protected")) if protected else _LIST_COLUMNS, output_format(options))
    return OK


_FACTS = (
    Column("topic"),
    Column("id"),
    Column("records", text=count_text),
    Column("bytes", "size", text=size_text),
)
_PARTITIONS = (
    Column("partition", is_number=True),
    Column("leader", is_number=True),
    Column("replicas"),
    Column("isr", "in sync"),
    Column("start_offset", is_number=True),
    Column("end_offset", is_number=True),
    Column("bytes", "size", is_number=True, text=size_text),
)
_TIERED_FACTS = (
    *_FACTS[:-1],
    Column("bytes", "local size", text=size_text),
    Column("remote_bytes", "remote size", text=size_text),
)
_TIERED_PARTITIONS = (
    *_PARTITIONS[:-2],
    Column("local_start_offset", "local start", is_number=True, drop_order=1),
    _PARTITIONS[-2],
    Column("bytes", "local size", is_number=True, text=size_text, drop_order=2),
    Column("remote_bytes", "remote size", is_number=True, text=size_text),
)


def _run_describe(options: argparse.Namespace) -> int:
    from commands.client.topic_usage import USAGE_COLUMNS

    with client_of(options) as client:
        rows = list(_topic_rows(client, describe_topics(client, _find_topics(client, options.names))))
    is_tiered = any("remote_bytes" in row for row in rows)
    facts, partitions = (_TIERED_FACTS, _TIERED_PARTITIONS) if is_tiered else (_FACTS, _PARTITIONS)
    fields = (*facts, *USAGE_COLUMNS)
    show_details(rows, fields, {"settings": ENTRY_COLUMNS, "partitions": partitions}, output_format(options))
    return OK


def _readable_settings(client: Client, topics: Collection[str]) -> dict[str, list[Entry]]:
    """Returns the config entries of each topic. Topics whose settings the user may not read are omitted, with a
    warning.
    """
    from client.configs import TOPIC, Resource, describe_configs

    def describe(names: Collection[str]) -> dict[str, list[Entry]] | None:
        try:
            found = describe_configs(client, [Resource(TOPIC, name) for name in names])
        except RefusedError as error:
            if error.missing_permission is None:
                raise
            return None
        return {resource.name: entries for resource, entries in found.items()}

    if (readable := describe(topics)) is None:
        singly = client.map_by_key(lambda name: describe([name]), topics)
        readable = {name: found[name] for name, found in singly.items() if found}
        denied = [name for name in topics if name not in readable]
        client.warn(f"the settings of {some_of(denied)} are not shown: this user lacks describe-configs")
    return readable


def _topic_rows(client: Client, topics: Collection[Topic]) -> Iterator[Row]:
    from client.configs import DEFAULT
    from client.log_dirs import leader_sizes
    from client.partial_reader import PartialReader
    from client.tiered_storage import tiered_partitions
    from commands.client.topic_usage import read_usage_fields
    from protocol.constants import EARLIEST, LATEST

    leaders = {TopicPartition(topic.name, each.number): each.leader for topic in topics for each in topic.partitions}
    reader = PartialReader(client)
    first, end = (reader.offsets(dict.fromkeys(leaders, place)) for place in (EARLIEST, LATEST))
    leaders = {key: leader for key, leader in leaders.items() if leader not in reader.failed_brokers}
    sizes = leader_sizes(client, leaders)
    configs = _readable_settings(client, [topic.name for topic in topics])
    usage = read_usage_fields(client, [topic.name for topic in topics], reader.failed_brokers)
    tiered_topics = {
        name
        for name, entries in configs.items()
        if any(each.name == "remote.storage.enable" and each.value == "true" for each in entries)
    }
    tiered = tiered_partitions(client, (leader for key, leader in leaders.items() if key.topic in tiered_topics))

    def remote_fields(key: TopicPartition) -> Row:
        found = tiered.get(key)
        return {"local_start_offset": found and found.local_start_offset, "remote_bytes": found and found.remote_bytes}

    def remote_total(keys: Collection[TopicPartition]) -> Row:
        known = [size for key in keys if key in tiered and (size := tiered[key].remote_bytes) is not None]
        return {"remote_bytes": sum(known) if len(known) == len(keys) else None}

    def partition_row(topic: str, each: Partition) -> Row:
        key = TopicPartition(topic, each.number)
        return {
            "partition": each.number,
            "leader": each.leader,
            "replicas": each.replicas,
            "isr": each.isr,
            "start_offset": first[key].offset if key in first else None,
            "end_offset": end[key].offset if key in end else None,
            "bytes": sizes.get(key),
            **(remote_fields(key) if topic in tiered_topics else {}),
        }

    for topic in topics:
        keys = [TopicPartition(topic.name, each.number) for each in topic.partitions]
        own = [entry for entry in configs.get(topic.name, ()) if entry.config_source != DEFAULT]
        is_known = all(key in first and key in end for key in keys)
        has_sizes = all(key in sizes for key in keys)
        yield {
            "topic": topic.name,
            "id": None if topic.id == ZERO_UUID else uuid_to_string(topic.id),
            "records": sum(end[key].offset - first[key].offset for key in keys) if is_known else None,
            "bytes": sum(sizes[key] for key in keys) if has_sizes else None,
            **(remote_total(keys) if topic.name in tiered_topics else {}),
            **usage[topic.name],
            "settings": entry_rows(own) if topic.name in configs else None,
            "partitions": [partition_row(topic.name, each) for each in topic.partitions],
        }


def _run_create(options: argparse.Namespace) -> int:
    from admin.policy_settings import describe_unused
    from admin.setting_guards import choose_new_settings
    from config.retention import POLICY

    partitions = CLUSTER_DEFAULT if options.partitions is None else options.partitions
    replicas = CLUSTER_DEFAULT if options.replicas is None else options.replicas
    for name, count in (("--partitions", options.partitions), ("--replicas", options.replicas)):
        if count is not None and count < 1:
            usage_error(options, f"{name} {count}: it must be at least 1")
    settings = dict(options.settings)
    attempts = Attempts()
    with client_of(options) as client:

        def create(name: str) -> list[Row]:
            is_new = True
            configs = choose_new_settings(name, settings, is_forced=options.force)
            try:
                with config_error_hints("topic", settings):
                    created = create_and_describe(client, NewTopic(name, partitions, replicas, configs=configs))
                if 0 < replicas < created.replicas:
                    warn(f"{name} has {created.replicas} replicas, which is the cluster's minimum for this user")
                unused = describe_unused(settings, (configs | created.settings).get(POLICY))
                warn(*(f"{name}: {each}" for each in unused.values()))
            except RefusedError as error:
                if error.code != ErrorCode.TOPIC_ALREADY_EXISTS or not options.if_not_exists:
                    raise
                is_new = False
                if settings or options.partitions or options.replicas:
                    warn(f"{name} exists, and keeps its partitions, replicas and settings")
            return [{"topic": name, "result": "created" if is_new else "exists already"}]

        rows = attempts.run_each(client, create, dict.fromkeys(options.names))
    show(rows, (Column("topic"), Column("result")), output_format(options))
    return attempts.code


def _run_alter(options: argparse.Namespace) -> int:
    from commands.client.topic_alter import alter

    settings = dict(options.settings)
    if not (settings or options.unset or options.partitions is not None):
        usage_error(options, "name a change: -c KEY=VALUE, --unset KEY, or --partitions N")
    if both := settings.keys() & options.unset:
        usage_error(options, f"{some_of(sorted(both))} cannot be both set and unset")
    with client_of(options) as client:
        return alter(client, _find_topics(client, options.names), {**settings, **dict.fromkeys(options.unset)}, options)


def _run_delete(options: argparse.Namespace) -> int:
    from commands.client.topic_delete import delete

    with client_of(options) as client:
        return delete(client, _find_topics(client, options.names, if_exists=options.if_exists), options)


def _run_trim(options: argparse.Namespace) -> int:
    from commands.client.topic_delete import parse_before, trim, trim_read

    if options.read:
        with client_of(options) as client:
            return trim_read(client, _find_topics(client, options.names), options)
    before = parse_before(options)
    with client_of(options) as client:
        return trim(client, _find_topics(client, options.names), before, options)


def _run_protect(options: argparse.Namespace) -> int:
    from commands.client.topic_protect import protect

    with client_of(options) as client:
        return protect(client, _find_topics(client, options.names), options)


def _run_unprotect(options: argparse.Namespace) -> int:
    from commands.client.topic_protect import unprotect

    with client_of(options) as client:
        return unprotect(client, _find_topics(client, options.names), options)


def _run_accept(options: argparse.Namespace) -> int:
    from commands.client.topic_accept import accept_topics

    return accept_topics(options)


def _run_verify(options: argparse.Namespace) -> int:
    from commands.client.topic_verify import verify_topics

    with client_of(options) as client:
        return verify_topics(client, _find_topics(client, options.names), options)


def _find_topics(client: Client, wanted: Sequence[str], *, if_exists: bool = False) -> list[str]:
    """Returns the topics that match the names and patterns in `wanted`. If `wanted` is empty, returns all topics except
    the internal ones.

    Raises UnknownNameError for a missing topic, unless `if_exists` is set.
    """
    known = topic_names(client)
    if if_exists:
        wanted = [name for name in wanted if name in known or is_pattern(name)]
        if not wanted:
            return []
    return match_names(wanted, known, "topic") if wanted else [name for name in known if name not in COORDINATOR_TOPICS]
