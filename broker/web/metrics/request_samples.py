"""Metrics of connections and requests."""

from __future__ import annotations

import itertools
from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Final

from broker.api.dispatch import ServedApi
from broker.environment.counters import DurationHistogram, RequestStats, sum_histograms
from broker.web.http import HttpServer
from broker.web.metrics.page import Samples, Slices, add_histogram
from broker.web.metrics.recent import ScrapeHistory
from protocol.apis import APIS, FETCH
from protocol.errors import ErrorCode

if TYPE_CHECKING:
    from broker.node.node import Node

NETWORK_PROCESSOR: Final = "0"
"""Kafka's metrics have a label that identifies a network thread. This is that label's value.

Barnabas has only one such thread, the event loop.
"""

_TIMES: Final = (("total", "totaltimems"), ("queue", "requestqueuetimems"), ("local", "localtimems"))
_RESPONSE_TIMES: Final = (("response_queue", "responsequeuetimems"), ("response_send", "responsesendtimems"))
_SOCKET_SERVER: Final = ("kafka_server_socket_server_metrics_", "kafka_server_socketservermetrics_")
"""The two metric name prefixes of the socket server: one from Strimzi's JMX exporter rules, and one from
Confluent's.
"""
_PURGATORIES: Final = (
    ("Produce", "Produce"),
    ("Fetch", "Fetch"),
    ("Rebalance", "JoinGroup"),
    ("ShareFetch", "ShareFetch"),
)
"""Kafka's purgatories, as pairs of the purgatory's name and the API whose requests wait in it."""


async def connection_samples(
    node: Node, samples: Samples, slices: Slices, earlier: ScrapeHistory, http: HttpServer | None
) -> None:
    open_by_listener: Counter[str] = Counter()
    by_software: Counter[tuple[str, str, str]] = Counter()
    queued, ready = 0, 0
    servers = [*((node.broker.server,) if node.is_broker else ())]
    if node.controller_server is not None:
        servers.append(node.controller_server)
    for endpoint in node.endpoints:
        open_by_listener[endpoint.listener_name] = 0
    for server in servers:
        for each in list(server.connections):
            await slices.pause()
            open_by_listener[each.listener_name] += 1
            by_software[each.client_software_name, each.client_software_version, each.listener_name] += 1
            queued += each.queued_requests
            ready += each.ready_responses
    counts = {
        "connection_creation": [each.accepted for each in servers],
        "connection_close": [each.closed_count for each in servers],
        "successful_authentication": [each.authenticated for each in servers],
        "failed_authentication": [each.failed_authentications for each in servers],
        "successful_reauthentication": [each.renewed_logins for each in servers],
        "failed_reauthentication": [each.failed_reauthentications for each in servers],
    }
    for listener, count in open_by_listener.items():
        values: dict[str, float] = {"connection_count": count}
        for name, of_servers in counts.items():
            total = sum(by_listener[listener] for by_listener in of_servers)
            values[f"{name}_total"] = total
            values[f"{name}_rate"] = earlier.rate(f"{name} at {listener}", total)
        values["successful_authentication_no_reauth_total"] = sum(
            each.logins_without_reauthentication[listener] for each in servers
        )
        for prefix, name in itertools.product(_SOCKET_SERVER, values):
            samples.add(prefix + name, values[name], listener, NETWORK_PROCESSOR)
        samples.add("kafka_network_acceptor_acceptorblockedpercent", 0, listener)
    for (software, version, listener), count in by_software.items():
        for prefix, name in zip(_SOCKET_SERVER, ("connections_software", "connections"), strict=True):
            samples.add(prefix + name, count, software, version, listener, NETWORK_PROCESSOR)
    samples.add("kafka_network_requestchannel_requestqueuesize", queued)
    samples.add("kafka_network_requestchannel_responsequeuesize", ready)
    prefix = "kafka_network_socketserver_"
    samples.add(f"{prefix}expiredconnectionskilledcount", sum(each.expired_sessions for each in servers))
    used = sum(each.pools.clients.used_bytes for each in servers)
    samples.add(f"{prefix}memorypoolused", used)
    samples.add(f"{prefix}memorypoolavailable", sum(each.pools.clients.limit_bytes for each in servers) - used)
    samples.add("barnabas_connections_refused_total", sum(each.quota.refused for each in servers))
    if http is not None:
        samples.add("barnabas_http_connections_refused_total", http.refused)


