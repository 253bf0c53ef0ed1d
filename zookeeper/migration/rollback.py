"""Plans the znode changes that roll back a migration from ZooKeeper. Afterwards the old, ZooKeeper-based brokers can
resume from the cluster's current state.

The desired znodes are built from the KRaft metadata, and only their differences from the existing znodes are written.
So an interrupted rollback continues where it stopped. /controller, which locks old brokers out, is removed last.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Final, NamedTuple

from broker.metadata.image import CLUSTER_DEFAULT, USER, MetadataImage, QuotaEntity, ScramCredential
from config.zookeeper import COMPATIBLE_RELEASE
from protocol.records.batch import NO_PRODUCER_ID
from protocol.sasl.scram import MECHANISMS, MECHANISMS_BY_TYPE
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.kazoo_client import ANY_VERSION, Change
from zookeeper.migration.old_cluster import FIRST_RELEASE_WITH_TOPIC_IDS, release_number
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes import acls, quotas
from zookeeper.migration.znodes.acls import acl_nodes
from zookeeper.migration.znodes.cluster import (
    CONTROLLER,
    CONTROLLER_EPOCH,
    PRODUCER_IDS,
    producer_id_node,
    read_next_producer_id,
)
from zookeeper.migration.znodes.configs import (
    BROKER_CONFIGS,
    TOPIC_CONFIGS,
    Secrets,
    config_nodes,
    read_config,
    write_config,
)
from zookeeper.migration.znodes.quotas import QUOTAS, entities, is_quota, path_of, quota_texts
from zookeeper.migration.znodes.scram import credential_text
from zookeeper.migration.znodes.tokens import TOKENS, token_nodes
from zookeeper.migration.znodes.topics import DELETED_TOPICS, REASSIGNMENTS, TOPICS, topic_nodes

ROOTS: Final = (
    TOPICS,
    TOPIC_CONFIGS,
    BROKER_CONFIGS,
    quotas.USERS,
    quotas.CLIENTS,
    quotas.ADDRESSES,
    *acls.KINDS,
    TOKENS,
    DELETED_TOPICS,
)
"""The znodes whose subtrees hold the cluster's metadata, and which a rollback rewrites."""


class Rollback(NamedTuple):
    changes: list[Change]
    left_out: list[str]
    """The paths of the znodes that the rollback skips, because the old brokers' release does not support them."""


def plan_rollback(tree: Tree, image: MetadataImage, last_epoch: int, secrets: Secrets) -> Rollback:
    """Plans the znode changes that write the cluster's current metadata back to ZooKeeper.

    `last_epoch` is the metadata quorum's last epoch. Raises MigrationError if the cluster cannot be rolled back.
    """
    if COMPATIBLE_RELEASE not in image.configs.of(CLUSTER_DEFAULT):
        raise MigrationError(
            "the cluster cannot be rolled back: its migration was made final (--finalize), and its nodes may have "
            "written files that the old brokers cannot read"
        )
    # Brokers create the roots that their release knows.
    wanted, left_out = {}, []
    for path, data in _nodes(tree, image, last_epoch, secrets):
        root = next((root for root in ROOTS if path.startswith(f"{root}/")), None)
        if root is None or root in tree:
            wanted[path] = data
        else:
            left_out.append(path)
    changes = [*_removals(tree, wanted), *_writes(tree, wanted), Change(CONTROLLER, None)]
    return Rollback(changes, left_out)


def describe_rollback(tree: Tree, image: MetadataImage, back: Rollback) -> Iterator[str]:
    """Yields lines that describe a rollback's znode changes, and what the user must then do on the brokers' hosts."""
    now, before = image.topics.by_name.keys(), set(tree.children(TOPICS))
    yield f"topics       {len(now)}: {len(now - before)} new, {len(before - now)} deleted since"
    yield f"znodes       {len(back.changes)} to be changed"
    for path in back.left_out:
        yield f"note: old brokers do not support {path}"
    release = image.configs.of(CLUSTER_DEFAULT)[COMPATIBLE_RELEASE]
    if release_number(release) < release_number(FIRST_RELEASE_WITH_TOPIC_IDS):
        yield (
            f"note: before the old brokers are upgraded to Kafka {FIRST_RELEASE_WITH_TOPIC_IDS} or later, remove "
            "partition.metadata from all partitions: find LOG_DIR -name partition.metadata -delete"
        )


