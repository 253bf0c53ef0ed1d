"""`barnabas restore`: writes a node's directories from a backup."""

from __future__ import annotations

import argparse
import os
import shlex
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

from commands.backup_access import add_key_option, find_secret
from commands.node_arguments import (
    START_ADVICE,
    Commands,
    add_point_options,
    add_settings_options,
    data_directory,
)
from commands.terminal.time_zone import say_time_zone
from common.escaping import escape_surrogates
from common.exits import FAILED, OK, unusable

if TYPE_CHECKING:
    from config.node_config import NodeConfig
    from restore.original_settings import LackingSettings
    from restore.restoring import RestoreResult
    from storage.remote.location import StoreLocation

COPY_PORT = 9192
"""The port to suggest for a restored copy of a node, since the original node may still occupy the default port."""
_HELP = """\
Restores a node from the backup at URL into empty directories. The result is the cluster as it was at one instant, in
Kafka's own format. The node's settings come from FILE, the environment, --data and --override, as for `barnabas serve`.
If the command is interrupted, run it again: it continues.

For a cluster, run it once for each node with that node's FILE, on any machine. The first run chooses the point and the
brokers, and the others join it. One lost node of a running cluster needs no restore: format it, and it copies the data
from the other nodes.

The restored cluster replaces the original, and takes over its backup. Unless the backup ends with a clean stop, the
original may still run, so that needs --force. A copy (--fork or --read-only) has its own cluster id, and never writes
to the original's backup.

The command stops at damaged or missing records. With --skip-damage it restores all others, and lists the lost offsets.
"""


def add(commands: Commands) -> None:
    parser = commands.add_parser(
        "restore",
        help="restore a node from a backup",
        description=_HELP,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "url", metavar="URL", help="the barnabas.backup.url of the original, such as s3://bucket/prefix"
    )
    add_settings_options(parser, "the node's server.properties")
    parser.add_argument("--data", type=data_directory, metavar="DIR", help="where to restore; the same as log.dirs=DIR")
    parser.add_argument("--processes", type=int, metavar="N", help="restore for `serve --processes N`")
    add_key_option(parser)
    add_point_options(parser)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--force", action="store_true", help="take over the backup although it has no clean stop")
    mode.add_argument("--fork", metavar="URL", help="make an independent copy, whose own backup goes to this URL")
    mode.add_argument("--read-only", action="store_true", help="make a copy that rejects writes")
    parser.add_argument(
        "--topics",
        action="extend",
        type=_patterns,
        default=[],
        metavar="PATTERN",
        help="make a read-only copy of only these topics: names or patterns such as 'order*', with commas (repeatable)",
    )
    parser.add_argument(
        "--skip-damage", action="store_true", help="leave out damaged or missing records, and list their offsets"
    )
    parser.add_argument("--json", action="store_true", help="print the result as a JSON object")
    parser.add_argument(
        "--brokers",
        type=_node_ids,
        metavar="ID,...",
        help="the brokers of the restored cluster; default: this node if it is its own quorum, else the original's",
    )
    parser.add_argument(
        "-I",
        "--initial-controllers",
        metavar="ID@HOST:PORT:DIRECTORY,...",
        help="the voters of a dynamic quorum, as for `barnabas format`",
    )
    parser.add_argument(
        "--schemas-topic",
        action="append",
        default=[],
        metavar="TOPIC",
        help="the topic of a schema registry, if it is not _schemas (repeatable)",
    )
    parser.set_defaults(run=run, parser=parser)


def _patterns(text: str) -> list[str]:
    patterns = [each.strip() for each in text.split(",")]
    if not all(patterns):
        raise argparse.ArgumentTypeError("must be names or patterns of topics, such as 'orders,audit-*'")
    return patterns


def _node_ids(text: str) -> list[int]:
    words = [word.strip() for word in text.split(",")]
    if not all(word.isascii() and word.isdecimal() and int(word) < 2**31 for word in words):
        raise argparse.ArgumentTypeError("must be a comma-separated list of node ids, such as 1,2,3")
    return [int(word) for word in words]


