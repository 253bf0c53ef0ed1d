"""Queries all brokers concurrently, to collect the cluster's state for `barnabas doctor`. Each broker has its own
client.

The collected state is called a snapshot (snapshot.py). It is collected in parts, such as the log directories or the
groups. An error affects only one part on one broker.

If a request to a broker times out, the broker may just have a hung disk, which blocks only some requests. So the broker
is still asked for the remaining parts, but with a short timeout. A request that any broker can answer is sent to a
broker that has not timed out.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from typing import Final

from admin.diagnosis.probes import AT_ONCE
from admin.diagnosis.snapshot import Broker, Outcome, Snapshot
from client.addresses import Address
from client.client import Client
from client.connection import Connection
from client.errors import ClientError, UnreachableError
from client.settings import Settings
from protocol.ids import TopicPartition
from protocol.messages.metadata import MetadataResponse

SHORT_TIMEOUT_S: Final = 1.0
"""The shorter timeout that is used after an earlier request has timed out."""


class BrokerClients:
    """Queries a cluster's brokers concurrently, with one client per broker, for a snapshot of the cluster's state.

    The caller first gets the metadata with `bootstrap`. Before any other query, the caller must add the brokers to the
    snapshot, each with the result of its connection test (`Broker.probe`).
    """

    def __init__(self, snapshot: Snapshot, settings: Settings) -> None:
        self._snapshot = snapshot
        self._settings = settings
        self._resources = ExitStack()
        self._pool = ThreadPoolExecutor(AT_ONCE)
        self._clients: dict[int, Client] = {}
        self._timed_out: set[int] = set()
        self.probed: dict[Address, Connection] = {}
        """The connections that are still open from the connection tests, by address.

        Reusing them avoids another login.
        """

    def __enter__(self) -> BrokerClients:
        return self

    def __exit__(self, *_: object) -> None:
        self._pool.shutdown(cancel_futures=True)
        self._resources.close()
        for each in self.probed.values():
            each.close()

    @property
    def responding(self) -> list[Broker]:
        return [each for each in reachable(self._snapshot) if each.id not in self._timed_out]

    @property
    def silent_brokers(self) -> set[int]:
        """The brokers that the cluster lists as alive, but that are unreachable or have timed out."""
        return {each.id for each in self._snapshot.brokers if not each.is_fenced} - {
            each.id for each in self.responding
        }

    def bootstrap(self, addresses: Sequence[Address], ask: Callable[[Client], MetadataResponse]) -> MetadataResponse:
        """Tries `addresses` in order, and returns the first Metadata response that arrives before its timeout. Raises
        ClientError."""
        errors: list[UnreachableError] = []
        for address in addresses:
            client = self._new_client(address)
            try:
                with client.timeout(SHORT_TIMEOUT_S if errors else self._settings.api_timeout_s):
                    self._metadata = ask(client)
            except UnreachableError as error:
                errors.append(error)
                continue
            self._preferred = client
            for each in self._metadata.brokers:
                if Address(each.host, each.port) == address:
                    self._clients[each.node_id] = client  # This saves a login.
                    break
            return self._metadata
        raise errors[0]

    def ask_each[T](
        self, part: str, ask: Callable[[Client, Broker], T], brokers: Sequence[Broker] | None = None
    ) -> dict[int, T]:
        """Calls `ask` concurrently for each of `brokers`, or by default for each reachable broker.

        Returns the results by broker id, in the order of the brokers. Errors are recorded in the snapshot of the
        cluster's state. `part` is the name of the information that was queried.
        """
        brokers = reachable(self._snapshot) if brokers is None else brokers
        calls = [self._pool.submit(self._ask, ask, self._client_of(each), each) for each in brokers]
        results: dict[int, T] = {}
        errors: list[tuple[Broker, ClientError]] = []
        for broker, call in zip(brokers, calls, strict=True):
            try:
                results[broker.id] = call.result()
            except ClientError as error:
                errors.append((broker, error))
        timed_out = {broker.id for broker, error in errors if isinstance(error, UnreachableError)}
        self._timed_out |= timed_out
        if not results and not timed_out and len({str(error) for _, error in errors}) == 1:
            self._snapshot.unknown[part] = str(errors[0][1])  # The cause is no broker's, such as a missing permission.
        else:
            for broker, cause in errors:
                broker.unknown[part] = str(cause)
        return results

    def ask_any[T](self, ask: Callable[[Client], T]) -> T:
        """Calls `ask` with the client of any responding broker.

        If that times out, it tries another broker. Raises ClientError.
        """
        responding = [self._client_of(each) for each in self.responding]
        if self._timed_out and responding and self._preferred not in responding:
            self._preferred = responding[0]
        first = self._preferred
        try:
            return ask(first)
        except UnreachableError:
            # The bootstrap address may lead to the first broker under another name, so the last one is asked.
            other = next((each for each in reversed(responding) if each is not first), None)
            if other is not None:
                with suppress(UnreachableError), other.timeout(SHORT_TIMEOUT_S):
                    result = ask(other)
                    self._preferred = other
                    return result
            raise

    def _ask[T](self, ask: Callable[[Client, Broker], T], client: Client, broker: Broker) -> T:
        with client.timeout(SHORT_TIMEOUT_S if broker.id in self._timed_out else self._settings.api_timeout_s):
            return ask(client, broker)

    def _new_client(self, address: Address) -> Client:
        client = self._resources.enter_context(Client([address], self._settings))
        if address in self.probed:
            client.take_over(address, self.probed.pop(address))
        return client

    def _client_of(self, broker: Broker) -> Client:
        if broker.id not in self._clients:
            self._clients[broker.id] = self._new_client(Address(broker.host, broker.port))
        # A client forgets the brokers' addresses after an error, and would ask a silent broker for them.
        self._clients[broker.id].learn(self._metadata)
        return self._clients[broker.id]


def reachable(snapshot: Snapshot) -> list[Broker]:
    return [each for each in snapshot.brokers if each.probe is not None and each.probe.outcome is Outcome.ANSWERS]


def led_partitions(snapshot: Snapshot, leader: int, topics: Container[str] | None = None) -> list[TopicPartition]:
    """Returns the partitions that a broker leads, in all topics or only in `topics`."""
    led = led_by_topic(snapshot, leader, topics)
    return [TopicPartition(topic, each) for topic, numbers in led.items() for each in numbers]


def led_by_topic(snapshot: Snapshot, leader: int, topics: Container[str] | None = None) -> dict[str, list[int]]:
    return {
        topic.name: numbers
        for topic in snapshot.topics
        if (topics is None or topic.name in topics)
        and (numbers := [each.number for each in topic.partitions if each.leader == leader])
    }
