"""Reads node details over HTTP: a Barnabas node's `/diagnosis` page, or an Apache Kafka node's JMX exporter metrics."""

from __future__ import annotations

import re
import socket
import time
from collections.abc import Mapping, Sequence
from email.utils import parsedate_to_datetime
from http.client import HTTPConnection, HTTPException
from typing import Any, Final, NamedTuple

import msgspec

from client.addresses import Address
from client.client import Client
from client.configs import BROKER, Resource, describe_configs
from client.errors import ClientError
from common.tcp import connect_http

TIMEOUT_S: Final = 5.0
LOCAL: Final = ("127.", "::1", "localhost")
PAGE_BYTES_MAX: Final = 64 << 20
_SAMPLE: Final = re.compile(rb"^(process_open_fds|process_max_fds)(?:\{[^}]*\})? ([0-9.eE+]+)", re.MULTILINE)


class NodePage(NamedTuple):
    """The details that one node has reported over HTTP. `facts` is empty unless the node is a Barnabas node."""

    address: Address
    ahead_ms: int
    """How far the node's clock is ahead of this machine's clock."""
    precision_ms: int
    open_files: int | None
    open_files_max: int | None
    facts: dict[str, Any]

    @property
    def name(self) -> str:
        return f"broker {self.facts['node']}" if "node" in self.facts else f"the node at {self.address}"


def node_page(address: Address) -> NodePage | None:
    """Fetches a node's details over HTTP from an address; None if no node responds there."""
    try:
        begun_ms = time.time() * 1000
        status, date, body = get(address, "/diagnosis")
        ended_ms = time.time() * 1000
        if status == 200 and body.startswith(b"{"):
            facts = msgspec.json.decode(body)
            descriptors = facts["descriptors"]
            # Building the page takes longer than sending it, and the node reads its clock in the middle.
            ahead_ms = facts["now_ms"] - (begun_ms + ended_ms) / 2
            precision_ms = round((ended_ms - begun_ms) / 2)
            return NodePage(address, round(ahead_ms), precision_ms, descriptors["used"], descriptors["limit"], facts)
        status, date, body = get(address, "/metrics")
        ended_ms = time.time() * 1000
    except OSError, HTTPException, msgspec.DecodeError, KeyError, TypeError:
        return None
    found = {match[1]: round(float(match[2])) for match in _SAMPLE.finditer(body)}
    if status != 200 or b"process_open_fds" not in found:
        return None
    # The Date header has whole seconds only.
    ahead_ms = 0 if date is None else date + 500 - ended_ms
    return NodePage(address, round(ahead_ms), 1000, found[b"process_open_fds"], found.get(b"process_max_fds"), {})


class NodePages:
    """The `/diagnosis` HTTP pages of a cluster's nodes, each fetched on demand."""

    def __init__(self, client: Client, addresses: Sequence[Address]) -> None:
        """Prepares to fetch the pages. `addresses` are the nodes' HTTP addresses, as given by the user. If the list is
        empty, each broker's address is looked up in that broker's settings.
        """
        self._client = client
        self._addresses = addresses

    def of(self, broker: int) -> dict[str, Any]:
        """Returns the contents of a broker's `/diagnosis` page.

        Empty if the broker is unreachable or is not Barnabas.
        """
        if self._addresses:
            pages = (node_page(address) for address in self._addresses)
            return next((each.facts for each in pages if each is not None and each.facts.get("node") == broker), {})
        resource = Resource(BROKER, str(broker))
        try:
            entries = describe_configs(self._client, [resource])[resource]
            host = self._client.view().nodes[broker].address.host
        except ClientError, KeyError:
            return {}
        page = own_page(broker, host, {each.name: each.value or "" for each in entries})
        return {} if page is None else page.facts


def own_page(broker: int, host: str, configs: Mapping[str, str]) -> NodePage | None:
    """Fetches a Barnabas broker's `/diagnosis` page from the HTTP address in its settings, `configs`.

    Returns None if there is no such address or it is unreachable. `host` is the broker's advertised host.
    """
    port, bound = int(configs.get("metrics.port") or 0), configs.get("metrics.host", "")
    is_local = bound.startswith(LOCAL)
    if port <= 0 or (is_local and not is_local_host(host)):
        return None
    page = node_page(Address(bound if is_local else host, port))
    # Another node may have the port.
    return page if page is not None and page.facts.get("node") == broker else None


def is_local_host(host: str) -> bool:
    """Whether a host is this machine."""
    try:
        family, _, _, _, found = socket.getaddrinfo(host, None, type=socket.SOCK_DGRAM)[0]
        with socket.socket(family, socket.SOCK_DGRAM) as trial:
            trial.bind((found[0], 0))  # Only local addresses can be bound. Nothing is sent.
            return True
    except OSError, UnicodeError:
        return False


def get(address: Address, path: str) -> tuple[int, int | None, bytes]:
    """Sends an HTTP GET, and returns the status, the Date header in milliseconds, and the body.

    Raises OSError or HTTPException.
    """
    connection = HTTPConnection(address.host, address.port, timeout=TIMEOUT_S)
    try:
        connect_http(connection)
        connection.request("GET", path)
        response = connection.getresponse()
        date = response.getheader("date")
        body = response.read(PAGE_BYTES_MAX)
    finally:
        connection.close()
    try:
        return response.status, None if date is None else round(parsedate_to_datetime(date).timestamp() * 1000), body
    except ValueError:
        return response.status, None, body
