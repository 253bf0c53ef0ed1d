"""Builds the znodes of users, clients and addresses in /config, which quotas.py and scram.py read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from broker.metadata.image import USER, QuotaEntity, ScramCredential
from protocol.sasl.scram import MECHANISMS, MECHANISMS_BY_TYPE
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.configs import read_config, write_config
from zookeeper.migration.znodes.quotas import QUOTAS, entities, is_quota, path_of, quota_texts
from zookeeper.migration.znodes.scram import credential_text


def user_nodes(
    tree: Tree,
    quotas: Mapping[QuotaEntity, Mapping[str, float]],
    credentials: Mapping[tuple[int, str], ScramCredential],
) -> Iterator[tuple[str, bytes]]:
    """Yields the znodes of all entities that have or had quotas or credentials. Their other settings are kept."""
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
