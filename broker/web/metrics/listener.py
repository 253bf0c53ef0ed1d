"""The HTTP routes on `metrics.port`. They are served as soon as the node has opened its log directories.

`/metrics` imports its dependencies on the first scrape, off the event loop. `/healthz` reports that the process and its
event loop are alive. `/readyz` reports whether the node serves clients. `/diagnosis` has facts for the diagnostic
commands. `broker/web/can_stop.py` has the routes that tell whether the node can be restarted safely. Counterpart: the
JMX exporter's agent; the health routes follow Kubernetes conventions.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable, Mapping
from ipaddress import ip_address
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Clock, Environment, Executor
from broker.environment.errors import StartupError
from broker.network.sockets import bind_all, close_all
from broker.web.http import Blocks, Handler, HttpResponse, HttpServer, QueryHandler
from common.host_header import host_name
from common.shielding import shield
from config.checks import BUILT_IN
from config.listeners import HostPort
from config.node_config import METRICS_PORT, NodeConfig

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from broker.environment.environment import Clock
    from broker.node.node import Node
    from broker.web.can_stop import StopRoutes
    from broker.web.metrics.node_samples import NodeSamples

logger = logging.getLogger(__name__)

WAITING_MAX: Final = 16
UNSENT_BYTES_MAX: Final = 128 * 1024 * 1024

_NOT_YET: Final = "the node is starting"

SHARE_OF_TIME: Final = 5
"""Limits the cost of scrapes: building the metrics page takes at most 1/SHARE_OF_TIME of the event loop's time."""

Make = Callable[[], Awaitable[tuple[list[bytes], float]]]
"""A function that builds an HTTP page. It returns (body as a list of chunks, seconds of event loop time spent)."""


class SharedPage:
    """An HTTP page that is expensive to build. Only one build runs at a time, and concurrent requests share its result.

    The next build is delayed so that building takes at most a fifth of the event loop's time.
    """

    def __init__(self, make: Make, clock: Clock, executor: Executor) -> None:
        self._make = make
        self._clock = clock
        self._executor = executor
        self._page: asyncio.Task[Blocks] | None = None
        """The task that is building the page, or None.

        The finished page is not cached: only the requests that waited for it get it.
        """
        self._next_page_s = 0.0
        self.waiting = 0

    async def get(self) -> Blocks:
        if self._page is None:
            self._page = asyncio.get_running_loop().create_task(self._make_next(), name="page")
        self.waiting += 1
        try:
            return await shield(self._page)
        finally:
            self.waiting -= 1

    def close(self) -> None:
        if self._page is not None:
            self._page.cancel()

    async def _make_next(self) -> Blocks:
        try:
            await asyncio.sleep(max(0.0, self._next_page_s - self._clock.monotonic()))
            blocks, worked_s = await self._make()
            self._next_page_s = self._clock.monotonic() + worked_s * (SHARE_OF_TIME - 1)
            return Blocks(blocks, self._executor)
        finally:
            self._page = None


