"""Three scripted brokers that are healthy, until a test changes their statuses or lets them hang."""

import json
from contextlib import ExitStack, contextmanager
from functools import partial

from admin.diagnosis.collector import SnapshotCollector
from client.addresses import Address
from client.settings import Settings
from protocol.apis import response_class
from protocol.errors import ErrorCode
from protocol.extensions.node_status import Selection, find_status
from protocol.extensions.tags import Tag, encode_tag, read_tag
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.wire import api_key
from tests.unit.client.scripted_broker import ScriptedBroker

IDS = (1, 2, 3)
APIS = {2: 7, 3: 9, 16: 5, 32: 4, 35: 4, 55: 0, 60: 2, 61: 0, 65: 0, 66: 0}


class ScriptedCluster:
    def __init__(self):
        self.brokers = {each: ScriptedBroker(APIS, partial(self._answer, each)) for each in IDS}
        self.statuses = {each: {} for each in IDS}
        """By key: a text, a value to send as JSON, or an ErrorCode that fails the response."""
        self.tags = {each: {} for each in IDS}
        """The tagged fields of ListGroups."""
        self.intercept = lambda broker, request: None
        """May block, or return another response."""

    @contextmanager
    def running(self):
        with ExitStack() as stack:
            for each in self.brokers.values():
                stack.enter_context(each.running())
            yield self

    def collect(self, settings=None):
        addresses = [Address("127.0.0.1", each.port) for each in self.brokers.values()]
        return SnapshotCollector(addresses, settings or Settings()).run()

    def _answer(self, broker, request):
        if (response := self.intercept(broker, request)) is not None:
            return response
        match request:
            case MetadataRequest():
                return self._describe_metadata()
            case DescribeConfigsRequest():
                return DescribeConfigsResponse(results=[self._describe(broker, each) for each in request.resources])
            case DescribeLogDirsRequest():
                directory = DescribeLogDirsResponse.DescribeLogDirsResult(log_dir="/data")
                return DescribeLogDirsResponse(results=[directory])
            case DescribeQuorumRequest():
                quorum = DescribeQuorumResponse.PartitionData(leader_id=3)
                return DescribeQuorumResponse(topics=[DescribeQuorumResponse.TopicData(partitions=[quorum])])
            case ListGroupsRequest():
                response = ListGroupsResponse()
                for tag in (Tag.GROUP_LAG, Tag.GROUP_BACKLOGS):
                    if read_tag(request, tag) is not None:
                        encode_tag(response, tag, self.tags[broker].get(tag, []))
                return response
        return response_class(api_key(request))()

    def _describe_metadata(self):
        """Each broker leads one partition."""
        brokers = [
            MetadataResponse.MetadataResponseBroker(node_id=number, host="127.0.0.1", port=each.port)
            for number, each in self.brokers.items()
        ]
        partitions = [
            MetadataResponse.MetadataResponsePartition(
                partition_index=each - 1, leader_id=each, replica_nodes=list(IDS), isr_nodes=list(IDS)
            )
            for each in IDS
        ]
        topic = MetadataResponse.MetadataResponseTopic(name="orders", partitions=partitions)
        return MetadataResponse(brokers=brokers, topics=[topic])

    def _describe(self, broker, resource):
        result = DescribeConfigsResponse.DescribeConfigsResult(
            resource_type=resource.resource_type, resource_name=resource.resource_name
        )
        for key, value in {"process.roles": "broker", **self.statuses[broker]}.items():
            is_listed = (status := find_status(key)) is None or status.selection is Selection.LISTED
            if not (key in resource.configuration_keys if resource.configuration_keys else is_listed):
                continue
            if isinstance(value, ErrorCode):
                result.error_code = value
            text = value if isinstance(value, str) else json.dumps(value)
            result.configs.append(
                DescribeConfigsResponse.DescribeConfigsResourceResult(name=key, value=text, config_source=5)
            )
        return result
