"""Who reads a topic and when it was last used, as sentences and as JSON. No I/O.

A consumer needs no group, so a topic without groups is never called unused.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from admin.effects.readers import Readers
from admin.topic_activity import Activity
from common.listing import some_of


class Usage(NamedTuple):
    running: Sequence[str]
    """The groups and queues whose members read the topic."""
    others: Sequence[str]
    """The other groups with offsets in the topic. They have stopped, read other topics now, or use `assign()`."""
    possible: Sequence[str]
    """The running groups without offsets in the topic whose topics are unknown, as during a rebalance."""
    activity: Activity

    def describe(self) -> Iterator[str]:
        if self.running:
            yield f"It is being read by {some_of(self.running)}."
        if self.others:
            yield f"Groups with offsets in it that are stopped or use assign(): {some_of(self.others)}."
        if self.possible:
            yield f"Possible readers, whose topics are unknown, as during a rebalance: {some_of(self.possible)}."
        if not (self.running or self.others or self.possible):
            yield "No group was found for it, but consumers without a group may read it."
        yield self.activity.describe()

    def to_json(self) -> dict[str, object]:
        groups = [{"group": group, "is_running": True} for group in self.running]
        groups += [{"group": group, "is_running": False} for group in self.others]
        return {"groups": groups, "possible_groups": list(self.possible), **self.activity.to_json()}


def list_usage(readers: Readers, activity: Mapping[str, Activity]) -> dict[str, Usage]:
    """Returns the usage of each topic in `activity`. The readers must have been found `with_members`."""
    committed: dict[str, set[str]] = {topic: set() for topic in activity}
    subscribed: dict[str, set[str]] = {topic: set() for topic in activity}
    for reader in readers.groups:
        for topic in {each.topic for each in reader.offsets} & committed.keys():
            committed[topic].add(reader.id)
    for group, topics in readers.members.items():
        for topic in subscribed.keys() & (topics or ()):
            subscribed[topic].add(group)
    undecided = {group for group, topics in readers.members.items() if topics is None}

    def summarize(topic: str) -> Usage:
        running = subscribed[topic] | (committed[topic] & undecided)  # A rebalance mostly keeps a group's topics.
        return Usage(sorted(running), sorted(committed[topic] - running), sorted(undecided - running), activity[topic])

    return {topic: summarize(topic) for topic in activity}
