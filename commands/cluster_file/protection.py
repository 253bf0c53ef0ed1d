"""Plans to protect the topics for which a cluster file declares that. A file never ends a protection.

Topics are protected last, once the file's other changes are visible, so that they store the retention that the file
gives them.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial

from admin import protection
from client.client import Client
from client.errors import ClientError, RefusedError
from client.topics import CLUSTER_DEFAULT, NewTopic, all_topics, create_topics
from commands.cluster_file.changes import Change, Plan
from commands.cluster_file.declarations import Declarations
from config.protection import PROTECTED


def plan_protection(client: Client, wanted: Declarations, plan: Plan, running_brokers: Sequence[int] | None) -> None:
    names = sorted(wanted.protected and wanted.protected - protection.list_protected(client))
    if not names or plan.problems:
        return
    changes = [Change("topic", name, "protect") for name in names]
    # The file's defaults may end the retention hold or the brokers' differences, so `apply` then checks afterwards.
    if plan.withholds or not any(each.kind == "cluster" for each in plan.changes):
        with plan.checking(wanted.topics[names[0]].place, "protecting topics"):
            try:
                _validate(client, names, running_brokers)
            except ClientError as error:
                if not plan.withholds:
                    raise
                # A node applies the rest of its file, and tries again: another node may be starting or upgrading.
                plan.waiting += [f"{each}: {error}" for each in changes]
                return
    plan.changes += changes
    plan.last_steps.append(partial(_protect, client, names, running_brokers))


def _list_brokers(client: Client, names: Collection[str], running_brokers: Sequence[int] | None) -> Collection[int]:
    if running_brokers is None:
        return protection.require_all_brokers(client)
    partitions = (each for topic in all_topics(client) if topic.name in names for each in topic.partitions)
    return {*running_brokers, *(broker for each in partitions for broker in each.replicas)}


def _validate(client: Client, names: Sequence[str], running_brokers: Sequence[int] | None) -> None:
    brokers = _list_brokers(client, names, running_brokers)
    settings = {**protection.read_defaults(client, brokers), PROTECTED: "true"}
    existing = {each.name for each in all_topics(client)}.intersection(names)
    errors = protection.protect_topics(client, protection.read_inherited(client, existing, brokers), validate_only=True)
    new = [NewTopic(name, CLUSTER_DEFAULT, 1, configs=settings) for name in names if name not in existing]
    creation_errors = create_topics(client, new, validate_only=True)
    if refusals := [*errors.values(), *creation_errors.values()]:
        raise protection.explain_refusal(refusals[0])


def _protect(client: Client, names: Sequence[str], running_brokers: Sequence[int] | None) -> None:
    brokers = _list_brokers(client, names, running_brokers)
    inherited = protection.read_inherited(client, names, brokers)
    if refused := protection.protect_topics(client, inherited):
        name, error = next(iter(refused.items()))
        raise RefusedError(error.code, f"topic {name}: {error}")
    protection.await_protection(client, names, brokers, is_protected=True)
