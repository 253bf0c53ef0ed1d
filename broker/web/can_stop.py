"""The HTTP routes that tell whether a node can be restarted safely.

    /can-stop       200 if this node can stop, otherwise 503 and the reasons (`client/availability/stop_check.py`)
        nodes=1,2                       asks about these nodes together instead
        allow-single-replica            accepts the downtime of partitions with one replica
        allow-min-isr-equals-replicas   accepts that writes fail where min.insync.replicas equals the replica count
    /identity       JSON with the node's id, cluster id and host names, and whether it is stopping or intends to
    /stop-intent    records that this node intends to stop, and returns the same JSON as /identity
        seconds=N                       how long the intent lasts; 0 withdraws it

`/can-stop` takes no lock. Two nodes that ask at the same time may both get 200, although only one of them can safely
stop. So `ops/helm/barnabas/files/pre_stop.py` takes three steps:

1. It announces its own node's intent to stop, with `/stop-intent`.
2. It reads the other nodes' intents from their `/identity`.
3. It asks `/can-stop` whether all nodes with an intent can stop together.

If two nodes do this at the same time, at least one of them sees the other's intent. An intent has no other effect.

The node that serves `/can-stop` needs the Describe permission on the cluster. That node also asks brokers about their
disks. A dedicated controller has no credentials for brokers, so it can ask only brokers with a PLAINTEXT listener.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping, Set
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Environment
from broker.web.http import HttpResponse
from broker.web.node_source import NodeSource, UnknownStateError
from client.availability.rules import ALLOW_MIN_ISR_EQUALS_REPLICAS, ALLOW_SINGLE_REPLICA, Allowances, describe_verdict
from client.availability.stop_check import collect
from common.process_layout import is_in_same_service
from config.node_config import NodeConfig

if TYPE_CHECKING:
    from broker.node.node import Node

TIMEOUT_S: Final = 15.0
CHECKS_MAX: Final = 4
"""The maximum number of `/can-stop` checks that run concurrently."""
INTENT_MAX_S: Final = 600
DIGITS_MAX: Final = 10


class _BadRequestError(Exception):
    """The HTTP request's query parameters are invalid."""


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
            "is_broker": config.is_broker,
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
            _check_names(query, "nodes", ALLOW_SINGLE_REPLICA, ALLOW_MIN_ISR_EQUALS_REPLICAS)
            stopping = {
                _parse_number("nodes", each) for each in query.get("nodes", str(self._config.node_id)).split(",")
            }
            allowances = Allowances(
                _parse_flag(query, ALLOW_SINGLE_REPLICA), _parse_flag(query, ALLOW_MIN_ISR_EQUALS_REPLICAS)
            )
            if (reason := self._node.why_not_ready()) is not None:
                return _text(503, f"this node cannot tell: {reason}")
            async with asyncio.timeout(TIMEOUT_S):
                return await self._check(stopping, allowances)
        except _BadRequestError as error:
            return _text(400, str(error))
        except TimeoutError:
            return _text(503, "this node cannot tell: the quorum has no leader, or this node lags behind it")
        except UnknownStateError as error:
            return _text(503, f"this node cannot tell: {error}")
        finally:
            self._checks -= 1

    async def _check(self, nodes: Set[int], allowances: Allowances) -> HttpResponse:
        state = await collect(NodeSource(self._node, self._config, self._environment, nodes), nodes, is_in_same_service)
        controllers = self._node.quorum.cache.image.cluster.controllers

        def decide() -> HttpResponse:
            if unknown := nodes - state.known_nodes() - controllers.keys():
                return _text(400, f"there is no node {min(unknown)}")
            found = state.obstacles(allowances)
            return _text(503 if found else 200, describe_verdict(state.stopping, found))

        return await self._environment.executor.run(decide)  # The state is immutable, and may be large.


def _check_names(query: Mapping[str, str], *names: str) -> None:
    for name in query:
        if name not in names:
            raise _BadRequestError(f"there is no parameter {name!r}, only {', '.join(names)}")


def _parse_flag(query: Mapping[str, str], name: str) -> bool:
    text = query.get(name, "false")
    if text not in ("", "true", "false"):
        raise _BadRequestError(f"{name}: it must be true or false")
    return text != "false"


def _parse_number(name: str, text: str) -> int:
    if not (text.isascii() and text.isdecimal() and len(text) <= DIGITS_MAX):
        raise _BadRequestError(f"{name}: {text!r} is not a number")
    return int(text)


def _text(status: int, text: str) -> HttpResponse:
    return HttpResponse(status, f"{text}\n".encode())
