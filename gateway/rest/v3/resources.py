"""The common shape of all API v3 resources: their kind, links and cluster id."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, Final
from urllib.parse import quote

from client.client import Client
from gateway.http.api import ApiError
from gateway.rest.callers import Call
from gateway.rest.errors import NOT_FOUND

type Resource = dict[str, Any]
CLUSTER: Final = "/v3/clusters/{cluster}"


def cluster_id_of(client: Client) -> str:
    return client.retry(client.view).cluster_id or ""


def check_cluster(client: Client, named: str) -> None:
    if named != cluster_id_of(client):
        raise ApiError(NOT_FOUND, f"Cluster {named} cannot be found: GET /v3/clusters has the id")


class Cluster:
    """Builds the JSON resources of one response. Paths given to its methods are relative to `/v3/clusters/{id}`."""

    def __init__(self, call: Call) -> None:
        self.id = cluster_id_of(call.client)
        self._request_url = call.base_url + call.request.scope["raw_path"].decode(errors="replace").rstrip("/")
        self._url = f"{call.base_url}/v3/clusters/{quote(self.id, safe='')}"

    def url(self, *path: object) -> str:
        return "/".join([self._url, *(quote(str(each), safe="") for each in path)])

    def link(self, *path: object) -> dict[str, str]:
        return {"related": self.url(*path)}

    def resource(self, kind: str, path: tuple[object, ...], **fields: object) -> Resource:
        """Builds a resource with its metadata.

        `path` alternates collections and names: `("topics", "a", "partitions", 0)`.
        """
        pairs = (f"/{str(each).removesuffix('s')}={name}" for each, name in zip(path[::2], path[1::2], strict=False))
        last = f"/{path[-1]}" if len(path) % 2 else ""
        metadata = {"self": self.url(*path), "resource_name": f"crn:///kafka={self.id}{''.join(pairs)}{last}"}
        return {"kind": f"Kafka{kind}", "metadata": metadata, "cluster_id": self.id, **fields}

    def listing(self, kind: str, data: Iterable[Resource]) -> Resource:
        return {"kind": f"Kafka{kind}List", "metadata": {"self": self._request_url, "next": None}, "data": list(data)}


type Handler = Callable[[Call, Cluster], Any]
type Finder = Callable[[Call, Cluster], Iterable[Resource]]


def listed(kind: str, find: Finder) -> Handler:
    """Returns a request handler that responds with the list of all resources that `find` gives."""
    return lambda call, cluster: cluster.listing(kind, find(call, cluster))


def one_of(find: Finder, **names: str) -> Handler:
    """Returns a request handler that responds with a single resource from the list that `find` returns.

    `names` says how the resource is selected. For example, `partition_id="partition"` selects the first resource whose
    field `partition_id` equals the path parameter `partition`. If none matches, the response is a 404.
    """

    def handle(call: Call, cluster: Cluster) -> Resource:
        wanted = {field: call.name(name) for field, name in names.items()}
        for resource in find(call, cluster):
            if all(str(resource[field]) == text for field, text in wanted.items()):
                return resource
        raise ApiError(NOT_FOUND, f"Nothing here has {' and '.join(f'{key} {text}' for key, text in wanted.items())}")

    return handle


def in_cluster(handler: Handler) -> Callable[[Call], Any]:
    def handle(call: Call) -> Any:
        check_cluster(call.client, call.name("cluster"))
        return handler(call, Cluster(call))

    return handle
