"""Asking a cluster: from a list of addresses to the node that can answer, and again while what is wrong may pass.

`ask` is one attempt, at any node, the controller, the coordinator of a group, or a node by its id. `persist` repeats
whatever is done by several of them until it is done, or its time has run out; then the error tells the last cause, with
the address. What the brokers advertise is where requests go that cannot be answered by just anybody, as with Kafka's
clients. Counterpart: KafkaAdminClient, AdminMetadataManager, Metadata.
"""

from __future__ import annotations

import socket
import time
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple, TypeVar

from client.address_overrides import resolve_override
from client.addresses import Address
from client.connection import Connection
from client.credentials.errors import AuthenticationError, LoginError
from client.errors import (
    ClientError,
    LoginRefusedError,
    NoBrokersError,
    RefusedError,
    UnreachableError,
    UnsupportedApiError,
    WrongAddressError,
    check,
    name_of,
)
from client.settings import Settings
from protocol.errors import ErrorCode
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.schema import Message, UnsupportedVersionError

M = TypeVar("M", bound=Message)
T = TypeVar("T")

ANYONE: Final = -1
CONTROLLER: Final = -2
OF_GROUP: Final = 0
OF_TRANSACTION: Final = 1
_COORDINATED: Final = {
    OF_GROUP: ("__consumer_offsets", ErrorCode.GROUP_ID_NOT_FOUND),
    OF_TRANSACTION: ("__transaction_state", ErrorCode.TRANSACTIONAL_ID_NOT_FOUND),
}
"""Where coordinators write, and the error for an id of which they know nothing."""
CONTROLLERS: Final = 2
"""The endpoint type of controllers in DescribeCluster."""
FIRST_SETUP_S: Final = 3.0
"""How long the first attempt to connect may take, where there is time for a second. Each may take twice as long as the
one before, so that a port that says nothing is soon told, and a slow one still reached."""
ONLY_NODE_S: Final = 5.0
"""For how long the only node of a cluster is tried at an address that does not work, while it answers at another."""
ONE_OF_SEVERAL_S: Final = 15.0
"""The same for one of several: it may have ended, and others take over once its session is over (9 s unless set)."""


class Node(NamedTuple):
    id: int
    address: Address
    rack: str | None = None


class ClusterMetadata(NamedTuple):
    """What a node said of its cluster."""

    cluster_id: str | None
    controller_id: int
    nodes: dict[int, Node]


