"""Builds the REST proxy's ASGI application."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from client.errors import ClientError
from gateway.http.api import Api, Request, Routes
from gateway.http.media import not_acceptable
from gateway.http.service import Service, ServiceConfig
from gateway.rest import settings
from gateway.rest.callers import ADVERTISING, Callers
from gateway.rest.errors import to_api_error, to_api_error_v3
from gateway.rest.formats import V2, takes_json
from gateway.rest.v2 import produce
from gateway.rest.v2 import topics as v2_topics
from gateway.rest.v2.consumers import ConsumerCalls
from gateway.rest.v3 import acls, clusters, configs, groups, records, topics
from gateway.rest.v3.resources import CLUSTER, in_cluster

KEYS: Final = (*settings.KEYS, *ADVERTISING)


def rest_proxy_of(config: ServiceConfig) -> Service:
    """Creates the REST proxy, which connects to Kafka only when the first HTTP request arrives.

    Raises ClientError for invalid properties.
    """
    own = settings.proxy_settings(config.properties)
    callers = Callers(config, own)
    consumers = ConsumerCalls(callers, config.addresses, own)
    routes = Routes(consumers.table())
    for method, path, handler in (*v2_topics.CALLS, ("GET", "/v3/clusters", clusters.clusters)):
        routes.add(method, path, callers.blocking(handler))
    for method, path, of_cluster in (*clusters.CALLS, *topics.CALLS, *configs.CALLS, *groups.CALLS, *acls.CALLS):
        routes.add(method, CLUSTER + path, callers.blocking(in_cluster(of_cluster)))
    for path in produce.PATHS:
        routes.add("POST", path, partial(produce.produce, callers))
    routes.add("POST", CLUSTER + "/topics/{topic}/records", partial(records.produce, callers))

    async def handle(request: Request) -> Any:
        if not _is_v3(request) and not takes_json(request.header("accept")):
            raise not_acceptable()
        try:
            return await routes(request)
        except ClientError as error:
            raise (to_api_error_v3 if _is_v3(request) else to_api_error)(error) from None

    def close() -> None:
        consumers.instances.close()
        callers.close()

    app = Api(handle, lambda request: "application/json" if _is_v3(request) else V2)
    return Service(app, lambda: len(consumers.instances) > 0, close)


def _is_v3(request: Request) -> bool:
    return request.path[:1] == ["v3"]
