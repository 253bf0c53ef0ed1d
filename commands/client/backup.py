"""`barnabas backup`: shows a backup's state, lists the backup points, and verifies the backup. The command never writes
to the object store."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from admin.backup_status import OK as STATE_OK
from admin.backup_status import backup_status
from client.errors import ClientError
from commands.arguments import add_action, add_actions, client_of, output_format, usage_error
from commands.backup_access import add_key_option, find_secret
from commands.node_arguments import TypedTime, add_point_options, add_settings_options, parse_time
from commands.terminal.rows import Column, Row, show, show_details
from commands.terminal.time_zone import say_time_zone
from common.escaping import escape_lines
from common.exits import FAILED, OK, unusable
from common.quantities import count_text, duration_text, size_text
from common.times import now_ms, time_text

if TYPE_CHECKING:
    from config.node_config import NodeConfig
    from storage.backup.chain import Chain
    from storage.backup.points import PointHeader
    from storage.remote.object_store import ObjectStore

LISTED_BY_DEFAULT: Final = 20
_VERIFY_ATTEMPTS: Final = 3
_URL: Final = "the barnabas.backup.url of a cluster"

_OF_CLUSTER: Final = (
    Column("state"),
    Column("reason"),
    Column("point"),
    Column("time"),
    Column("age_s", "age", text=duration_text),
    Column("proven_point"),
    Column("proven_age_s", "proven age", text=duration_text),
)
_OF_STORE: Final = (
    Column("cluster_id"),
    Column("point"),
    Column("time"),
    Column("age_s", "age", text=duration_text),
    Column("complete"),
    Column("clean_stop"),
    Column("encrypted"),
    Column("oldest_point"),
    Column("oldest_time"),
    Column("brokers"),
    Column("topics", text=count_text),
    Column("partitions", text=count_text),
    Column("restore_bytes", "size to restore", text=size_text),
)
_OF_POINT: Final = (
    Column("point", is_number=True),
    Column("time"),
    Column("complete"),
    Column("clean_stop"),
    Column("restore_of", drop_order=2),
    Column("generation", drop_order=1),
    Column("deleted_topics", is_message=True),
)
_OF_VERIFICATION: Final = (
    Column("intact"),
    Column("points", text=count_text),
    Column("objects", text=count_text),
    Column("bytes_read", "read", text=size_text),
)


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    status = add_action(
        actions, "status", _status, "show the state and age of a backup; exit with 1 if it is unhealthy"
    )
    status.add_argument("url", nargs="?", metavar="URL", help=f"{_URL}; without it, the running cluster is asked")
    listing = add_action(actions, "list", _list, "list the points that can be restored, the newest last")
    listing.add_argument("url", metavar="URL", help=_URL)
    listing.add_argument(
        "--until",
        type=parse_time,
        default=TypedTime("", None),
        metavar="TIME",
        help="end at this time, or age such as 15m",
    )
    count = listing.add_mutually_exclusive_group()
    count.add_argument("-n", type=int, default=LISTED_BY_DEFAULT, help=f"how many; default: {LISTED_BY_DEFAULT}")
    count.add_argument("--all", action="store_true", help="list all points")
    verify = add_action(
        actions, "verify", _verify, "check all points and read the records of one; exit with 1 on damage"
    )
    verify.add_argument("url", metavar="URL", help=_URL)
    add_point_options(verify).add_argument("--all", action="store_true", help="read the records of all points")
    add_settings_options(verify, "a broker's server.properties; needed to read the remote segments of tiered topics")
    for each in (status, listing, verify):
        add_key_option(each)


@contextmanager
def _opened(
    options: argparse.Namespace, config: NodeConfig | None = None
) -> Iterator[tuple[ObjectStore, Chain, PointHeader]]:
    """Opens the backup at `options.url`. Yields the object store, the backup's `Chain` (which reads its backup points),
    and the header of the newest backup point.

    Errors in reading the backup are raised as ClientError.
    """
    from restore.errors import RestoreError
    from restore.store_access import open_retrying_backup
    from storage.backup.chain import Chain
    from storage.backup.encoding import BackupFormatError
    from storage.remote.errors import InvalidLocationError, StoreError
    from storage.remote.location import parse_url

    try:
        location = parse_url(options.url)
    except InvalidLocationError as error:
        usage_error(options, f"URL: {error}")
    try:
        store = open_retrying_backup(location, find_secret(location, options.key, config))
        chain = Chain(store)
        latest = chain.latest()
        if latest is None:
            raise RestoreError("there is no backup point at this URL")
        yield store, chain, latest
    except (RestoreError, BackupFormatError, StoreError) as error:
        raise ClientError(f"{location}: {error}") from None


def _status(options: argparse.Namespace) -> int:
    if options.url is None:
        return _status_of_cluster(options)
    from restore.source import BackupPoint
    from storage.backup.encoding import BackupFormatError
    from storage.backup.opening import PlainStore

    problems = []
    with _opened(options) as (store, chain, latest):
        point = BackupPoint(store, latest.number)
        try:
            oldest_time = time_text(chain.point(latest.oldest).header.time_ms)
        except BackupFormatError as error:
            oldest_time = None
            if chain.oldest_now(latest) == latest.oldest:
                problems.append(str(error))
        size = sum(each.size for _, partition in point.partitions() for each in partition.ranges)
    row = {
        **_row_of(latest),
        "cluster_id": latest.cluster_id,
        "age_s": max(now_ms() - latest.time_ms, 0) / 1000,
        "encrypted": not isinstance(store, PlainStore),
        "oldest_point": latest.oldest,
        "oldest_time": oldest_time,
        "brokers": sorted(point.image.cluster.brokers),
        "topics": len(point.image.topics.by_id),
        "partitions": len(point.names()),
        "restore_bytes": size,
    }
    show_details([row], _OF_STORE, {}, output_format(options))
    _print_problems(problems)
    return OK if latest.is_complete and not problems else FAILED


def _print_problems(problems: list[str]) -> None:
    sys.stdout.flush()
    sys.stderr.writelines(f"barnabas: {escape_lines(problem)}\n" for problem in problems)


def _status_of_cluster(options: argparse.Namespace) -> int:
    from client.configs import describe_broker_configs

    with client_of(options) as client:
        found = describe_broker_configs(client, client.view().nodes)
    status = backup_status([{each.name: each.value or "" for each in entries} for entries in found.values()])
    if status is None:
        raise ClientError("This cluster has no backup configured: set barnabas.backup.url on its brokers")
    row = {
        "state": status.state,
        "reason": status.reason or None,
        "point": status.point,
        "time": time_text(status.point_ms),
        "age_s": status.age_s,
        "proven_point": status.proven_point,
        "proven_age_s": None if status.proven_age_ms is None else status.proven_age_ms / 1000,
    }
    show_details([row], _OF_CLUSTER, {}, output_format(options))
    return OK if status.state == STATE_OK else FAILED


def _row_of(header: PointHeader) -> Row:
    from restore.plan import decode_plan

    return {
        "point": header.number,
        "time": time_text(header.time_ms),
        "complete": header.is_complete,
        "clean_stop": header.is_clean_stop,
        "restore_of": decode_plan(header.restore).point if header.restore else None,
        "generation": header.generation,
    }


def _list(options: argparse.Namespace) -> int:
    from restore.history import points_with_deleted_topics
    from restore.store_access import concurrent_map
    from storage.backup.points import point_key

    if options.n < 1:
        usage_error(options, "-n must be at least 1")
    say_time_zone("--until", options.until.text)
    problems: list[str] = []
    with _opened(options) as (_, chain, latest):
        last = latest.number if options.until.ms is None else chain.number_at(latest, options.until.ms) or 0
        numbers = range(latest.oldest if options.all else max(latest.oldest, last - options.n + 1), last + 1)
        points = points_with_deleted_topics(chain, numbers, latest.oldest, problems.append, concurrent_map)
        show(
            ({**_row_of(header), "deleted_topics": names} for header, names in points),
            _OF_POINT,
            output_format(options),
        )
        if problems:
            expired = set(map(point_key, range(latest.oldest, chain.oldest_now(latest))))
            problems = [each for each in problems if each.partition(" ")[0] not in expired]
    _print_problems(problems)
    return FAILED if problems else OK


def _verify(options: argparse.Namespace) -> int:
    from commands.terminal.progress import byte_progress
    from config.definition import ConfigError
    from config.properties import load_node_config
    from restore.errors import PointExpiredError
    from restore.planning import find_point
    from restore.store_access import concurrent_map, open_retrying_store, release_large_buffers_at_once
    from restore.tiered import TieredAccess
    from restore.verification import verify
    from storage.files import DiskFiles

    try:
        config = load_node_config(options.config, os.environ, options.override, is_for_serving=False).config
    except ConfigError as error:
        if options.config or options.override:
            return unusable("the configuration cannot be used", error)
        tiered = None  # The environment need not be that of a node.
    else:
        tiered = TieredAccess(config, DiskFiles(), open_retrying_store)
    say_time_zone("--at", options.at.text)
    release_large_buffers_at_once()
    with _opened(options, None if tiered is None else tiered.config) as (store, chain, latest):
        for attempt in range(1, _VERIFY_ATTEMPTS + 1):
            number = None if options.all else find_point(chain, latest, options.point, options.at.ms)
            try:
                result = verify(
                    store, latest, number, tiered=tiered, map_function=concurrent_map, show_progress=byte_progress
                )
                break
            except PointExpiredError:
                if attempt == _VERIFY_ATTEMPTS:
                    raise
                latest = chain.latest() or latest
    row = {
        "intact": not result.problems,
        "points": result.points_count,
        "objects": result.objects_count,
        "bytes_read": result.bytes_read,
        "problems": result.problems,
    }
    show_details([row], _OF_VERIFICATION, {}, output_format(options))
    _print_problems(result.problems)
    return FAILED if result.problems else OK
