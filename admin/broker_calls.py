"""Sends an administrator's call of the private API to every broker, and says which brokers gave no reply.

Each broker knows only its own share of some facts, such as who is connected. A caller must therefore show
`BrokerReplies.missing`: a broker without a reply never means that there is nothing to report.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import msgspec

from client.addresses import Address
from client.client import Client
from client.cluster import brokers, check_cluster_permission
from client.errors import ClientError, UnreachableError, UnsupportedApiError
from client.private_calls import call_broker
from protocol.acls import Operation
from protocol.extensions.private_api import ADMIN_CALLS_CLIENT_ID

TIMEOUT_S: Final = 5.0
"""How long a silent broker delays the replies of the others."""


@dataclass(frozen=True)
class BrokerReplies[T]:
    replies: dict[int, T]
    """The replies by broker id, in the order of the ids."""
    errors: dict[int, ClientError]
    """Why each other registered broker has no reply. Apache Kafka and release 0.9.0 cause UnsupportedApiError."""

    @property
    def missing(self) -> list[str]:
        """A sentence for each broker without a reply, without a final period."""
        return [f"Broker {broker} {_describe_failure(error)}" for broker, error in self.errors.items()]


def call_brokers[T](
    client: Client, call: msgspec.Struct, reply_type: type[T], *, only: int | None = None
) -> BrokerReplies[T]:
    """Sends `call` to all registered brokers concurrently, including fenced ones, or `only` to one. Does not retry.

    Raises RefusedError if the user lacks Alter on the cluster, and ClientError if the brokers cannot be listed. The
    permission is looked up first, so that a page or a command may try this without causing a denied request.
    """
    check_cluster_permission(client, Operation.ALTER)
    addresses = {
        each.broker_id: Address(each.host, each.port) for each in brokers(client) if only in (None, each.broker_id)
    }

    def ask(broker: int) -> T:
        return call_broker(caller, call, reply_type, addresses[broker], operation="alter")

    with client.clone(ADMIN_CALLS_CLIENT_ID) as caller, caller.timeout(TIMEOUT_S):
        outcomes = caller.map_outcomes(ask, sorted(addresses))
    return BrokerReplies(
        {broker: each for broker, each in outcomes.items() if not isinstance(each, ClientError)},
        {broker: each for broker, each in outcomes.items() if isinstance(each, ClientError)},
    )


def _describe_failure(error: ClientError) -> str:
    if isinstance(error, UnsupportedApiError):
        return "runs Apache Kafka or an older release of Barnabas"
    if isinstance(error, UnreachableError):
        return f"is down or unreachable ({error})"
    return f"returned an error ({error})"
