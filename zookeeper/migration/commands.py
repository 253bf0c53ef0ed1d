"""The steps of `barnabas migrate zookeeper`, in order. Each can be interrupted and repeated."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

from common.interrupts import cleanup_on_interrupt
from common.listing import some_of
from common.tcp import open_connection
from common.temporary_folder import problem_with_temporary_folder
from config.definition import ConfigError
from config.listeners import ANY_ADDRESS, HostPort
from config.node_config import NodeConfig
from config.properties import load_node_config
from config.property_file import read_properties
from storage.files import Files
from storage.identity import read_meta_properties
from zookeeper.migration.bundle import metadata_file, write_bundle
from zookeeper.migration.connection import ZooKeeper
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.kazoo_client import Change, Login
from zookeeper.migration.metadata_logs import find_log, longest_log, read_image
from zookeeper.migration.old_cluster import secrets_of
from zookeeper.migration.plan import MigrationOptions, Plan, describe, file_names, make_plan
from zookeeper.migration.properties import OldBroker, read_broker
from zookeeper.migration.rollback import describe_rollback, plan_rollback
from zookeeper.migration.state import (
    check_stopped,
    claim,
    is_claimed,
    is_claimed_with,
    problem_with_running,
    refuse_other_migration,
)
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.cluster import BROKERS, CONTROLLER, CONTROLLER_EPOCH, read_cluster_id

Echo = Callable[[str], None]

NOT_MIGRATED: Final = "The cluster is in ZooKeeper already. Start the old brokers with their old files."
"""The message for a rollback that has nothing to do, because the cluster's metadata is already in ZooKeeper.

For example, an earlier rollback may have made all its changes to ZooKeeper before it was interrupted.
"""

RESPONSE_TIMEOUT_S: Final = 2.0
AT_ONCE: Final = 32


class Departure(NamedTuple):
    """The status of a cluster that has already been migrated out of ZooKeeper.

    `barnabas migrate zookeeper` prints this status in place of a migration plan. A new plan could be wrong, because
    ZooKeeper has only the metadata from the time of the migration, and the KRaft nodes may have run since.

    The status also says whether the KRaft nodes are running. These nodes take over the old brokers' addresses, so the
    command connects to each of those addresses. A server that responds counts as a KRaft node. If an old broker is
    still registered in ZooKeeper, its address is not tried.
    """

    since: str
    old_brokers: Sequence[str]
    """The ids of old brokers that are running although the cluster has been migrated."""
    silent: Sequence[HostPort]
    responding: Sequence[HostPort]
    """The former broker addresses at which new nodes now respond."""

    def describe(self, zookeeper: str) -> Iterator[str]:
        """Yields the lines that describe the migration's status, and how to continue or roll back.

        `zookeeper` is ZooKeeper's address.
        """
        command = "barnabas migrate zookeeper"
        undo = f"{command} {zookeeper} --undo"
        undo_all = f"{undo} --config node-*.properties broker-*.properties"
        yield f"The cluster has left ZooKeeper. Its data there dates from {self.since}, and is no longer used."
        if self.old_brokers:
            yield (
                "Old brokers were started after the migration, and cannot serve clients: "
                f"{some_of(self.old_brokers)}. Stop them."
            )
        if self.responding:
            yield f"The migration is complete: the new nodes respond at {some_of(self.responding)}."
            final = f"{command} --finalize --bootstrap-server {self.responding[0]}"
            yield f"To make it final, run `{final}`. After that ZooKeeper can be turned off."
            yield f"To roll back instead, stop all nodes, and run `{undo_all}`. Changes since the migration are kept."
            return
        if self.silent:
            yield f"The new nodes are down, or cannot be reached from here: no response from {some_of(self.silent)}."
        yield "To continue, start them with the files that the migration wrote: `barnabas serve node-ID.properties`."
        yield f"To roll back, run `{undo_all}`; if no node was ever started, `{undo} --never-started`."

    def refusal(self, zookeeper: str, *reasons: str) -> MigrationError:
        return MigrationError("\n".join(["nothing was written.", *reasons, *self.describe(zookeeper)]))


def departure(tree: Tree, brokers: Sequence[OldBroker]) -> Departure | None:
    """Returns the status of an already migrated cluster, after probing the brokers' addresses.

    Returns None if the cluster's metadata is still in ZooKeeper.
    """
    controller = tree.get(CONTROLLER)
    if controller is None or not is_claimed(tree):
        return None
    since = datetime.fromtimestamp(controller.modified_ms / 1000, UTC)
    old = tree.children(BROKERS)
    found = [_address(broker) for broker in brokers if str(broker.id) not in old]
    addresses = [address for address in found if address is not None]
    with ThreadPoolExecutor(AT_ONCE) as threads:
        responses = dict(zip(addresses, threads.map(_responds, addresses), strict=True))
    return Departure(
        f"{since:%Y-%m-%d %H:%M:%S} UTC",
        old,
        [address for address, is_there in responses.items() if not is_there],
        [address for address, is_there in responses.items() if is_there],
    )


def _address(broker: OldBroker) -> HostPort | None:
    """Returns the old broker's address, or None if its property file does not give one."""
    for each in (*broker.advertised, *broker.listeners):
        if each.host not in (None, ANY_ADDRESS, "::"):
            return HostPort(each.host, each.port)
    return None