class MetricsListener:
    def __init__(self, node: Node, config: NodeConfig, environment: Environment) -> None:
        self._node = node
        self._config = config
        self._environment = environment
        self._clock, self._executor = environment.clock, environment.executor
        handlers: dict[str, Handler | QueryHandler] = {
            "/metrics": self._metrics,
            "/healthz": self._healthz,
            "/readyz": self._readyz,
            "/v1/status/ready": self._readyz,
            "/diagnosis": self._diagnosis,
            "/can-stop": QueryHandler(self._can_stop),
            "/identity": self._identity,
            "/stop-intent": QueryHandler(self._stop_intent),
        }
        self.http = HttpServer(handlers, environment.clock, environment.executor)
        self._bound: list[socket.socket] = []
        self._gatherer: NodeSamples | None = None
        self._stop_routes: StopRoutes | None = None
        self._metrics_page = SharedPage(self._make_metrics, self._clock, self._executor)
        self._diagnosis_page = SharedPage(self._make_diagnosis, self._clock, self._executor)

    @property
    def port(self) -> int:
        """The listening port; -1 if there is none."""
        return int(self._bound[0].getsockname()[1]) if self._bound else -1

    async def start(self) -> None:
        """Starts listening.

        If the port is in use and `metrics.port` was set explicitly, the node fails to start.

        If the default port is in use, the node only logs a warning, and runs without metrics. Configurations written
        for Apache Kafka never set `metrics.port`, and two nodes with such configurations must be able to run on one
        host.
        """
        host, port = self._config.metrics_host, self._config.metrics_port
        if port < 0:
            return
        try:
            self._bound = bind_all(host, port)
            self.http.host_names = self._find_host_names()
            await self.http.listen(*self._bound)
        except OSError as error:
            close_all(self._bound)
            self._bound = []
            if METRICS_PORT in self._config.original and self._config.sources.get(METRICS_PORT) != BUILT_IN:
                raise StartupError(f"{METRICS_PORT}: {error.strerror}") from error
            logger.warning(
                "metrics and health checks are unavailable: %s; set %s to another port", error.strerror, METRICS_PORT
            )
            return
        for bound in self._bound:
            logger.info("metrics are served on http://%s/metrics", HostPort(*bound.getsockname()[:2]))

    def _find_host_names(self) -> set[str] | None:
        """Returns the host names that are allowed in a Host header, or None to allow all.

        Names are restricted only if the server listens on loopback addresses alone. A server on any other address
        allows all names, because remote scrapers may know the node by any name.
        """
        config = self._config
        is_local = all(ip_address(each.getsockname()[0]).is_loopback for each in self._bound)
        if not (config.metrics_allowed_hosts and is_local):
            return None
        advertised = [each.host for each in config.advertised_listeners if each.host]
        names = [*config.metrics_allowed_hosts, *advertised, config.metrics_host, socket.gethostname()]
        return {name for each in names if (name := host_name(each))}

    def close(self) -> None:
        self.http.close()
        self._metrics_page.close()
        self._diagnosis_page.close()
        if self._gatherer is not None:
            self._gatherer.close()
        close_all(self._bound)

    # Health.

    def _healthz(self) -> HttpResponse:
        return (
            HttpResponse(503, b"the node has failed and stops\n")
            if self._node.has_fault
            else HttpResponse(200, b"ok\n")
        )

    def _readyz(self) -> HttpResponse:
        reason = self._node.why_not_ready()
        return HttpResponse(200, b"ready\n") if reason is None else HttpResponse(503, f"{reason}\n".encode())

    async def _can_stop(self, query: Mapping[str, str]) -> HttpResponse:
        return await (await self._load_stop_routes()).can_stop(query)

    async def _identity(self) -> HttpResponse:
        return (await self._load_stop_routes()).identity()

    async def _stop_intent(self, query: Mapping[str, str]) -> HttpResponse:
        return (await self._load_stop_routes()).stop_intent(query)

    async def _load_stop_routes(self) -> StopRoutes:
        if self._stop_routes is None:
            stop_routes = await self._executor.run(_import_stop_routes)
            # Another request may have created them meanwhile.
            self._stop_routes = self._stop_routes or stop_routes(self._node, self._config, self._environment)
        return self._stop_routes

    # The pages.

    async def _metrics(self) -> HttpResponse:
        return await self._serve_shared(self._metrics_page, "text/plain; version=0.0.4; charset=utf-8")

    async def _diagnosis(self) -> HttpResponse:
        return await self._serve_shared(self._diagnosis_page, "application/json")

    async def _serve_shared(self, page: SharedPage, content_type: str) -> HttpResponse:
        if not self._node.is_wired:
            return HttpResponse(503, f"{_NOT_YET}\n".encode())
        if page.waiting >= WAITING_MAX or self.http.unsent_bytes > UNSENT_BYTES_MAX:
            return HttpResponse(503, b"too many scrapes at once\n")
        return HttpResponse(200, await page.get(), content_type)

    async def _make_metrics(self) -> tuple[list[bytes], float]:
        if self._gatherer is None:
            node_samples = await self._executor.run(_import_node_samples)
            self._gatherer = node_samples(self._node, self._environment, self._config.metrics_names, self.http)
        return await self._gatherer.page()

    async def _make_diagnosis(self) -> tuple[list[bytes], float]:
        diagnosis = await self._executor.run(_import_diagnosis)
        return await diagnosis(self._node, self._config.node_id, self._clock)


def _import_node_samples() -> type[NodeSamples]:
    from broker.web.metrics.node_samples import NodeSamples

    return NodeSamples


def _import_stop_routes() -> type[StopRoutes]:
    from broker.web.can_stop import StopRoutes

    return StopRoutes


def _import_diagnosis() -> Callable[[Node, int, Clock], Awaitable[tuple[list[bytes], float]]]:
    from broker.web.diagnosis import diagnosis

    return diagnosis
