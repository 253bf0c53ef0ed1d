"""Reads the cluster's state for `/can-stop`. The node uses its own metadata, and also asks the other nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence, Set
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Environment
from broker.metadata.dynamic_config import MIN_INSYNC_REPLICAS
from broker.metadata.image import MetadataImage
from broker.metadata.registrations import BrokerRegistration, Endpoint
from broker.network.broker_links import BrokerLinks
from client.availability.rules import POLL_S, PartitionState
from client.availability.stop_check import RegisteredBroker
from client.broker_status import build_status_request, read_status
from client.cluster import Quorum, describe_quorum_request
from client.errors import ClientError, RefusedError
from client.log_dirs import Directory, read_directories
from config.node_config import NodeConfig
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.node_health import HEALTH_STATUS_KEY, HealthReport, HealthStatus
from protocol.messages.describe_configs import DescribeConfigsResponse
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from protocol.messages.describe_quorum import DescribeQuorumResponse

if TYPE_CHECKING:
    from broker.node.node import Node

BROKER_TIMEOUT_S: Final = 5.0
_PLAINTEXT: Final = 0


class UnknownStateError(Exception):
    """This node cannot determine the cluster state that `/can-stop` needs."""


class NodeSource:
    """Reads the cluster's state for `/can-stop`. Implements `ClusterSource`; the caller must apply a timeout."""

    def __init__(self, node: Node, config: NodeConfig, environment: Environment, stopping: Set[int]) -> None:
        self._node = node
        self._config = config
        self._environment = environment
        self._stopping = stopping
        self._committed_offset = 0
        self._health: dict[int, HealthReport] = {}

    @property
    def _image(self) -> MetadataImage:
        return self._node.quorum.cache.image

    async def describe_quorum(self) -> Quorum:
        while True:
            try:
                response = await self._node.quorum.channel.send(describe_quorum_request())
                assert isinstance(response, DescribeQuorumResponse)
                code = response.error_code or response.topics[0].partitions[0].error_code
                if code not in (ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER):
                    raise ApiError(ErrorCode(code))
            except ApiError as error:
                raise UnknownStateError(f"the quorum cannot be described: {error}") from None
            if code == ErrorCode.NONE:
                quorum = response.topics[0].partitions[0]
                self._committed_offset = quorum.high_watermark
                return quorum
            await self.pause()

    async def pause(self) -> None:
        await asyncio.sleep(POLL_S)

    async def _current_image(self) -> MetadataImage:
        while self._image.offset + 1 < self._committed_offset:
            await self.pause()
        return self._image

    async def brokers(self) -> Mapping[int, RegisteredBroker]:
        image = await self._current_image()
        return {
            node: RegisteredBroker(next((one.host for one in each.listeners.values()), None), each.is_active)
            for node, each in image.cluster.brokers.items()
        }

    async def directories(self, brokers: Set[int]) -> Mapping[int, Sequence[Directory]]:
        """Asks the brokers for the state of their log directories, and returns it by broker id.

        The caller is checking whether some nodes can be stopped safely. The following brokers are not asked, and get an
        empty entry in the result:

        - The brokers that are about to stop, because their disks do not matter.
        - All brokers, if this node is a dedicated controller and only controllers are about to stop. This lets a
          controller check its own restart without credentials for the brokers.

        A broker that is asked but does not respond gets no entry.
        """
        registered = self._image.cluster.brokers
        is_relevant = self._config.is_broker or not self._stopping.isdisjoint(registered)
        asked = sorted(brokers - self._stopping) if is_relevant else []
        endpoints = {node: self._endpoint_of(registered[node]) for node in asked if node in registered}
        responses = await asyncio.gather(*(self._ask(node, each) for node, each in endpoints.items()))
        found: dict[int, Sequence[Directory]] = dict.fromkeys(brokers - set(asked), ())
        return found | {node: each for node, each in zip(endpoints, responses, strict=True) if each is not None}

    async def health(self, brokers: Set[int]) -> Mapping[int, HealthReport]:
        """Returns the brokers' health reports by broker id.

        Call `directories` first, because it fetches these reports.
        """
        return {node: self._health.get(node, HealthReport()) for node in brokers}

    def _endpoint_of(self, broker: BrokerRegistration) -> Endpoint:
        name = self._config.inter_broker_listener_name
        if self._config.is_broker:
            endpoint = broker.endpoint(name)
        else:
            plain = [each for each in broker.listeners.values() if each.security_protocol == _PLAINTEXT]
            endpoint = min(plain, key=lambda each: each.name != name, default=None)
        if endpoint is None:
            raise UnknownStateError(f"it cannot ask broker {broker.id} for its disks: ask a broker instead")
        return endpoint

    async def _ask(self, node: int, endpoint: Endpoint) -> list[Directory] | None:
        """Asks a broker for its health report and its log directories. Stores the report, and returns the directories.
        Returns None if the broker does not respond.

        The list of replicas in each directory can be long. So that list is requested only if a directory is full or has
        failed.
        """
        environment, security = self._environment, self._node.security.to_brokers
        links = BrokerLinks(self._config, environment.clock, environment.random, security, on_attempt=None)
        peer = links.connector(f"node-{self._config.node_id}-can-stop")(endpoint)

        async def describe(request: DescribeLogDirsRequest) -> list[Directory]:
            response = await peer.send(request)
            assert isinstance(response, DescribeLogDirsResponse)
            return read_directories(node, response)

        async def ask_health() -> None:
            response = await peer.send(build_status_request(node, HEALTH_STATUS_KEY))
            assert isinstance(response, DescribeConfigsResponse)
            with suppress(RefusedError):  # A broker that does not know the key demands another permission.
                for status in read_status(response, node, HEALTH_STATUS_KEY, HealthStatus):
                    self._health[node] = status.report

        try:
            async with asyncio.timeout(BROKER_TIMEOUT_S):
                await ask_health()
                found = await describe(DescribeLogDirsRequest(topics=[]))
                if any(each.is_full or each.error for each in found):
                    found = await describe(DescribeLogDirsRequest(topics=None))
                return found
        except OSError:  # TimeoutError is one.
            return None
        except (ApiError, ClientError) as error:
            raise UnknownStateError(f"broker {node} does not describe its disks: {error}") from None
        finally:
            peer.close()

    async def partitions(self) -> Sequence[PartitionState]:
        image = await self._current_image()
        min_isr = self._node.dynamic_config.config.min_insync_replicas
        return await self._environment.executor.run(_partitions, image, min_isr)  # The image may be large.


def _partitions(image: MetadataImage, default_min_isr: int) -> list[PartitionState]:
    found = []
    for name, topic in sorted(image.topics.by_name.items()):
        min_isr = int(image.configs.of_topic(name).get(MIN_INSYNC_REPLICAS, default_min_isr))
        for number, each in sorted(topic.partitions.items()):
            isr = each.isr if each.has_leader else ()
            found.append(
                PartitionState(name, number, each.replicas, isr, min_isr, each.adding_replicas, each.removing_replicas)
            )
    return found