def run(options: argparse.Namespace) -> int:
    from broker.environment.environment import SystemClock, SystemRandom
    from client.errors import ClientError
    from commands.directory_owner import UnsafeLinkError, run_as_owner
    from commands.node.restore_report import print_result
    from commands.terminal.progress import byte_progress
    from commands.terminal.rows import warn
    from common.escaping import escape_lines
    from config.backup_secret import SECRET_KEY, SECRET_VARIABLE, secret_of
    from config.definition import ConfigError
    from config.synced_writes import FLUSH_MESSAGES
    from restore.errors import RestoreError
    from restore.original_settings import find_lacking_settings
    from restore.plan import Mode
    from restore.planning import RestoreOptions
    from restore.private_files import PrivateFiles
    from restore.restoring import restore
    from restore.store_access import (
        concurrent_map,
        open_retrying_backup,
        open_retrying_store,
        release_large_buffers_at_once,
    )
    from storage.remote.errors import InvalidLocationError, StoreError
    from storage.remote.location import parse_url

    if options.topics and (options.force or options.fork is not None):
        options.parser.error("--topics makes a read-only copy, so it cannot be combined with --force or --fork")
    options.read_only = options.read_only or bool(options.topics)
    try:
        location, fork = parse_url(options.url), None if options.fork is None else parse_url(options.fork)
        if fork is not None and _overlap(location, fork):
            raise InvalidLocationError(f"the fork needs its own backup location, outside of {location}")
    except InvalidLocationError as error:
        return unusable("the URL cannot be used", error)
    try:
        configs = _load_configs(options)
    except ConfigError as error:
        return unusable("the configuration cannot be used", error)
    restore_options = RestoreOptions(
        mode=Mode.FORK if fork is not None else Mode.READ_ONLY if options.read_only else Mode.REPLACE,
        at_ms=options.at.ms,
        at_text=options.at.text,
        point=options.point,
        brokers=options.brokers,
        force=options.force,
        fork_url="" if fork is None else escape_surrogates(str(fork)),
        initial_controllers=options.initial_controllers,
        schemas_topics=options.schemas_topic,
        topics=options.topics,
        skips_damage=options.skip_damage,
    )
    say_time_zone("--at", options.at.text)
    release_large_buffers_at_once()
    directories = [path for config in configs for path in (*config.log_dirs, config.metadata_log_dir)]
    try:
        # Opening a store may read files with credentials that are only for root.
        secret = find_secret(location, options.key, configs[0])
        store = open_retrying_backup(location, secret)
        fork_store = None if fork is None else open_retrying_backup(fork, secret)
        result = run_as_owner(
            directories,
            lambda: restore(
                store,
                [(config, PrivateFiles()) for config in configs],
                restore_options,
                SystemRandom(),
                SystemClock().wall_ms(),
                fork_store=fork_store,
                is_encrypted=secret is not None,
                open_tiered_store=open_retrying_store,
                map_function=concurrent_map,
                show_progress=byte_progress,
            ),
        )
    except (RestoreError, StoreError, UnsafeLinkError, ClientError) as error:
        sys.stderr.write(f"barnabas: cannot restore from {location}: {escape_lines(str(error))}\n")
        return FAILED
    # A dedicated controller has no logs to which these settings apply.
    known_settings = result.header.known_settings if configs[0].is_broker else {}
    lacking = find_lacking_settings({FLUSH_MESSAGES: "1", **configs[0].original}, known_settings)  # As `serve` does.
    if lacking.safer:
        warn(lacking.warning)
    if result.retention_risk:
        warn(result.retention_risk)
    steps = _next_steps(options, configs, result, lacking)
    if secret not in (None, secret_of(configs[0])) and not options.read_only:
        steps.insert(0, f"Its backup is encrypted: give the node the secret, as {SECRET_KEY} or {SECRET_VARIABLE}.")
    print_result(result, steps, as_json=options.json)
    return OK


def _overlap(one: StoreLocation, other: StoreLocation) -> bool:
    paths = [f"{os.path.realpath(each.bucket)}/" if each.scheme == "file" else f"{each}/" for each in (one, other)]
    return one.endpoint == other.endpoint and (paths[0].startswith(paths[1]) or paths[1].startswith(paths[0]))


def _load_configs(options: argparse.Namespace) -> list[NodeConfig]:
    from config.properties import load_node_config

    def load(derived: Sequence[str]) -> NodeConfig:
        return load_node_config(
            options.config, os.environ, options.override, data_dir=options.data, derived=derived, is_for_serving=False
        ).config

    if options.processes is None:
        return [load(())]
    from broker.process.processes import process_configs

    return [config for config, _ in process_configs(load, options.processes)]


def _has_default_address(options: argparse.Namespace, config: NodeConfig) -> bool:
    """Whether the node uses the built-in default listeners. Such a node listens only on loopback, and the option --port
    can change its port.
    """
    from config.checks import BUILT_IN

    sources = {config.sources.get(key, BUILT_IN) for key in ("listeners", "advertised.listeners")}
    return options.config is None and sources == {BUILT_IN}


def _next_steps(
    options: argparse.Namespace, configs: Sequence[NodeConfig], result: RestoreResult, lacking: LackingSettings
) -> list[str]:
    from broker.metadata.unsupported import AUTHORIZER
    from config.authorizer import has_authorizer

    plan = result.plan
    lines = []
    if plan.stale:
        lines.append(f"The point is incomplete: {len(plan.stale)} partitions are older than the others.")
    others = [each for each in plan.brokers if each not in {config.node_id for config in configs}]
    if others:
        lines.append(f"The cluster also needs a restore of each other node: brokers {','.join(map(str, others))}.")
    if lacking.others:
        lines.append(f"This node lacks these settings of the original: {shlex.join(lacking.others)}")
    words = ["barnabas", "serve", *([str(options.config)] if options.config else [])]
    words += [] if options.data is None else ["--data", str(options.data)]
    words += [] if options.processes is None else ["--processes", str(options.processes)]
    has_default_address = _has_default_address(options, configs[0])
    if has_default_address and (options.read_only or options.fork):
        words += ["--port", str(COPY_PORT)]
    if result.has_acls and not has_authorizer(configs[0]):
        if has_default_address:
            words += ["--insecure-ignore", AUTHORIZER]
            lines.append("This node has no logins and ignores the backup's ACLs: all users of this machine get access.")
        else:
            lines.append(
                "The backup has ACLs, so the node does not start until it has an authorizer: "
                'see "ACLs" in run/security.md of the manual.'
            )
    url = "" if options.read_only else options.fork or options.url
    if (configs[0].barnabas_backup_url or "") != url:
        words += ["--override", f"barnabas.backup.url={url}"]
    for name, value in lacking.for_start.items():
        words += ["--override", f"{name}={value}"]
    # Overrides are not repeated, because they may be secrets.
    overrides = " your --override options and" if options.override else ""
    return [*lines, f"{START_ADVICE}{overrides}: {shlex.join(words)}"]