def _responds(address: HostPort) -> bool:
    try:
        open_connection(address, lambda: RESPONSE_TIMEOUT_S).close()
    except OSError:
        return False
    return True


def migrate(
    address: str,
    login: Login,
    configs: Sequence[Path],
    options: MigrationOptions,
    directory: str | None,
    files: Files,
    echo: Echo,
) -> None:
    """Migrates a stopped cluster out of ZooKeeper, and writes the new nodes' files to `directory`.

    If `directory` is None, the function only prints the plan, or the status if the cluster has already been migrated.
    If a run was interrupted, it is safe to call this again: the second run writes the same files.

    Raises MigrationError or OSError.
    """
    brokers = [read_broker(file) for file in configs]
    with ZooKeeper(address, login) as zookeeper:
        standing = zookeeper.read_standing()
        refuse_other_migration(standing)
        running = problem_with_running(standing)
        if running is not None and directory is not None:
            raise MigrationError(running)
        departed = departure(standing, brokers)
        if departed is not None and directory is None:
            for line in departed.describe(address):
                echo(line)
            return
        if departed is not None and departed.responding:
            raise departed.refusal(address)
        tree = zookeeper.read()
        plan = make_plan(tree, brokers, options)
        content = claim(metadata_file(plan.snapshot_id), plan.voters)
        if departed is not None and not is_claimed_with(tree, content):
            raise departed.refusal(address, "This plan differs from the one with which the cluster was migrated.")
        for line in describe(plan):
            echo(line)
        _check_files(plan, brokers, options, echo)
        if directory is None:
            echo("Nothing was written. To migrate, stop all brokers and add --out DIR.")
            return
        check_stopped(tree)
        # Not that of /controller, which changes with every attempt.
        timestamp_ms = max(node.modified_ms for path, node in tree.nodes.items() if path != CONTROLLER)
        write_bundle(files, directory, plan.snapshot_id, plan.cluster.image, plan.properties, timestamp_ms)
        _claim(zookeeper, tree, content)
    echo(f"written to {directory}: {', '.join(file_names(plan))}")
    echo(f"Now copy {metadata_file(plan.snapshot_id)} and its node-ID.properties to each broker's host, side by side,")
    flags = "".join(f" --insecure-ignore {key}" for key in sorted(options.insecure_ignore))
    echo(f"and start `barnabas serve node-ID.properties{flags}` there.")


def undo(
    address: str,
    login: Login,
    configs: Sequence[Path],
    copies: Sequence[str],
    files: Files,
    echo: Echo,
    *,
    dry_run: bool = False,
) -> None:
    """Rolls a stopped cluster back to its old ZooKeeper-mode brokers.

    `configs` are the KRaft nodes' property files. The old brokers' files may be among them too, to supply the
    `password.encoder.secret` with which passwords are encrypted in ZooKeeper. `copies` are the paths of metadata logs
    that were copied from other hosts.

    Raises MigrationError or OSError.
    """
    nodes, brokers = _split_configs(configs)
    metadata_log = longest_log(files, _metadata_logs(files, nodes, copies), len(nodes[0].controller_quorum_voters))
    image = read_image(files, metadata_log)
    with ZooKeeper(address, login) as zookeeper:
        tree = zookeeper.read()
        check_stopped(tree)
        cluster_id = read_cluster_id(tree)
        if nodes[0].barnabas_migrated_cluster != cluster_id:
            raise MigrationError(f"{address} has cluster {cluster_id}, but the nodes belong to another cluster")
        if not is_claimed(tree):
            echo(NOT_MIGRATED)
            return
        back = plan_rollback(tree, image, metadata_log.last_epoch, secrets_of(brokers))
        for line in describe_rollback(tree, image, back):
            echo(line)
        if dry_run:
            echo("Nothing was changed, because of --dry-run.")
            return
        zookeeper.apply(back.changes)
    echo("The cluster is back in ZooKeeper. Start the old brokers with their old files.")