def _nodes(tree: Tree, image: MetadataImage, last_epoch: int, secrets: Secrets) -> Iterator[tuple[str, bytes]]:
    topics = [*image.topics.by_name.values()]
    own_keys = {COMPATIBLE_RELEASE}
    yield from chain(
        topic_nodes(tree, topics, last_epoch),
        config_nodes(tree, image.configs.resources, image.topics.by_name, image.cluster.brokers, secrets, own_keys),
        user_nodes(tree, image.client_quotas.entities, image.scram.credentials),
        acl_nodes(image.acls.acls.values()),
        token_nodes(tree, image.delegation_tokens.tokens),
    )
    next_producer_id = image.producer_ids.next_producer_id
    if next_producer_id not in (NO_PRODUCER_ID, read_next_producer_id(tree)):
        yield PRODUCER_IDS, producer_id_node(next_producer_id)
    yield CONTROLLER_EPOCH, str(last_epoch).encode()


def _removals(tree: Tree, wanted: dict[str, bytes]) -> Iterator[Change]:
    """Yields the deletions of the metadata znodes that are not in `wanted`, each znode before its parent."""
    needed = {parent for path in wanted for parent in _parents(path)}
    for root in ROOTS:
        there = [path for path, _ in tree.below(root)]
        yield from (Change(path, None) for path in reversed(there) if path not in wanted and path not in needed)
    if REASSIGNMENTS in tree and REASSIGNMENTS not in wanted:
        yield Change(REASSIGNMENTS, None)


def _writes(tree: Tree, wanted: dict[str, bytes]) -> Iterator[Change]:
    made: set[str] = set()
    for path, data in wanted.items():
        for parent in _parents(path):
            is_ours = any(parent.startswith(f"{root}/") for root in ROOTS)
            if is_ours and parent not in tree and parent not in made and parent not in wanted:
                made.add(parent)
                yield Change(parent, b"")
        node = tree.get(path)
        if node is None:
            yield Change(path, data)
        elif not _is_same(node.data, data):
            yield Change(path, data, ANY_VERSION)


def _parents(path: str) -> list[str]:
    """Returns the paths of a znode's ancestors, from the top down."""
    parts = path.split("/")
    return ["/".join(parts[:end]) for end in range(2, len(parts))]


def _is_same(there: bytes, wanted: bytes) -> bool:
    if there == wanted:
        return True
    try:
        return bool(json.loads(there) == json.loads(wanted))
    except ValueError:
        return False


def user_nodes(
    tree: Tree,
    quotas: Mapping[QuotaEntity, Mapping[str, float]],
    credentials: Mapping[tuple[int, str], ScramCredential],
) -> Iterator[tuple[str, bytes]]:
    """Yields (path, data) for the config znode of each user, client or IP address that has quotas or SCRAM credentials.

    An existing config znode is yielded even if no quotas or credentials are left for it. For example, a user's only
    quota was deleted after the migration. The user's znode is then yielded without that quota, so that the rollback
    deletes the quota in ZooKeeper too. Settings other than quotas and credentials stay in the znode.
    """
    configs: dict[str, dict[str, str]] = {}
    for path, _ in entities(tree):
        there = read_config(tree, path)
        configs[path] = {name: value for name, value in there.items() if name not in QUOTAS and name not in MECHANISMS}
    for entity, values in quotas.items():
        path = path_of(entity)
        there = read_config(tree, path)
        same = {name: text for name, text in there.items() if name in values and is_quota(text, values[name])}
        configs.setdefault(path, {}).update({**quota_texts(values), **same})
    for (mechanism, user), credential in credentials.items():
        config = configs.setdefault(path_of(((USER, user),)), {})
        config[MECHANISMS_BY_TYPE[mechanism].name] = credential_text(credential)
    for path, config in configs.items():
        node = tree.get(path)
        # A user whose clients alone have quotas has a node without data.
        is_same = node is not None and config == read_config(tree, path)
        yield path, node.data if node is not None and is_same else write_config(config)
