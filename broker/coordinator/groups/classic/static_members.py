"""Decides whether a stable group's assignment is still current when a static member rejoins after a restart.

The assignment is outdated in two cases:

- The member now subscribes to different topics.
- One of the member's topics has an unassigned partition. For example, the partition was added while the group's leader
  was down. If the member is the leader, all topics of the group are checked.

Apache Kafka detects neither case, because it compares only the name of the group's selected protocol (KAFKA-12759).
With Apache Kafka, the new topic or partition therefore stays unread.

Only the topics in the member's subscription are compared. The other fields change with every restart: the owned
partitions, the generation, and the user data of sticky assignors and of Kafka Streams. Only groups of consumers are
checked, and metadata that cannot be parsed causes no rebalance.
"""

from __future__ import annotations

from broker.coordinator.groups.classic.classic_group import ClassicGroup
from broker.coordinator.groups.classic.members import ClassicMember, Protocols, subscribed_topics
from broker.metadata.image import TopicsImage


def find_outdated_assignment(
    group: ClassicGroup, member: ClassicMember, protocols: Protocols, image: TopicsImage
) -> str | None:
    """Returns why the group must rebalance when a static member rejoins after a restart, or None if no rebalance is
    needed.

    `member` is the stored member, and `protocols` are from its new JoinGroup.
    """
    if not group.is_consumer_group or group.protocol_name is None:
        return None
    topics = subscribed_topics([next((data for name, data in protocols if name == group.protocol_name), None)])
    stored_topics = subscribed_topics([member.metadata(group.protocol_name)])
    if topics is None or stored_topics is None:
        return None
    if topics != stored_topics:
        return f"the topics of {member.group_instance_id} have changed"
    owned = group.find_assigned()
    if owned is None:
        return None
    # A leader that restarts forgets which partitions it has assigned, also those of the other members' topics.
    watched = topics | (group.subscribed_topics or topics) if group.is_leader(member.member_id) else topics
    for topic in filter(None, map(image.by_name.get, sorted(watched))):
        if unowned := topic.partitions.keys() - owned.get(topic.name, ()):
            return f"{topic.name}-{min(unowned)} has no owner"
    return None
