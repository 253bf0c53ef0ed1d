"""Keeps a new node or disk from inheriting the dynamic settings of the one that it replaces.

Kafka stores dynamic settings by broker id. One of them lists the paths of the cordoned log directories, which get no
new replicas. So a new machine inherits the settings of an old machine with the same id. Likewise, a new disk is
cordoned if the old disk at the same path was.

A broker's dynamic settings can be changed only while it runs. So they are removed after the new node has started.
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from client.client import Client
from client.configs import BROKER, Resource, alter_configs, describe_configs
from client.errors import ClientError, RefusedError
from commands.setup.log_directories import LogDirectories
from commands.setup.members import read_broker_settings
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import say, wait_until_clear
from commands.terminal.rows import warn
from config.apply_messages import HISTORY_KEY
from config.dynamic import ConfigSource

CORDONED: Final = "cordoned.log.dirs"
_ALL: Final = "*"


def plan_removal(setup: NodeSetup, directories: LogDirectories, *, is_new_member: bool = False) -> None:
    """Plans to remove the dynamic settings that this node would inherit from an earlier node or disk.

    - If the node is new to the cluster and has no formatted disk, the plan removes all dynamic settings for the node's
      id.
    - Otherwise the plan removes only the cordons of the log directories that it will format. A cordon is a setting that
      keeps new replicas off a log directory.

    Call this after adding the plan step that starts the node.
    """
    if is_new_member and not directories.formatted:
        text = f"Remove any settings that an earlier node {setup.node.id} has left"
        setup.plan.add(text, partial(_remove_all, setup))
    elif directories.unformatted:
        text = f"Remove any cordon that an earlier disk has left on {', '.join(map(str, directories.unformatted))}"
        setup.plan.add(text, partial(_remove_cordon, setup, directories))


def warn_of_cordon(setup: NodeSetup) -> None:
    """Warns if the node or one of its log directories is cordoned, and so gets no new replicas.

    The cordon may be left over from an earlier disk, or the user may have decommissioned the current disk on purpose. A
    setup command that finds the disk already formatted cannot tell these cases apart, so it does not remove the cordon.
    """
    node_id = setup.node.id
    try:
        with setup.connect() as client:
            cordon = read_broker_settings(client, node_id, [CORDONED]).get(CORDONED)
            is_dynamic = bool(cordon) and CORDONED in read_dynamic_settings(client, node_id)
    except ClientError as error:
        warn(f"it is unknown whether node {node_id} is cordoned: {error}")
        return
    if cordon:
        subject = f"node {node_id}" if cordon == _ALL else f"{cordon} of node {node_id}"
        installation = setup.installation
        prefix = "sudo" if installation.is_system else f"BARNABAS_DIR={shlex.quote(str(installation.folder))}"
        remedy = (
            f"run `{prefix} barnabas config unset broker {node_id} {CORDONED}`"
            if is_dynamic
            else f"remove {CORDONED} from {installation.server_settings}, and restart the node"
        )
        warn(f"{subject} is cordoned, as after a decommission, so it takes no partitions. To use it again, {remedy}")


def read_dynamic_settings(client: Client, node_id: int) -> dict[str, str | None]:
    """Returns the dynamic settings of one broker, without cluster-wide defaults. Secret values are None.

    Stored settings that the broker ignores are not included.
    """
    resource = Resource(BROKER, str(node_id))
    synonyms = (
        each for entry in describe_configs(client, [resource], synonyms=True)[resource] for each in entry.synonyms
    )
    return {each.name: each.value for each in synonyms if each.source == ConfigSource.DYNAMIC_BROKER}


def _remove_all(setup: NodeSetup) -> None:
    with setup.connect() as client:
        stored = read_dynamic_settings(client, setup.node.id)
        stored.pop(HISTORY_KEY, None)  # The node writes it itself.
        if stored:
            _alter(client, setup.node.id, dict.fromkeys(stored))
            say(*(f"      removed: {name}={'(secret)' if value is None else value}" for name, value in stored.items()))
        if CORDONED not in stored:
            # A cordon on a path that this machine lacks is ignored, and so not listed. Old clusters refuse the key.
            with suppress(RefusedError):
                _alter(client, setup.node.id, {CORDONED: None})


def _remove_cordon(setup: NodeSetup, directories: LogDirectories) -> None:
    with setup.connect() as client:
        stored = read_dynamic_settings(client, setup.node.id).get(CORDONED) or ""
        paths = [each.strip() for each in stored.split(",") if each.strip()]
        # A cordon of the whole node stays as long as the node has one of its old disks.
        kept = [each for each in paths if directories.formatted and Path(each) not in directories.unformatted]
        if kept != paths:
            _alter(client, setup.node.id, {CORDONED: ",".join(kept) or None})
            say(f"      removed from {CORDONED}: {', '.join(each for each in paths if each not in kept)}")


def _alter(client: Client, node_id: int, wanted: dict[str, str | None]) -> None:
    """Changes the broker's dynamic settings, and waits until it has applied them. A value of None removes a setting."""
    changes = {name: value for name, value in wanted.items() if value is not None}
    alter_configs(client, Resource(BROKER, str(node_id)), changes, sorted(wanted.keys() - changes.keys()))

    def find_obstacle() -> str | None:
        applied = {name: value for name, value in read_dynamic_settings(client, node_id).items() if name in wanted}
        return None if applied == changes else f"node {node_id} has not applied its new settings yet"

    wait_until_clear(find_obstacle)