class Client:
    def __init__(
        self,
        bootstrap: Sequence[Address],
        settings: Settings = Settings(),  # noqa: B008
        *,
        of_controllers: bool = False,
        warn: Callable[[str], None] = lambda text: None,
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        """With `of_controllers` the addresses are those of controllers. `warn` is called once with what is being waited
        for."""
        self._bootstrap = tuple(bootstrap)
        self._settings = settings
        self.of_controllers = of_controllers
        self._warn = warn
        self._clock = clock
        self._sleep = sleep
        self._connections: dict[Address, Connection] = {}
        self._view: ClusterMetadata | None = None
        self._until: float | None = None
        self._has_answer = False
        self._advertised: dict[Address, int] = {}
        """The nodes that the cluster has told of, by their addresses."""
        self._reached: set[Address] = set()
        """The addresses that have ever answered."""
        self._coordinated: set[int] = set()
        """The kinds of coordinators whose topic is there."""
        self._failures: Counter[Address] = Counter()
        """How often an address could not be reached in a row."""

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()

    def adopt(self, settings: Settings) -> None:
        """Takes the login of other settings for new connections. Any thread may call it."""
        self._settings = self._settings._replace(security=settings.security)

    @property
    def request_timeout_ms(self) -> int:
        """The timeout that a node is told in requests that have one."""
        return round(self._settings.request_timeout_s * 1000)

    def retry(self, attempt: Callable[[], T]) -> T:
        """Returns what `attempt` returns, and calls it again as long as it fails for a reason that may pass.

        Raises ClientError."""
        if self._until is not None:
            return attempt()  # of a larger one
        began = self._clock()
        self._until = began + self._settings.api_timeout_s
        backoff_s = self._settings.backoff_s
        has_warned = False
        misled_since: float | None = None
        """Since when nothing but a wrong address is in the way."""
        try:
            while True:
                attempt_began = self._clock()
                try:
                    return attempt()
                except UnreachableError as error:
                    cause: ClientError = error
                except RefusedError as error:
                    if not error.is_passing:
                        raise
                    cause = error
                self._view = None
                patience_s = self._retry_timeout_s()
                if isinstance(cause, WrongAddressError):
                    misled_since = attempt_began if misled_since is None else misled_since
                    patience_s = min(patience_s, misled_since - began + self._address_timeout_s())
                else:
                    misled_since = None
                if self._clock() + backoff_s >= began + patience_s:
                    if isinstance(cause, WrongAddressError):
                        raise cause
                    raise UnreachableError(f"Not done within {patience_s:g} s: {cause}") from cause
                if not has_warned:
                    has_warned = True
                    self._warn(f"{cause}; trying again for {patience_s:g} s")
                self._sleep(backoff_s)
                backoff_s = min(backoff_s * 2, self._settings.backoff_max_s)
        finally:
            self._until = None

    def ask(
        self, request: Message, response_type: type[M], to: int = ANYONE, *, newest: int | None = None, oldest: int = 0
    ) -> M:
        """Sends a request, and returns the answer.

        `to` is ANYONE, CONTROLLER, or the id of a node. `newest` and `oldest` are the versions in which the request can
        be told. Raises ClientError. Error codes in the answer are for the caller."""
        if to == ANYONE:
            return self._ask_anyone(request, response_type, newest, oldest)
        view = self.view()
        node = view.nodes.get(view.controller_id if to == CONTROLLER else to)
        if node is None:
            raise UnreachableError(
                "There is no controller at this moment" if to == CONTROLLER else f"Broker {to} is not there"
            )
        return self.ask_at(node.address, request, response_type, newest, oldest)

    def ask_at(
        self, address: Address, request: Message, response_type: type[M], newest: int | None = None, oldest: int = 0
    ) -> M:
        try:
            connection = self._connection(address)
            response = connection.ask(request, self._due(), newest, oldest)
        except UnsupportedVersionError as error:
            raise UnsupportedApiError(f"{address}: {error}") from error
        except AuthenticationError as error:
            raise _authentication_error(address, error) from error  # It would fail again.
        except OSError as error:
            connected = self._connections.pop(address, None)
            if connected is not None:
                connected.close()
            raise self._unreachable(address, error) from error
        assert isinstance(response, response_type)
        self._has_answer = True
        return response

    def connection(self, address: Address) -> Connection:
        """Returns a connection, for callers that want to know of the connection itself. Raises Unreachable."""
        try:
            return self._connection(address)
        except AuthenticationError as error:
            raise _authentication_error(address, error) from error
        except OSError as error:
            raise self._unreachable(address, error) from error

    def new_connection(self, address: Address) -> Connection:
        """Returns a connection of the caller's own, for several questions at a time. Raises ClientError."""
        try:
            return self._open(address)
        except AuthenticationError as error:
            raise _authentication_error(address, error) from error
        except OSError as error:
            raise self._unreachable(address, error) from error

    def reach_a_node(self) -> None:
        """Connects to a node at the address where it wants its clients.

        Raises ClientError where none can be reached so: whoever produces or consumes would wait in vain."""
        failure: UnreachableError | None = None
        for node in sorted(self.view().nodes.values(), key=lambda node: node.address not in self._connections):
            try:
                self.connection(node.address)
                return
            except UnreachableError as error:
                failure = error
        assert failure is not None
        raise failure

    def view(self) -> ClusterMetadata:
        """Returns the brokers, or the controllers, and which of them is the active controller."""
        if self._view is None:
            self._view = self._controllers() if self.of_controllers else self._brokers()
            self._advertised |= {node.address: node.id for node in self._view.nodes.values()}
        return self._view

    def fresh_view(self) -> ClusterMetadata:
        """Asks again, and returns the same as `view`."""
        self._view = None
        return self.view()

    def learn(self, response: MetadataResponse) -> ClusterMetadata:
        """Takes what a broker has just said of the cluster for what is so, and returns it."""
        self._view = _view_of(response)
        self._advertised |= {node.address: node.id for node in self._view.nodes.values()}
        return self._view

    def coordinator(self, key: str, kind: int = OF_GROUP, *, is_new: bool = False) -> Node:
        """Returns the node that coordinates a group, or with OF_TRANSACTION what has this transactional id.

        A cluster that is asked for its first coordinator makes the topic in which coordinators write. Only who is about
        to have something written wants that, and says `is_new`; others hear by Refused that there is no such id."""
        from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse

        if not is_new and kind not in self._coordinated:
            self._check_coordinated(kind)
            self._coordinated.add(kind)
        request = FindCoordinatorRequest(key=key, key_type=kind)
        found = self.ask(request, FindCoordinatorResponse, newest=3)
        if found.error_code:
            what = "group" if kind == OF_GROUP else "transactional id"
            why = found.error_message or f"{name_of(found.error_code)} ({what} '{key}')"
            operation = "read" if is_new else "describe"
            raise RefusedError(found.error_code, why, operation, group=key, transactional_id=key)
        node = Node(found.node_id, Address(found.host, found.port))
        self._advertised[node.address] = node.id
        return node

    def _check_coordinated(self, kind: int) -> None:
        """Raises Refused if there never was a group, or a transaction, in the cluster."""
        name, unknown = _COORDINATED[kind]
        wanted = [MetadataRequest.MetadataRequestTopic(name=name)]
        (topic,) = self.ask(MetadataRequest(topics=wanted, allow_auto_topic_creation=False), MetadataResponse).topics
        if topic.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise RefusedError(unknown)

    def _ask_anyone(self, request: Message, response_type: type[M], newest: int | None, oldest: int) -> M:
        known = [*self._connections, *self._bootstrap]
        if self._view is not None:
            known += [node.address for node in self._view.nodes.values()]
        failures: dict[Address, UnreachableError] = {}
        for address in dict.fromkeys(known):
            try:
                return self.ask_at(address, request, response_type, newest, oldest)
            except UnreachableError as error:
                failures[address] = error
        said = "; ".join(map(str, failures.values()))
        if all(isinstance(error.__cause__, socket.gaierror) for error in failures.values()):
            raise ClientError(f"No resolvable bootstrap urls given in bootstrap.servers: {said}")
        raise UnreachableError(said)

    def _brokers(self) -> ClusterMetadata:
        return _view_of(self.ask(MetadataRequest(topics=[]), MetadataResponse))

    def _controllers(self) -> ClusterMetadata:
        from protocol.messages.describe_cluster import DescribeClusterRequest, DescribeClusterResponse

        response = self.ask(DescribeClusterRequest(endpoint_type=CONTROLLERS), DescribeClusterResponse)
        check(response.error_code, response.error_message)
        nodes = {
            each.broker_id: Node(each.broker_id, Address(each.host, each.port), each.rack) for each in response.brokers
        }
        return ClusterMetadata(response.cluster_id, response.controller_id, nodes)

    def _connection(self, address: Address) -> Connection:
        connection = self._connections.get(address)
        if connection is None:
            connection = self._connections[address] = self._open(address)
        return connection

    def _open(self, address: Address) -> Connection:
        setup_s = self._settings.setup_timeout_s
        if self._until is not None or self._settings.keeps_trying:
            setup_s = min(setup_s, FIRST_SETUP_S * 2 ** self._failures[address])
        until = min(self._due(), self._clock() + setup_s)
        try:
            connection = Connection(
                resolve_override(address), self._settings.client_id, self._clock, until, self._settings.security
            )
        except OSError:
            self._failures[address] += 1
            raise
        del self._failures[address]
        self._reached.add(address)
        return connection

    def _unreachable(self, address: Address, error: OSError) -> UnreachableError:
        """Returns what to tell of an address that does not answer.

        Where another address does, and this one never has, it is most often advertised.listeners that is wrong."""
        node = self._advertised.get(address)
        if node is None or address in self._reached or not self._connections:
            return UnreachableError(f"{address}: {_cause(error)}")
        kind = "controller" if self.of_controllers else "broker"
        return WrongAddressError(
            f"{next(iter(self._connections))} answers, but {kind} {node} cannot be reached at {address}, "
            f"the address in its advertised.listeners: {_cause(error)}"
        )

    def _retry_timeout_s(self) -> float:
        whole_s = self._settings.api_timeout_s
        return whole_s if self._has_answer else min(whole_s, self._settings.contact_timeout_s)

    def _address_timeout_s(self) -> float:
        """For how long a node is tried at an address that does not work, while the cluster answers."""
        try:
            return ONLY_NODE_S if len(self.view().nodes) == 1 else ONE_OF_SEVERAL_S
        except ClientError:
            return ONE_OF_SEVERAL_S

    def _due(self) -> float:
        due = self._clock() + self._settings.request_timeout_s
        return due if self._until is None else min(due, self._until)


def _view_of(response: MetadataResponse) -> ClusterMetadata:
    """Returns what a node said of its cluster. Raises NoBrokers where it knows of none."""
    check(response.error_code)
    if not response.brokers:
        raise NoBrokersError("The cluster has no brokers at this moment")
    nodes = {each.node_id: Node(each.node_id, Address(each.host, each.port), each.rack) for each in response.brokers}
    return ClusterMetadata(response.cluster_id, response.controller_id, nodes)


def _authentication_error(address: Address, error: AuthenticationError) -> ClientError:
    return (LoginRefusedError if isinstance(error, LoginError) else ClientError)(f"{address}: {error}")


def _cause(error: OSError) -> str:
    """Returns the text of an error without its number, which tells people nothing."""
    return error.strerror or str(error) or type(error).__name__
