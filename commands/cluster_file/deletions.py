"""Adds to the changes of `apply` which records they delete now."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from admin.effects.deletions import Deletions
from admin.effects.settings import predict_settings, select_deleting
from client.client import Client
from client.configs import TOPIC, Resource
from commands.cluster_file.changes import Change
from commands.cluster_file.topics import CLUSTER
from commands.terminal.rows import Row


def predict_changes(client: Client, changes: Sequence[Change]) -> Deletions | None:
    """Returns None unless a change is risky because it keeps less."""
    if not any(map(_keeps_less, changes)):
        return None
    # The harmless changes count too, since a topic's new retention protects it from a shorter default.
    values: dict[Resource, dict[str, str | None]] = {}
    for each in changes:
        if (resource := _find_resource(each)) is not None:
            values.setdefault(resource, {})[each.action] = each.new
    return predict_settings(client, values)


def list_rows(changes: Sequence[Change], deletions: Deletions | None) -> Iterator[Row]:
    """Yields a row for each change. A risky one has the numbers of its topic, or for the cluster those of all."""
    topics = {each.topic: each.to_json() for each in deletions.topics} if deletions else {}
    for each in changes:
        if deletions is None or not _keeps_less(each):
            yield each._asdict()
        else:
            names = topics if each.kind == "cluster" else topics.keys() & {each.name}
            yield {**each._asdict(), "deletions": [topics[name] for name in names]}


def _find_resource(change: Change) -> Resource | None:
    return {"topic": Resource(TOPIC, change.name), "cluster": CLUSTER}.get(change.kind)


def _keeps_less(change: Change) -> bool:
    resource = _find_resource(change)
    return bool(change.risk and resource and select_deleting({resource: {change.action: change.new}}))
