"""Explains why a streams group is not ready or cannot start, and which of its tasks are waiting."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from admin.diagnosis.finding import some
from admin.streams_partitions import RESET_ADVICE, describe_mismatch
from client.advice import command
from client.groups import EMPTY, NOT_READY, Group, Topology
from common.quantities import pluralize

TASKS_NAMED: Final = 10
_ONLY_MISSING: Final = "Internal topics are missing"
_WRONG_SIZE: Final = "Existing topic"
_WITH_CAUSE: Final = "Creation failed"


class WaitingTask(msgspec.Struct, kw_only=True):
    """In a streams group, an active task that is assigned to a member, but that the member does not own yet."""

    task: str
    target: str
    holder: str | None
    """The member that still owns the task, and must revoke it first."""


class StreamsFacts(msgspec.Struct, kw_only=True):
    topology_epoch: int
    not_ready: str | None
    """Why the group is in the NotReady state; None in other states."""
    outdated: list[str]
    """The members that run an older topology."""
    waiting: list[WaitingTask]
    warming_up: list[str]
    cannot_start: str | UnsetType = UNSET
    """Why a group without members would not be ready. An application stops by itself after a while in that state."""


def collect_facts(group: Group, topology: Topology, status: str | None) -> StreamsFacts:
    """Gathers the facts about a streams group.

    `status` is the coordinator's own explanation of why the group is not ready, or None if that is unavailable.
    """
    workers = [(each.name, each.worker) for each in group.members if each.worker is not None]
    holders = {task: name for name, worker in workers for task in worker.tasks.active}
    return StreamsFacts(
        topology_epoch=topology.epoch,
        not_ready=why_not_ready(topology, status) if group.state == NOT_READY else None,
        outdated=[name for name, worker in workers if worker.topology_epoch < topology.epoch],
        waiting=[
            WaitingTask(task=str(task), target=name, holder=holders.get(task))
            for name, worker in workers
            for task in sorted({*worker.target.active} - {*worker.tasks.active})
        ],
        warming_up=[f"{task} on {name}" for name, worker in workers for task in worker.tasks.warmup],
        cannot_start=why_not_ready(topology, status) if group.state == EMPTY and _is_unfit(topology, status) else UNSET,
    )


def _is_unfit(topology: Topology, status: str | None) -> bool:
    """Missing internal topics do not count, because the next start creates them."""
    is_reported = status is not None and not status.startswith(_ONLY_MISSING)
    return is_reported or bool(topology.missing(topology.sources) or describe_mismatch(topology))


def why_not_ready(topology: Topology, status: str | None = None) -> str:
    """Returns the likely reason why a streams group is not ready.

    `status` is the coordinator's own explanation. It can be None, because Kafka's protocol sends it only to the group's
    members. The reason is then inferred from which of the topology's topics exist.
    """
    if missing := topology.missing(topology.sources):
        create = command("topic", "create", names=missing[:1])
        return f"it reads {some(missing)}, which {'does' if len(missing) == 1 else 'do'} not exist (`{create}`)"
    # A reset does not help if the coordinator has found another problem first, such as a join of unequal topics.
    if (mismatch := describe_mismatch(topology)) and (not status or status.startswith(_WRONG_SIZE)):
        return f"{mismatch}. To run the application again, {RESET_ADVICE}"
    missing = topology.missing(topology.internal)
    if status and not (missing and status.startswith(_ONLY_MISSING) and _WITH_CAUSE not in status):
        return f"its coordinator reports: {status.rstrip('.')}"
    counts = some(f"{topic} has {count}" for topic, count in sorted(topology.partitions.items()))
    unfit = f"the partition counts do not match its topology ({counts})"
    if missing:
        return (
            f"its coordinator has not created {some(missing)}. Possible causes: the application lacks permission to "
            f"create topics, there are too few brokers for their replicas, or {unfit}"
        )
    return unfit if topology.inputs else "its coordinator has no topology for it; check the application's log"


def sentences(facts: StreamsFacts) -> Iterator[str]:
    if facts.not_ready is not None:
        yield f"No task is running, because {facts.not_ready}."
    if facts.cannot_start is not UNSET:
        yield f"With its last topology, the application cannot run, because {facts.cannot_start}."
    if facts.outdated:
        yield f"Members with a topology before epoch {facts.topology_epoch} get no new tasks: {some(facts.outdated)}."
    for each in facts.waiting[:TASKS_NAMED]:
        step = "its next heartbeat" if each.holder is None else f"{each.holder} to revoke it"
        yield f"Task {each.task} is moving to {each.target}, which is waiting for {step}."
    if more := len(facts.waiting[TASKS_NAMED:]):
        yield f"The group has {pluralize(more, 'more task')} waiting."
    if facts.warming_up:
        yield f"These tasks are restoring their state before they move: {some(facts.warming_up)}."
