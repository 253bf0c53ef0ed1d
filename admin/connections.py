"""Lists who is connected to a cluster, and who would be locked out by a change of users.

An *application* is the set of connections that have the same user, client id, library and address. The *cluster's own*
connections are those of its nodes, and of Barnabas's tools with an administrator's login. The list of applications
leaves them out, but an answer about a particular user does not.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final, NamedTuple

from admin.broker_calls import call_brokers
from admin.revocation import ADMIN_USER, REGISTRY_USER, describe_fate_of_connections
from client.client import LOADED_S, Client
from client.errors import ClientError, RefusedError, UnsupportedApiError
from common.listing import some_of
from common.quantities import duration_text, pluralize
from config.services import REGISTRY_CLIENT_ID
from protocol.errors import ErrorCode
from protocol.exchange import SOFTWARE_NAME
from protocol.extensions.connections_call import ConnectionsReply, ListConnections, OpenConnection
from protocol.extensions.private_api import ADMIN_CALLS_CLIENT_ID
from protocol.sasl.scram import MECHANISMS

APPLICATIONS_NAMED: Final = 10
"""How many applications a warning names, for all users together."""
_NODE_CLIENT_ID: Final = re.compile(
    r"broker-\d+-(fetcher-.+|txn-marker-sender|txn-checks|share-groups|dead-letters|tiered-storage|lag|repair|metrics)"
    r"|node-\d+-can-stop|AddPartitions\w*Manager(-client)?-\d+"
)
"""The client ids with which brokers connect to each other, including those of Apache Kafka."""
_KAFKA_SOFTWARE: Final = "apache-kafka-java"
_TOOL_CLIENT_ID: Final = re.compile(r"(__)?barnabas")


class Scope(Enum):
    APPLICATIONS = auto()
    OTHERS = auto()
    """All connections but those of the process that asks."""
    ALL = auto()


def choose_scope(*, wants_all: bool, names_user: bool) -> Scope:
    return Scope.ALL if wants_all else Scope.OTHERS if names_user else Scope.APPLICATIONS


class ClientConnection(NamedTuple):
    """An `OpenConnection` as users see it. Its times are by this machine's clock, so the brokers' do not matter."""

    user: str
    client_id: str
    library: str
    version: str
    address: str
    port: int
    broker: int
    listener: str
    login: str
    since_ms: int
    last_request_ms: int


class Application(NamedTuple):
    user: str
    client_id: str
    library: str
    version: str
    address: str
    connections: int
    brokers: list[int]
    since_ms: int
    """When the oldest connection that is still open was made."""
    last_request_ms: int

    def describe(self) -> str:
        library = f" ({self.library} {self.version})" if self.library else ""
        return (
            f"{self.client_id or 'a client without an id'}{library} at {self.address}, "
            f"{pluralize(self.connections, 'connection')}, last request {format_age(self.last_request_ms)} ago"
        )


class UserConnections(NamedTuple):
    connections: int | None
    """None if no connection was found, but a broker's list is missing."""
    addresses: list[str]
    is_complete: bool

    def describe(self) -> str:
        if not self.connections:
            return "none" if self.is_complete else "unknown"
        return f"{'' if self.is_complete else 'at least '}{self.connections:,} from {some_of(self.addresses, 3)}"


@dataclass(frozen=True)
class ClusterConnections:
    connections: list[ClientConnection]
    gaps: list[str]
    """Why there may be further connections: a sentence for each broker that has not listed all of its own."""

    def count_by_user(self, users: Iterable[str]) -> dict[str, UserConnections]:
        found: dict[str, list[str]] = {each: [] for each in users}
        for each in self.connections:
            if each.user in found:
                found[each.user].append(each.address)
        return {
            user: UserConnections(None if self.gaps and not each else len(each), sorted(set(each)), not self.gaps)
            for user, each in found.items()
        }


def list_connections(client: Client, scope: Scope = Scope.APPLICATIONS) -> ClusterConnections:
    """Asks all brokers for their connections. Raises ClientError, as for a user without Alter on the cluster."""
    asked = call_brokers(client, ListConnections(), ConnectionsReply)
    now_s = time.time()
    has_kafka = any(isinstance(each, UnsupportedApiError) for each in asked.errors.values())
    node_libraries = (SOFTWARE_NAME, _KAFKA_SOFTWARE) if has_kafka else (SOFTWARE_NAME,)
    connections = [
        ClientConnection(
            each.principal.removeprefix("User:"),
            each.client_id,
            each.library,
            each.version,
            each.address,
            each.port,
            broker,
            each.listener,
            each.login,
            since_ms=round((now_s - each.age_s) * 1000),
            last_request_ms=round((now_s - each.idle_s) * 1000),
        )
        for broker, reply in asked.replies.items()
        for each in reply.connections
        if _is_in_scope(each, scope, client.client_id, node_libraries)
    ]
    gaps = [f"{each}, so its connections are unknown" for each in asked.missing]
    gaps += [
        f"Broker {broker} has {each.omitted:,} more connections than it can list"
        for broker, each in asked.replies.items()
        if each.omitted
    ]
    return ClusterConnections(connections, gaps)


