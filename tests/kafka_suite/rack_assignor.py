"""A node with one more assignor, for the test of Kafka that brings its own as a Java class.

That test shows that the coordinator tells an assignor the racks of members and replicas, and assigns anew when replicas
move. This assignor follows the same rule as the test's: a partition goes to the member in the rack of its replica.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Final
from unittest.mock import patch

from barnabas.__main__ import main
from broker.coordinator.groups.consumer.assignors.assignment import Assignment, MemberSubscription, TopicMetadata
from broker.coordinator.groups.consumer.assignors.assignors import ASSIGNORS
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


if __name__ == "__main__":
    with (
        patch.dict(ASSIGNORS, {RackAssignor.name: RackAssignor()}),
        patch("config.assignors.SERVED_ASSIGNORS", tuple(ASSIGNORS)),
    ):
        sys.exit(main())