async def request_samples(node: Node, samples: Samples, slices: Slices, earlier: ScrapeHistory) -> None:
    by_key: defaultdict[int, list[ServedApi]] = defaultdict(list)
    for dispatcher in (node.broker.dispatcher if node.is_broker else None, node.controller_dispatcher):
        for key, served in dispatcher.served.items() if dispatcher is not None else ():
            by_key[key].append(served)
    parked: dict[str, int] = {}
    for key, apis in by_key.items():
        name, lowest = APIS[key].name, apis[0].lowest
        own, followers = [api.stats for api in apis], [api.follower_stats for api in apis if api.follower_stats]
        parked[name] = sum(stats.parked for stats in (*own, *followers))
        _add_api(samples, earlier, name, lowest, [*own, *followers])
        if key == FETCH:
            _add_api(samples, earlier, "FetchConsumer", lowest, own)
            _add_api(samples, earlier, "FetchFollower", lowest, followers)
        samples.add("barnabas_request_exceptions_total", sum(api.unexpected_errors for api in apis), name)
        await slices.pause()
    if not node.is_broker:
        return
    for delayed, api in _PURGATORIES:
        samples.add("kafka_server_delayedoperationpurgatory_purgatorysize", parked[api], delayed)
    sessions = node.broker.services.fetch_sessions
    prefix = "kafka_server_fetchsessioncache_"
    samples.add(f"{prefix}numincrementalfetchsessions", len(sessions))
    samples.add(f"{prefix}numincrementalfetchpartitionscached", sessions.partition_count)
    samples.add(f"{prefix}incrementalfetchsessionevictions_total", sessions.evictions)


def _add_api(samples: Samples, earlier: ScrapeHistory, name: str, lowest: int, all_stats: list[RequestStats]) -> None:
    """Adds the request metrics of one API. As in Kafka, an API that has never been called has no metrics."""
    prefix = "kafka_network_requestmetrics_"
    versions = [sum(counts) for counts in zip(*(stats.by_version for stats in all_stats), strict=True)]
    if not any(versions):
        return
    for version, count in enumerate(versions, lowest):
        if count:
            samples.add(f"{prefix}requests_total", count, name, str(version))
    errors: Counter[int] = Counter()
    for stats in all_stats:
        errors.update(stats.errors)
    for code, count in errors.items():
        samples.add(f"{prefix}errors_total", count, name, ErrorCode(code).name)
    total = sum_histograms([stats.total for stats in all_stats])
    add_histogram(samples, "barnabas_request_duration_seconds", total, name)
    for attribute, time in (*_TIMES, ("remote", "remotetimems")):
        durations = sum_histograms([getattr(stats, attribute) for stats in all_stats])
        if durations.count:
            earlier.add_quantiles(samples, f"{prefix}{time}", durations, durations.count, name)
    earlier.add_quantiles(samples, f"{prefix}throttletimems", _pauses(all_stats, total.count), total.count, name)
    for attribute, time in _RESPONSE_TIMES:
        durations = sum_histograms([getattr(stats, attribute) for stats in all_stats])
        if durations.count:
            earlier.add_quantiles(samples, f"{prefix}{time}", durations, total.count, name)


def _pauses(all_stats: list[RequestStats], requests: int) -> DurationHistogram:
    """Returns a histogram of the throttle times of all requests. A request that was not throttled counts as 0 seconds.

    `requests` is the total number of requests, throttled or not.
    """
    throttled = [stats.throttled for stats in all_stats if stats.throttled is not None]
    pauses = sum_histograms([DurationHistogram(), *throttled])
    pauses.counts[0] += requests - pauses.count
    return pauses
