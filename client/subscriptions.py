"""Asks a coordinator which topics the members of its groups read. One request covers many groups."""

from __future__ import annotations

from collections.abc import Mapping

from client import share_groups, streams_groups
from client.client import Client
from client.errors import RefusedError
from client.groups import CLASSIC, CONSUMER, REBALANCING, SHARE, STREAMS, assigned_in, subscribed_in
from protocol.errors import ErrorCode
from protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse
from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse

type Subscriptions = dict[str, set[str] | None]


def ask_subscriptions(client: Client, broker: int, types: Mapping[str, str]) -> Subscriptions:
    """Returns the topics that each group's members read, by group id. `types` maps the ids of the wanted groups to
    their group types.

    A group's value is None if the user may not describe one of the group's topics. A group whose topics are unknown for
    another reason, such as an error or a classic rebalance, is left out. Raises ClientError if the broker does not
    respond.
    """
    found: Subscriptions = {}
    # Brokers before Kafka 3.8 do not report the type of a group.
    if classic := [group for group, kind in types.items() if kind in (CLASSIC, "")]:
        found |= _ask_classic(client, broker, classic)
    if consumer := [group for group, kind in types.items() if kind == CONSUMER]:
        found |= _ask_consumer(client, broker, consumer)
    for group, kind in types.items():
        if kind in (SHARE, STREAMS):
            describe = share_groups.describe_once if kind == SHARE else streams_groups.describe_once
            try:
                members = describe(client, client.coordinator(group), group).members
                found[group] = {topic for member in members for topic in member.topics}
            except RefusedError as error:
                if error.code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                    found[group] = None
    return found


def _ask_classic(client: Client, broker: int, groups: list[str]) -> Subscriptions:
    return {
        group.group_id: {
            topic
            for member in group.members
            for topic in (
                *subscribed_in(member.member_metadata),
                *(each.topic for each in assigned_in(member.member_assignment)),
            )
        }
        for group in client.ask(DescribeGroupsRequest(groups=groups), DescribeGroupsResponse, broker).groups
        if not group.error_code and group.group_state not in REBALANCING
    }


def _ask_consumer(client: Client, broker: int, groups: list[str]) -> Subscriptions:
    found: Subscriptions = {}
    request = ConsumerGroupDescribeRequest(group_ids=groups)
    for group in client.ask(request, ConsumerGroupDescribeResponse, broker).groups:
        if group.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            found[group.group_id] = None
        elif not group.error_code:
            found[group.group_id] = {
                topic
                for member in group.members
                for topic in (
                    *member.subscribed_topic_names,
                    *(each.topic_name for each in member.assignment.topic_partitions),
                    *(each.topic_name for each in member.target_assignment.topic_partitions),
                )
            }
    return found