def give_up(address: str, login: Login, echo: Echo) -> None:
    """Undoes a migration whose KRaft nodes were never started, so that the old brokers can run again.

    It only deletes the /controller znode that locks them out. Raises MigrationError.
    """
    with ZooKeeper(address, login) as zookeeper:
        tree = zookeeper.read_standing()
        check_stopped(tree)
        if not is_claimed(tree):
            echo(NOT_MIGRATED)
            return
        zookeeper.apply([Change(CONTROLLER, None)])
    echo("ZooKeeper is as it was before. Start the old brokers with their old files.")


def _split_configs(configs: Sequence[Path]) -> tuple[list[NodeConfig], list[OldBroker]]:
    """Reads property files, and returns two lists: (the new nodes' configurations, the old brokers' configurations)."""
    nodes, brokers = [], []
    for file in configs:
        try:
            if any(entry.key == "process.roles" for entry in read_properties(file)):
                nodes.append(load_node_config(file, is_for_serving=False).config)
            else:
                brokers.append(read_broker(file))
        except ConfigError as error:
            raise MigrationError(str(error)) from error
    if not any(node.barnabas_migrated_cluster and node.controller_quorum_voters for node in nodes):
        raise MigrationError("--config must include a node's property file that `barnabas migrate zookeeper` wrote")
    return nodes, brokers


def _metadata_logs(files: Files, nodes: Sequence[NodeConfig], copies: Sequence[str]) -> list[str]:
    """Returns the folders of the metadata logs that a rollback reads.

    These are the logs of the controllers on this host, and the `copies` of logs from other hosts.
    """
    found = []
    for node in nodes:
        directory = node.metadata_log_dir
        # The files of several hosts may name the same path, and only one of the nodes has it here.
        identity = read_meta_properties(files, directory) if node.is_controller and files.is_dir(directory) else None
        if identity is not None and identity.node_id == node.node_id:
            found.append(find_log(files, directory))
    return [*dict.fromkeys([*found, *(find_log(files, copy) for copy in copies)])]


def _check_files(plan: Plan, brokers: Sequence[OldBroker], options: MigrationOptions, echo: Echo) -> None:
    """Validates the nodes' new property files, and prints the warnings that the nodes will log.

    Raises MigrationError if a node would fail to start with its file.
    """
    if problem := problem_with_temporary_folder():
        raise MigrationError(problem)
    told: set[str] = set()
    temporary = tempfile.TemporaryDirectory()
    with temporary as directory, cleanup_on_interrupt(temporary.cleanup):
        for broker in brokers:
            path = Path(directory) / Path(broker.file).name
            path.write_text(plan.properties[broker.id])
            try:
                warnings = load_node_config(path, insecure_ignore=options.insecure_ignore).warnings
            except ConfigError as error:
                raise MigrationError(
                    f"the node would not start with the settings of {broker.file}. Correct a copy of that file, and "
                    f"run this again with it:\n{error}"
                ) from error
            for warning in warnings:
                if warning not in told:
                    told.add(warning)
                    echo(f"note: {broker.file}: {warning}")


def _claim(zookeeper: ZooKeeper, tree: Tree, content: bytes) -> None:
    """Creates the persistent /controller znode that locks the ZooKeeper-mode brokers out.

    Raises MigrationError if a broker has started since `tree` was read.
    """
    if is_claimed(tree):
        return
    epoch = tree.get(CONTROLLER_EPOCH)
    if not zookeeper.claim(content, -1 if epoch is None else epoch.version):
        raise MigrationError(
            "a broker was started meanwhile, so the new files are out of date. Stop all brokers, and run this again"
        )
