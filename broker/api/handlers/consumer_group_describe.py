"""ConsumerGroupDescribe (API key 69), versions 0-1: consumer groups with their members and assignments (KIP-848).

If the consumer protocol is disabled, clients must use DescribeGroups for these groups instead. Counterpart:
KafkaApis.handleConsumerGroupDescribe.
"""

from __future__ import annotations

from collections.abc import Iterator

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_descriptions import describe_visible_groups
from protocol.errors import ApiError, ErrorCode
from protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse

Group = ConsumerGroupDescribeResponse.DescribedGroup


def handle(request: ConsumerGroupDescribeRequest, context: RequestContext) -> HandlerResult:
    if not context.node.groups.settings.serves_consumer_protocol():
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
    describe = context.node.groups.consumer.describe
    return describe_visible_groups(
        request, context, describe, _topics, Group, lambda groups: ConsumerGroupDescribeResponse(groups=groups)
    )


def _topics(group: Group) -> Iterator[str]:
    for member in group.members:
        for assignment in (member.assignment, member.target_assignment):
            for each in assignment.topic_partitions:
                yield each.topic_name
