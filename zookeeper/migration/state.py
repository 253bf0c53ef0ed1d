"""Checks whether a cluster's state in ZooKeeper allows a migration or a rollback.

After a migration, /controller is a persistent znode that Barnabas has written. An old broker that is started by mistake
then believes that a controller exists, and waits for that controller instead of leading with stale metadata. Kafka's
own migration locks the old brokers out in the same way.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Final

from config.listeners import Voter
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.cluster import BROKERS, CONTROLLER, MIGRATION
from zookeeper.migration.znodes.content import integer, read_object, write_object

OWNER: Final = "barnabas"
"""The JSON field that marks the /controller znode as written by a Barnabas migration."""
NO_BROKER: Final = 2**31 - 1
"""The controller id that a migration writes to /controller.

This id must not belong to any broker, because that broker would consider itself the controller.
"""


def claim(snapshot: str, voters: Iterable[Voter] = ()) -> bytes:
    """Returns the data that a migration writes to /controller, to lock old brokers out.

    The data records the name of the migration's metadata snapshot, and the new quorum's `voters`.
    """
    controllers = ",".join(map(str, voters))
    return write_object(
        {"version": 1, "brokerid": NO_BROKER, "timestamp": "0", OWNER: snapshot, "controllers": controllers}
    )


def is_claimed(tree: Tree) -> bool:
    return OWNER in read_object(tree, CONTROLLER)


def is_claimed_with(tree: Tree, content: bytes) -> bool:
    """Whether a migration has written the /controller znode, and `content` contains all of the znode's JSON fields with
    the same values.

    `content` may have additional fields, because older Barnabas versions wrote fewer fields to the znode.
    """
    return is_claimed(tree) and read_object(tree, CONTROLLER).items() <= json.loads(content).items()


def check_stopped(tree: Tree) -> None:
    """Raises MigrationError if brokers are running, or another migration is in progress."""
    refuse_other_migration(tree)
    problem = problem_with_running(tree)
    if problem is not None:
        raise MigrationError(problem)


def problem_with_running(tree: Tree) -> str | None:
    """Returns an error message with a remedy if ZooKeeper shows that the old cluster is still running, else None."""
    running = tree.children(BROKERS)
    if running:
        addresses = ", ".join(f"{broker} ({_address(tree, broker)})" for broker in running)
        return (
            f"the cluster is still running; ZooKeeper lists these brokers: {addresses}. Stop all of them, and run "
            "this again. After a broker was killed, ZooKeeper needs up to zookeeper.session.timeout.ms (18 s) to "
            "notice"
        )
    controller = tree.get(CONTROLLER)
    if controller is not None and controller.ephemeral_owner:
        return "the cluster is still running: it has a controller. Stop all brokers, and run this again"
    if controller is not None and not is_claimed(tree):
        return (
            "/controller in ZooKeeper was not created by a broker or by a known migration. If no program uses this "
            "cluster, remove it (zookeeper-shell HOST:PORT delete /controller), and run this again"
        )
    return None


def _address(tree: Tree, broker: str) -> str:
    endpoints = read_object(tree, f"{BROKERS}/{broker}").get("endpoints")
    return str(endpoints[0]) if isinstance(endpoints, list) and endpoints else "no address"


def refuse_other_migration(tree: Tree) -> None:
    """Raises MigrationError if Apache Kafka's own KRaft migration (3.4 to 3.9) is in progress or has finished."""
    if MIGRATION not in tree:
        return
    state = read_object(tree, MIGRATION)
    controller = integer(MIGRATION, state, "kraft_controller_id", -1)
    back = (
        "revert it as its documentation says for the step that you are at "
        "(https://kafka.apache.org/39/documentation.html#kraft_zk_migration). /controller_epoch must be above the "
        "kraft_controller_epoch in /migration before you delete /controller and /migration. Once the brokers run on "
        "ZooKeeper alone again, stop them, and run this again"
    )
    if integer(MIGRATION, state, "kraft_metadata_offset", -1) <= 0:
        raise MigrationError(
            "Kafka's own migration to KRaft has begun here, and has moved nothing yet (/migration, controller "
            f"{controller}). To roll back: {back}"
        )
    raise MigrationError(
        f"Kafka's own migration to KRaft is under way here, or done: controller {controller} has the metadata, and "
        "the data in ZooKeeper may be old. To continue: finish it as its documentation says (all brokers with "
        "process.roles, then the controllers without zookeeper.metadata.migration.enable); `barnabas serve` then "
        "works with the nodes' files and directories as they are. To roll back, as long as some brokers use "
        f"ZooKeeper: {back}"
    )
