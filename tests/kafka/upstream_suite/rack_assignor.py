"""A node with one more assignor, for the tests of Kafka that bring their own as a Java class.

These tests show that the coordinator knows the racks of members and replicas, and assigns anew when replicas move. This
assignor follows the same rule as theirs: a partition goes to the member in the rack of its replica. Share groups have
no table of assignors, so it replaces their only one.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from typing import Final
from unittest.mock import patch

from barnabas.__main__ import main
from broker.coordinator.groups.consumer.assignors.assignors import (
    ASSIGNORS,
    Assignment,
    MemberSubscription,
    TopicMetadata,
)
from broker.coordinator.groups.modern.assignments import Partitions
from broker.coordinator.groups.share import heartbeats
from broker.coordinator.groups.share.assignor import Subscriber
from broker.coordinator.groups.share.members import ShareMember
from protocol.ids import Uuid

JAVA_CLASS: Final = "org.apache.kafka.clients.consumer.RackAwareAssignor"


class RackAssignor:
    name = JAVA_CLASS.removesuffix("Assignor").lower()
    """The node reads the name of the class so."""

    def assign(self, members: Mapping[str, MemberSubscription], topics: Mapping[Uuid, TopicMetadata]) -> Assignment:
        assigned: Assignment = {member_id: {} for member_id in members}
        for member_id, member in members.items():
            for topic in member.topics:
                near = frozenset(index for index, racks in enumerate(topics[topic].racks) if member.rack_id in racks)
                if near:
                    assigned[member_id][topic] = near
        return assigned


class RackHeartbeat(heartbeats._Heartbeat):
    def _assign(self, updated: ShareMember, epoch: int) -> Partitions:
        members, topics = {**self._group.members, updated.member_id: updated}, self._groups.topics

        def near(member: Subscriber, assignable: Partitions) -> Partitions:
            found = {}
            for topic in member.topics & assignable.keys():
                racks, rack = topics.metadata(topics.image.by_id[topic]).racks, members[member.member_id].rack_id
                if indexes := frozenset(index for index in assignable[topic] if rack in racks[index]):
                    found[topic] = indexes
            return found

        def assign(subscribers: Sequence[Subscriber], assignable: Partitions) -> dict[str, Partitions]:
            return {member.member_id: near(member, assignable) for member in subscribers}

        with patch.object(heartbeats, "assign", assign):
            return super()._assign(updated, epoch)


if __name__ == "__main__":
    with (
        patch.dict(ASSIGNORS, {RackAssignor.name: RackAssignor()}),
        patch("config.assignors.SERVED_ASSIGNORS", tuple(ASSIGNORS)),
        patch.object(heartbeats, "_Heartbeat", RackHeartbeat),
    ):
        sys.exit(main())
