"""Synchronizes the znodes of topic settings, broker settings and quotas, such as
{"version":1,"config":{"retention.ms":"1000"}}.

    /config/topics/NAME, /config/brokers/ID, /config/users/NAME, /config/users/NAME/clients/NAME, /config/clients/NAME,
    /config/ips/ADDRESS, with <default> for the defaults

A tool reads such a znode, changes a setting, and writes the whole znode back. To see which settings the tool has
changed, the bridge compares the znode with a private copy of its previous content (see `seen_path`).

The changed settings are sent to the cluster, where they override the current values. All other settings go in the
opposite direction, from the cluster to the znode.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from typing import Final
from urllib.parse import quote

from broker.metadata.image import CLIENT_ID, IP, USER
from zookeeper.bridge.plan import AdminRequest, Alter, Config, Plan, Snapshot
from zookeeper.bridge.tree import (
    SEEN,
    Tree,
    ancestors,
    content,
    create_if_missing,
    remove_recursively,
    write_if_changed,
)
from zookeeper.migration.kazoo_client import Change
from zookeeper.migration.znodes.configs import write_config
from zookeeper.migration.znodes.content import from_path

CHANGES: Final = "/config/changes"
"""The znode under which tools write notifications of changed settings."""
_NAME: Final = r"(?!\.\.?(?:/|$))[^/\0-\x1f\x7f-\x9f\ud800-\uf8ff\ufff0-\uffff]+"
"""A regular expression for the znode names that ZooKeeper accepts."""
_PATH: Final = re.compile(rf"(?:topics|brokers|clients|ips)/{_NAME}|users/{_NAME}(?:/clients/{_NAME})?")
_KINDS: Final = {"users": USER, "clients": CLIENT_ID, "ips": IP}
QUOTA_TYPES: Final = frozenset(_KINDS)


def seen_path(path: str) -> str:
    """Returns the path at which the bridge keeps its copy of the znode `path`.

    The copy has the data that the bridge last processed, so that later edits by a tool can be detected.
    """
    return f"{SEEN}/{quote(path[1:], safe='')}"


def read_config(tree: Tree, path: str) -> dict[str, str]:
    node = tree.get(path)
    config = {} if node is None else content(node.data).get("config")
    if not isinstance(config, dict):
        return {}
    return {name: value for name, value in config.items() if isinstance(value, str)}


def plan_configs(paths: Iterable[str], cluster: Snapshot, tree: Tree) -> Plan:
    """Plans how to synchronize settings and quotas between the cluster and ZooKeeper.

    `paths` are the config znodes that may have changed on either side.
    """
    plan = Plan()
    new: set[str] = set()
    for path in sorted(paths):
        type_, _, name = path.removeprefix("/config/").partition("/")
        if type_ == "topics" and name not in cluster.topics:
            continue  # It is deleted with the topic, or was written before it.
        if type_ == "brokers" and name.isdecimal() and int(name) not in cluster.brokers:
            continue  # Only a broker itself can report and change its settings, so they wait until it is back.
        there, noted = read_config(tree, path), read_config(tree, seen_path(path))
        known = cluster.configs.get(path)
        if known is None and type_ in QUOTA_TYPES and cluster.knows_quotas:
            known = {}
        request = _pending_changes(path, there, noted, known) if path in tree else None
        if request is not None:
            # A rejected change is also recorded as seen, and is then overwritten by the cluster's value.
            note = _update_copy(tree, path, there)
            plan.requests.append(AdminRequest(request, if_done=note, if_refused=note))
            continue
        config = there if known is None else known
        if config != there or (path not in tree and type_ == "topics"):
            folders = [folder for folder in ancestors(path) if folder not in new]
            plan.changes += (change for folder in folders for change in create_if_missing(tree, folder))
            plan.changes += write_if_changed(tree, path, write_config(config))
            new |= {*folders, path}
        plan.changes += _update_copy(tree, path, config)
    return plan


def _pending_changes(path: str, there: Config, noted: Config, known: Config | None) -> Alter | None:
    """Returns the request that applies a tool's edits of a config znode to the cluster, or None if none is needed.

    The tool's edits are the differences between the znode's current content (`there`) and the bridge's copy of the
    previous content (`noted`).

    `known` holds the cluster's current values of these settings, or is None if the bridge has not read them yet. Edits
    that the cluster already has are left out of the request.
    """
    changes = {key: value for key, value in there.items() if noted.get(key) != value}
    deletions = [key for key in noted if key not in there]
    if known is not None:
        changes = {key: value for key, value in changes.items() if known.get(key) != value}
        deletions = [key for key in deletions if key in known]
    return Alter(path, changes, deletions) if changes or deletions else None


def _update_copy(tree: Tree, path: str, config: Config) -> list[Change]:
    """Returns the ZooKeeper writes that update the bridge's private copy of a config znode to `config`.

    If `config` is empty, as for most topics, no copy is kept.
    """
    return [
        *(
            write_if_changed(tree, seen_path(path), write_config(config))
            if config
            else remove_recursively(tree, seen_path(path))
        )
    ]


def noted_path(data: bytes) -> str | None:
    """Returns the path that a notification in /config/changes refers to; None if it is invalid.

    Kafka's tools write {"version":2,"entity_path":"topics/a"}, and older versions write
    {"version":1,"entity_type":"topics","entity_name":"a"}. CMAK writes only the name of a topic.
    """
    try:
        note = json.loads(data)
    except ValueError, RecursionError:
        return None
    if isinstance(note, str):
        note = {"entity_path": f"topics/{note}"}
    elif not isinstance(note, dict):
        return None
    path = note.get("entity_path") or f"{note.get('entity_type')}/{note.get('entity_name')}"
    return f"/config/{path}" if isinstance(path, str) and _PATH.fullmatch(path) else None


def quota_entity(path: str) -> dict[str, str | None]:
    """Converts the path of a config znode to a quota entity, such as `{"user": "alice"}`.

    A name of None stands for the default entity.
    """
    type_, name, *rest = path.removeprefix("/config/").split("/")
    names = {_KINDS[type_]: name} if not rest else {_KINDS[type_]: name, CLIENT_ID: rest[-1]}
    return {kind: from_path(each) for kind, each in names.items()}
