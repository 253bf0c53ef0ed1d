"""`kafka-broker-api-versions`: the APIs and versions that each broker supports.

It is often used as a health check, because it fails at once if no broker responds. Counterpart:
BrokerApiVersionsCommand.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Final

from client.client import Client, Node
from client.errors import ClientError, NoBrokersError, UnreachableError
from client.settings import Settings
from commands.connecting.connection import open_client
from commands.kafka.options import BOOTSTRAP_SERVER, COMMAND_CONFIG, Options
from common.escaping import escape
from protocol.apis import APIS
from protocol.messages.api_versions import ApiVersionsResponse

OPTIONS: Final = Options(
    "kafka-broker-api-versions",
    "This tool helps to retrieve broker version information.",
    (BOOTSTRAP_SERVER, COMMAND_CONFIG),
)
SETTINGS: Final = Settings(request_timeout_s=5.0)
PAUSE_S: Final = 0.05
_GONE: Final = {4: "LeaderAndIsr", 5: "StopReplica", 6: "UpdateMetadata", 7: "ControlledShutdown"}
"""The names of APIs that Kafka has removed, by API key. Older clusters still list them."""


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    servers = options.needed("bootstrap-server")
    with open_client(servers, options.value("command-config"), SETTINGS) as client:
        for node in _brokers(client, servers):
            rack = "null" if node.rack is None else escape(node.rack)
            print(f"{node.address} (id: {node.id} rack: {rack} isFenced: false) -> {_versions(client, node)}")
    return 0


def _brokers(client: Client, servers: str) -> list[Node]:
    """Returns the cluster's brokers, sorted by id.

    If the cluster responds but lists no brokers yet, this retries until `SETTINGS.api_timeout_s` has passed. If the
    cluster is unreachable, ClientError is raised at once.
    """
    until = time.monotonic() + SETTINGS.api_timeout_s
    while True:
        try:
            nodes = client.view().nodes
            return [nodes[node_id] for node_id in sorted(nodes)]
        except NoBrokersError:
            if time.monotonic() >= until:
                raise
            time.sleep(PAUSE_S)
        except UnreachableError as error:
            raise ClientError(f"Request METADATA failed on brokers [{servers}]: {error}") from error


def _versions(client: Client, node: Node) -> str:
    try:
        found = client.connection(node.address).versions
    except ClientError as error:
        return f"ERROR: {escape(str(error))}"
    lines = {key: f"{spec.name}({key}): UNSUPPORTED" for key, spec in APIS.items() if "broker" in spec.listeners}
    lines |= {each.api_key: _line(each) for each in found.api_keys}
    return "(\n\t" + ",\n\t".join(lines[key] for key in sorted(lines)) + "\n)"


def _line(api: ApiVersionsResponse.ApiVersion) -> str:
    low, high = api.min_version, api.max_version
    served = str(low) if low == high else f"{low} to {high}"
    spec = APIS.get(api.api_key)
    if api.api_key in _GONE:
        return f"{_GONE[api.api_key]}({api.api_key}): {served} [unusable: node too new]"
    if spec is None:
        return f"UNKNOWN({api.api_key}): {served}"
    if spec.highest < low:
        usable = "unusable: node too new"
    elif high < spec.lowest:
        usable = "unusable: node too old"
    else:
        usable = f"usable: {min(spec.highest, high)}"
    return f"{spec.name}({api.api_key}): {served} [{usable}]"
