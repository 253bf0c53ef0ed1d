"""The rules that must hold after each event. Each function returns the violation, or None."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

from broker.metadata.partitions import without
from protocol.constants import NO_LEADER
from tests.faults.elections.controller import Metadata, Status
from tests.faults.elections.model import ONLINE, Event, Log, LogLocation, State

Invariant = Callable[[State, Event, State], str | None]


def check_leader(before: State, event: Event, after: State) -> str | None:
    leader = after.metadata.leader
    if leader != NO_LEADER:
        broker = after.brokers[leader]
        if broker.log is not Log.COMPLETE or broker.place is not LogLocation.PRESENT:
            return "the leader lacks acknowledged records"
    return None


def check_candidates(before: State, event: Event, after: State) -> str | None:
    """Finds a wrong election some events before it happens, whatever the order of the replicas."""
    metadata = after.metadata
    for number in (*metadata.isr, *metadata.elr, *metadata.last_known):
        broker = after.brokers[number]
        if broker.place is LogLocation.PRESENT:
            is_last_resort = number not in metadata.isr and number not in metadata.elr
            lacks_records = broker.log > (Log.TRUNCATED if is_last_resort else Log.COMPLETE)
        else:
            lacks_records = metadata.directory(number) in ONLINE and metadata.statuses[number] != Status.UNREGISTERED
        if lacks_records:
            return "a replica that lacks acknowledged records could be elected"
    return None


def check_nothing_is_forgotten(before: State, event: Event, after: State) -> str | None:
    """A forgotten replica makes the controller fall back on one that has stopped uncleanly."""
    old, new = before.metadata, after.metadata
    if (old.isr == new.isr and old.elr == new.elr) or event.is_unclean_requested or not (old.has_elr and new.has_elr):
        return None
    if len(new.isr) >= min(new.min_isr, len(new.replicas)) and not event.decision.is_unclean_election:
        return None
    for number in without((*old.isr, *old.elr), (*new.isr, *new.elr, *event.suspects)):
        if new.directory(number) in ONLINE:
            return "a replica with all acknowledged records is no longer eligible"
    return None


def check_availability(before: State, event: Event, after: State) -> str | None:
    return _check_availability(after.metadata)


@cache
def _check_availability(metadata: Metadata) -> str | None:
    candidates = metadata.isr or metadata.elr or metadata.last_known
    if not candidates or not set(candidates) <= set(metadata.replicas):
        return "the partition waits for a replica that it does not have"
    available = [
        each for each in candidates if metadata.statuses[each] is Status.ACTIVE and metadata.directory(each) in ONLINE
    ]
    if metadata.leader not in (available or [NO_LEADER]):
        return "the leader is not one of the available candidates"
    return None


def check_reassignment(before: State, event: Event, after: State) -> str | None:
    metadata = after.metadata
    if event.target is not None and (
        set(without(metadata.replicas, metadata.removing)) != set(event.target)
        or not set(metadata.adding) <= set(event.target)
    ):
        return "the reassignment cannot end at its target"
    return None


ALL: tuple[Invariant, ...] = (
    check_leader,
    check_candidates,
    check_nothing_is_forgotten,
    check_availability,
    check_reassignment,
)
