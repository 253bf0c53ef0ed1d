"""Tries all event sequences, breadth-first. States that differ only in the numbers of their brokers are one."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from typing import NamedTuple

from protocol.constants import NO_LEADER
from tests.faults.elections import invariants
from tests.faults.elections.controller import Metadata
from tests.faults.elections.model import Event, Model, State, apply_event


class Exploration(NamedTuple):
    states: int
    transitions: int
    is_complete: bool = False
    """Whether longer sequences would reach no other state."""
    violation: str | None = None
    """The broken rule, and a shortest sequence of events that breaks it."""


class _Step(NamedTuple):
    before: State
    event: Event
    order: tuple[int, ...]
    """The numbers that the brokers of the next state had in `before`."""


def explore(
    brokers: int, directories: int, depth: int, checks: Sequence[invariants.Invariant] = invariants.ALL
) -> Exploration:
    model = Model(brokers, directories)
    reached: dict[State, _Step | None] = dict.fromkeys(model.initial_states())
    frontier, transitions = list(reached), 0
    for remaining in reversed(range(depth)):
        following = []
        for state in frontier:
            for event in model.events(state):
                after = apply_event(state, event)
                transitions += 1
                for check in checks:
                    if problem := check(state, event, after):
                        trace = _format_trace(reached, _Step(state, event, ()))
                        return Exploration(len(reached), transitions, violation=f"{problem}: {trace}")
                if after not in reached:
                    after, order = _normalize(after)
                    if after not in reached:
                        reached[after] = _Step(state, event, order) if remaining else None
                        following.append(after)
        frontier = following
        if not frontier:
            break
    return Exploration(len(reached), transitions, is_complete=not frontier)


def _normalize(state: State) -> tuple[State, tuple[int, ...]]:
    """Numbers the replicas in their order, and then the other brokers by their states."""
    metadata, brokers = state.metadata, state.brokers
    others = [each for each in range(len(brokers)) if each not in metadata.replicas]
    others.sort(key=lambda each: (metadata.statuses[each], brokers[each]))
    order = (*metadata.replicas, *others)
    return State(_renumber(metadata, order), tuple(brokers[each] for each in order), state.leader_min_isr), order


@cache
def _renumber(metadata: Metadata, order: tuple[int, ...]) -> Metadata:
    number = order.index
    return metadata._replace(
        replicas=tuple(map(number, metadata.replicas)),
        leader=NO_LEADER if metadata.leader == NO_LEADER else number(metadata.leader),
        isr=tuple(sorted(map(number, metadata.isr))),
        elr=tuple(map(number, metadata.elr)),
        last_known=tuple(map(number, metadata.last_known)),
        adding=tuple(sorted(map(number, metadata.adding))),
        removing=tuple(sorted(map(number, metadata.removing))),
        statuses=tuple(metadata.statuses[each] for each in order),
    )


def _format_trace(reached: dict[State, _Step | None], last: _Step) -> str:
    steps = [last]
    while (previous := reached[steps[0].before]) is not None:
        steps.insert(0, previous)
    first = steps[0].before.metadata
    names = list("ABCDEFGHIJ")
    replicas = ",".join(names[each] for each in first.replicas)
    parts = [f"replicas {replicas}, min ISR {first.min_isr}, ELR {'on' if first.has_elr else 'off'}"]
    for step in steps:
        parts.append(step.event.text.format(",".join(names[each] for each in step.event.brokers)))
        names = [names[each] for each in step.order]
    return "; ".join(parts)