def list_if_permitted(client: Client) -> ClusterConnections | None:
    """Lists the connections as an addition to other work, which no error may stop. Returns None if the user lacks Alter
    on the cluster.
    """
    try:
        return list_connections(client, Scope.OTHERS)
    except ClientError as error:
        if isinstance(error, RefusedError) and error.code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            return None
        return ClusterConnections([], [f"The open connections are unknown: {error}"])


def _is_in_scope(connection: OpenConnection, scope: Scope, callers_id: str, node_libraries: Collection[str]) -> bool:
    match scope:
        case Scope.APPLICATIONS:
            return not (_is_of_node(connection, node_libraries) or _is_of_tool(connection, callers_id))
        case Scope.OTHERS:
            return not _is_of_caller(connection, callers_id)
        case Scope.ALL:
            return True


def _is_of_caller(connection: OpenConnection, callers_id: str) -> bool:
    """Only its age tells the caller's connection from that of an earlier command with the same login and client id.
    Ports would not, because a container's network may translate them.
    """
    return (
        connection.may_be_caller
        and connection.library == SOFTWARE_NAME
        and connection.client_id in (callers_id, ADMIN_CALLS_CLIENT_ID)
        and connection.age_s <= time.monotonic() - LOADED_S
    )


def _is_of_node(connection: OpenConnection, libraries: Collection[str]) -> bool:
    """A client id proves nothing alone, and without logins every client has a node's permissions."""
    has_node_id = _NODE_CLIENT_ID.fullmatch(connection.client_id) is not None
    return has_node_id and connection.may_be_node and connection.library in libraries


def _is_of_tool(connection: OpenConnection, callers_id: str) -> bool:
    if connection.library != SOFTWARE_NAME:
        return False
    if connection.may_be_caller and connection.client_id == callers_id:
        return True
    is_built_in = connection.principal.removeprefix("User:") in (ADMIN_USER, REGISTRY_USER)
    is_trusted = is_built_in or connection.may_be_node or connection.may_be_caller
    return is_trusted and _TOOL_CLIENT_ID.match(connection.client_id) is not None


def group_applications(connections: Iterable[ClientConnection]) -> list[Application]:
    groups: dict[tuple[str, str, str, str, str], list[ClientConnection]] = {}
    for each in connections:
        groups.setdefault((each.user, each.client_id, each.library, each.version, each.address), []).append(each)
    return [
        Application(
            *key,
            connections=len(group),
            brokers=sorted({each.broker for each in group}),
            since_ms=min(each.since_ms for each in group),
            last_request_ms=max(each.last_request_ms for each in group),
        )
        for key, group in sorted(groups.items())
    ]


def describe_lockouts(client: Client, users: Collection[str], *, is_deletion: bool = False) -> list[str]:
    """Returns the warnings to show before `users` get new passwords or are deleted. Empty if nobody is affected.

    A login by certificate, token or PLAIN does not depend on the SCRAM password of a user with the same name.
    """
    found = list_if_permitted(client) if users else None
    if found is None:
        return []
    login = client.scram_login
    names = set(users)
    applications = group_applications(
        each
        for each in found.connections
        if each.user in names and each.login in MECHANISMS and not _is_of_registry(each)
    )
    effect = "will be locked out" if is_deletion else "will need the new password"
    lines = [f"An application of {each.user} {effect}: {each.describe()}" for each in applications[:APPLICATIONS_NAMED]]
    if more := applications[APPLICATIONS_NAMED:]:
        owners = some_of(sorted({each.user for each in more}))
        lines.append(f"{pluralize(len(more), 'more application')} of {owners} {effect}")
    lines += found.gaps
    if is_deletion and lines:
        lines.append(describe_fate_of_connections(client))
    if is_deletion and login is not None and login.name in names:
        lines.append(f"{login.name} is the login that you are using. You will not be able to log in with it again")
    return lines


def _is_of_registry(connection: ClientConnection) -> bool:
    """Only `replace-key` changes the passwords of the built-in users, and it gives the registries theirs."""
    return connection.user in (ADMIN_USER, REGISTRY_USER) and connection.client_id == REGISTRY_CLIENT_ID


def format_age(time_ms: object) -> str:
    """Formats how long ago a connection's `since_ms` or `last_request_ms` was."""
    assert isinstance(time_ms, int)
    return duration_text(max(int(time.time() - time_ms / 1000), 0))
