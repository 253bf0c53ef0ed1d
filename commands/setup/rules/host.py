"""The states of a host, and what `init` may do in each.

The commands move a host through the states as follows:

    init              EMPTY -> FOUNDING -> SET_UP
    join              EMPTY -> INCOMPLETE -> WITHOUT_DATA -> SET_UP
    init --restore    EMPTY -> INCOMPLETE -> WITHOUT_DATA -> RESTORING -> SET_UP
    replace-key       SET_UP -> REPLACING_KEY -> SET_UP

`join` and `init --restore` can also start from WITHOUT_DATA.

A host that loses its data disk is WITHOUT_DATA. A host that loses its cluster key or its server.properties is
INCOMPLETE. `init` formats a disk for a new cluster only in the states EMPTY and FOUNDING, and no command leads back to
these two.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple

from commands.setup.installation import Installation
from commands.setup.node_settings import NodeSpec
from commands.setup.plan import SetupError
from storage.checkpoints import MetaProperties


class HostState(Enum):
    EMPTY = auto()
    FOUNDING = auto()
    """`init` has begun to set up a new cluster. The cluster has not run yet."""
    INCOMPLETE = auto()
    """The host belongs to a cluster, but lacks the cluster key or its server.properties."""
    WITHOUT_DATA = auto()
    RESTORING = auto()
    """The host's data comes from an `init --restore` that has not finished."""
    REPLACING_KEY = auto()
    """`replace-key` has changed the cluster's passwords, but has not finished installing the new key on this host."""
    SET_UP = auto()


class Host(NamedTuple):
    """Which of a node's files exist on a host. These facts determine the host's `HostState`."""

    has_key: bool = False
    node: NodeSpec | None = None
    """The node that the host's server.properties describes, or None if the host is not set up."""
    has_data: bool = False
    has_founding_key: bool = False
    has_next_key: bool = False
    has_restore_marker: bool = False

    @property
    def state(self) -> HostState:
        if not self.has_key and self.has_founding_key:
            return HostState.FOUNDING
        if not self.has_key and self.node is None:
            return HostState.EMPTY
        if not self.has_key or self.node is None:
            return HostState.INCOMPLETE
        if not self.has_data:
            return HostState.WITHOUT_DATA
        if self.has_restore_marker:
            return HostState.RESTORING
        return HostState.REPLACING_KEY if self.has_next_key else HostState.SET_UP

    @property
    def may_found_cluster(self) -> bool:
        return self.state in (HostState.EMPTY, HostState.FOUNDING)


def require_node(installation: Installation, host: Host, address: str) -> NodeSpec:
    """Returns the host's existing node, for a repeated run of `init`. Raises SetupError if the node's cluster key,
    settings or data are missing.
    """
    if not host.has_key:
        lost = str(installation.key)
    elif host.node is None:
        lost = str(installation.server_settings)
    elif not host.has_data:
        lost = f"its data in {host.node.data}"
    else:
        return host.node
    join = installation.format_command("join", str(host.node.id) if host.node else "ID", address)
    raise SetupError(
        f"this machine belongs to a cluster, but {lost} is missing, and `init` does not start over.\n"
        "  If a disk is not mounted, mount it.\n"
        f"  To rebuild the node from the other nodes: {join}\n"
        f"  If all nodes are lost: {installation.format_command('init', address, '--restore')}\n"
        f"  For a new, empty cluster, first stop the node, and move {installation.folder} away."
    )


def check_data_of_new_cluster(
    state: HostState, node: NodeSpec, identity: MetaProperties | None, cluster_id: str
) -> None:
    """Raises SetupError if the data folder for a new cluster is already formatted.

    A folder that an interrupted `init` has formatted for this same cluster is accepted.
    """
    if identity is None or (state is HostState.FOUNDING and identity.cluster_id == cluster_id):
        return
    raise SetupError(
        f"{node.data} has the data of cluster {identity.cluster_id}. If you have its key, run `barnabas join "
        f"{identity.node_id} {node.host} --key FILE`. To keep the data under a new key, add --adopt {node.data}"
    )


def check_same_node(old: NodeSpec, new: NodeSpec) -> None:
    """Raises SetupError if a command's options would change the id, address, ports or data folder of a node that
    already has data.

    Such a change would abandon that data.
    """
    if new != old:
        raise SetupError(
            f"this machine already has node {old.id}, at {old.host}:{old.ports.clients}, with its data in {old.data}. "
            "`barnabas change-address` gives it another address. To give it up, stop it, and move that folder away"
        )


def check_no_survivor(installation: Installation, state: HostState, formatted: Sequence[Path]) -> None:
    """Raises SetupError if a restore would overwrite a node's existing data.

    Data from an unfinished restore may be overwritten.
    """
    if formatted and state is not HostState.RESTORING:
        raise SetupError(
            f"a node's data is in {', '.join(map(str, formatted))}, and may be newer than the backup. To restore "
            f"anyway, {advise_moving_away(installation, formatted)}"
        )


def advise_moving_away(installation: Installation, folders: Sequence[Path]) -> str:
    stop = installation.format_command("service", "stop")
    return f"stop the node (`{stop}`), and move {'that folder' if len(folders) == 1 else 'those folders'} away"


def check_cluster_is_lost(responding: Sequence[str]) -> None:
    """Raises SetupError if any node of the supposedly lost cluster still responds. A restore would then split the
    cluster.

    `responding` has the addresses of the nodes that have responded.
    """
    if responding:
        raise SetupError(
            f"a node of this cluster still runs at {responding[0]}. If the cluster works, add this machine with "
            "`barnabas join`, which loses nothing. Otherwise stop that node permanently"
        )
