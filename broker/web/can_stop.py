"""The routes that gate a restart.

    /can-stop       200 if this node can stop, otherwise 503 and the reasons (`client/availability.py`)
        nodes=1,2               asks about these nodes together instead
        allow-single-replica    accepts the downtime of partitions with one replica
    /identity       JSON with the node's id, cluster id and host names, and whether it is stopping or about to
    /stop-intent    the same, after it has noted the intent to stop
        seconds=N               how long the intent lasts; 0 withdraws it

The check reserves nothing, so two nodes that ask at the same time may both get 200. To prevent that, each announces
its intent first, then reads that of the others, and asks about all nodes that have one. At least one of two then sees
the other (`ops/helm/barnabas/files/pre_stop.py`). An intent changes nothing else.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator, Mapping, Set
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Environment
from broker.metadata.dynamic_config import MIN_INSYNC_REPLICAS
from broker.metadata.image import MetadataImage
from broker.web.http import HttpResponse
from client.availability import POLL_S, Liveness, LivenessMonitor, PartitionState, describe_verdict, find_obstacles
from client.cluster import describe_quorum_request
from config.node_config import NodeConfig
from protocol.errors import ApiError, ErrorCode
from protocol.messages.describe_quorum import DescribeQuorumResponse

if TYPE_CHECKING:
    from broker.node.node import Node

TIMEOUT_S: Final = 15.0
CHECKS_MAX: Final = 4
"""The limit of concurrent checks."""
INTENT_MAX_S: Final = 600
DIGITS_MAX: Final = 10


class _BadRequestError(Exception):
    """The query is invalid."""


class StopRoutes:
    def __init__(self, node: Node, config: NodeConfig, environment: Environment) -> None:
        self._node = node
        self._config = config
        self._environment = environment
        self._checks = 0
        self._intent_until_s: float | None = None

    def identity(self) -> HttpResponse:
        config, until_s = self._config, self._intent_until_s
        has_intent = until_s is not None and self._environment.clock.monotonic() < until_s
        endpoints = (*config.advertised_listeners, *config.advertised_controller_listeners)
        found = {
            "node": config.node_id,
            "cluster_id": self._node.cluster_id,
            "hosts": sorted({each.host for each in endpoints if each.host}),
            "is_stopping": self._node.is_stopping or has_intent,
        }
        return HttpResponse(200, f"{json.dumps(found)}\n".encode(), "application/json")

    def stop_intent(self, query: Mapping[str, str]) -> HttpResponse:
        try:
            _check_names(query, "seconds")
            seconds = _parse_number("seconds", query.get("seconds", ""))
            if seconds > INTENT_MAX_S:
                raise _BadRequestError(f"seconds: the maximum is {INTENT_MAX_S}")
        except _BadRequestError as error:
            return _text(400, str(error))
        self._intent_until_s = self._environment.clock.monotonic() + seconds
        return self.identity()

    async def can_stop(self, query: Mapping[str, str]) -> HttpResponse:
        if self._checks >= CHECKS_MAX:
            return _text(503, "too many checks at once")
        self._checks += 1
        try:
            _check_names(query, "nodes", "allow-single-replica")
            stopping = {
                _parse_number("nodes", each) for each in query.get("nodes", str(self._config.node_id)).split(",")
            }
            allows = query.get("allow-single-replica", "false")
            if allows not in ("", "true", "false"):
                raise _BadRequestError("allow-single-replica: it must be true or false")
            if (reason := self._node.why_not_ready()) is not None:
                return _text(503, f"this node cannot tell: {reason}")
            async with asyncio.timeout(TIMEOUT_S):
                return await self._check(stopping, allows_single_replica=allows != "false")
        except _BadRequestError as error:
            return _text(400, str(error))
        except TimeoutError:
            return _text(503, "this node cannot tell: the quorum has no leader, or this node lags behind it")
        except ApiError as error:
            return _text(503, f"this node cannot tell: the quorum cannot be described: {error}")
        finally:
            self._checks -= 1

    async def _check(self, stopping: Set[int], *, allows_single_replica: bool) -> HttpResponse:
        liveness = await self._observe_liveness(stopping)
        image = self._node.quorum.cache.image
        brokers = image.cluster.brokers
        known = {*brokers, *image.cluster.controllers, *liveness.voters, *liveness.observers}
        for node in sorted(stopping - known):
            raise _BadRequestError(f"there is no node {node}")
        # The liveness of the stopping nodes was not awaited.
        down = {node for node, each in brokers.items() if not each.is_active or node not in liveness.running | stopping}
        partitions = _partitions(image, self._node.dynamic_config.config.min_insync_replicas)

        def decide() -> HttpResponse:
            found = find_obstacles(stopping, partitions, down, liveness, allows_single_replica=allows_single_replica)
            return _text(503 if found else 200, describe_verdict(stopping, found))

        return await self._environment.executor.run(decide)  # The image is immutable, and may be large.

    async def _observe_liveness(self, stopping: Set[int]) -> Liveness:
        """Returns the running nodes, once this node has all metadata that was committed when they were found."""
        member, monitor = self._node.quorum, LivenessMonitor()
        while True:
            response = await member.channel.send(describe_quorum_request())
            assert isinstance(response, DescribeQuorumResponse)
            code = response.error_code or response.topics[0].partitions[0].error_code
            if code == ErrorCode.NONE:
                quorum = response.topics[0].partitions[0]
                serving = {node for node, each in member.cache.image.cluster.brokers.items() if each.is_active}
                liveness = monitor.observe(quorum, serving - stopping)
                if liveness is not None:
                    while member.cache.image.offset + 1 < quorum.high_watermark:
                        await asyncio.sleep(POLL_S)
                    return liveness
            elif code != ErrorCode.NOT_LEADER_OR_FOLLOWER:
                raise ApiError(ErrorCode(code))
            await asyncio.sleep(POLL_S)


def _partitions(image: MetadataImage, default_min_isr: int) -> Iterator[PartitionState]:
    for name, topic in sorted(image.topics.by_name.items()):
        min_isr = int(image.configs.of_topic(name).get(MIN_INSYNC_REPLICAS, default_min_isr))
        for number, each in sorted(topic.partitions.items()):
            isr = each.isr if each.has_leader else ()
            yield PartitionState(
                name, number, each.replicas, isr, min_isr, each.adding_replicas, each.removing_replicas
            )


def _check_names(query: Mapping[str, str], *names: str) -> None:
    for name in query:
        if name not in names:
            raise _BadRequestError(f"there is no parameter {name!r}, only {' and '.join(names)}")


def _parse_number(name: str, text: str) -> int:
    if not (text.isascii() and text.isdecimal() and len(text) <= DIGITS_MAX):
        raise _BadRequestError(f"{name}: {text!r} is not a number")
    return int(text)


def _text(status: int, text: str) -> HttpResponse:
    return HttpResponse(status, f"{text}\n".encode())
