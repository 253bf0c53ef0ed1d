"""Random groups, and the text format in which groups and their partitions are passed to Apache Kafka's assignors."""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final, NamedTuple

from broker.coordinator.groups.consumer.assignors.assignors import ASSIGNORS, MemberSubscription, TopicMetadata
from broker.environment.time_slicing import group_by
from protocol.ids import Uuid

COUNTS: Final = (0, 1, 2, 3, 7, 16)
RECORDED: Final = Path(__file__).parents[1] / "unit/broker/coordinator/groups/consumer/assignors/recorded.txt"
"""Groups, each with the answer of Apache Kafka in the next line."""

Partitions = Mapping[Uuid, frozenset[int]]


class Group(NamedTuple):
    assignor: str
    topics: dict[Uuid, TopicMetadata]
    members: dict[str, MemberSubscription]

    def assigned(self) -> dict[str, dict[Uuid, frozenset[int]]]:
        return ASSIGNORS[self.assignor].assign(self.members, self.topics)


def topic_id(number: int) -> Uuid:
    return Uuid(number.to_bytes(16, "big"))


def subscriber(
    member_id: str, topics: Iterable[Uuid], instance_id: str | None = None, assigned: Partitions | None = None
) -> MemberSubscription:
    return MemberSubscription(member_id, instance_id, None, frozenset(topics), assigned or {})


def group_of(line: str) -> Group:
    assignor, counts, *members = line.split(" ")
    topics = {topic_id(number): TopicMetadata(int(count), ()) for number, count in enumerate(counts.split(","))}
    return Group(assignor, topics, {member.member_id: member for member in map(_member_of, members)})


def _member_of(word: str) -> MemberSubscription:
    member_id, instance_id, topics, assigned = word.split("/")
    subscribed = [topic_id(int(topic)) for topic in topics.split(",") if topic]
    return subscriber(member_id, subscribed, None if instance_id == "-" else instance_id, partitions_of(assigned))


def partitions_of(text: str) -> dict[Uuid, frozenset[int]]:
    parts = [part.split(":") for part in text.split(";") if part]
    return {topic_id(int(topic)): frozenset(map(int, partitions.split(","))) for topic, partitions in parts}


def line_of(group: Group) -> str:
    counts = ",".join(str(topic.partition_count) for topic in group.topics.values())
    return " ".join([group.assignor, counts, *map(_word, group.members.values())])


def _word(member: MemberSubscription) -> str:
    topics = ",".join(str(int.from_bytes(topic)) for topic in sorted(member.topics))
    return f"{member.member_id}/{member.instance_id or '-'}/{topics}/{text_of(member.assigned)}"


def text_of(assigned: Partitions) -> str:
    return ";".join(
        f"{int.from_bytes(topic)}:{','.join(map(str, sorted(partitions)))}"
        for topic, partitions in sorted(assigned.items())
    )


def answer_of(assigned: Mapping[str, Partitions]) -> str:
    return " ".join(f"{member_id}/{text_of(partitions)}" for member_id, partitions in assigned.items())


def random_group(assignor: str, chance: random.Random, members_max: int = 8) -> Group:
    """Returns a group whose partitions are assigned at random, or as the assignor gave them to other members."""
    topics = {topic_id(number): TopicMetadata(chance.choice(COUNTS), ()) for number in range(chance.randint(1, 6))}
    subscriptions = [
        frozenset(chance.sample(sorted(topics), chance.randint(0, len(topics))))
        for _ in range(chance.choice((1, 1, 2, 9)))
    ]
    members = {
        f"m{number}": _drawn_member(f"m{number}", subscriptions, chance)
        for number in chance.sample(range(99), chance.randint(1, members_max))
    }
    for topic, metadata in topics.items():
        owners = [chance.choice([*members, *members, None]) for _ in range(metadata.partition_count)]
        for member_id, partitions in group_by(range(len(owners)), owners.__getitem__).items():
            if member_id is not None:
                member = members[member_id]
                members[member_id] = member._replace(assigned={**member.assigned, topic: frozenset(partitions)})
    group = Group(assignor, topics, members)
    if chance.random() < 0.3:
        return group
    assigned = group.assigned()
    members = {
        member_id: member._replace(topics=chance.choice([member.topics, *subscriptions]), assigned=assigned[member_id])
        for member_id, member in members.items()
        if chance.random() < 0.8
    }
    for newcomer in ("n0", "n1")[chance.randint(0, 2) :]:
        members[newcomer] = _drawn_member(newcomer, subscriptions, chance)
    return Group(assignor, topics, members) if members else group


def _drawn_member(member_id: str, subscriptions: list[frozenset[Uuid]], chance: random.Random) -> MemberSubscription:
    return subscriber(member_id, chance.choice(subscriptions), chance.choice((None, f"i{chance.randrange(10**6)}")))
