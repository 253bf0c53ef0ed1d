"""Requests to a cluster: the choice of broker, retries, and error messages."""

from __future__ import annotations

import asyncio
import socket
from unittest.mock import patch

import pytest

from broker.security.listener_security import ListenerSecurity
from client.addresses import Address
from client.client import Client
from client.connection import Connection
from client.errors import (
    ClientError,
    RefusedError,
    UnreachableError,
    UnsupportedApiError,
    WrongAddressError,
    with_remedy,
)
from client.reassignments import reassignments_if_available
from client.settings import Settings, settings_of
from client.topics import NewTopic, create_topic, topic_names
from protocol.errors import ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.schema import Message
from tests.support.certificates import Authority
from tests.support.client_timeouts import without_socket_timeouts
from tests.support.waiting import DEADLINE_S
from tests.unit.broker.network.server.harness import serving
from tests.unit.client.scripted_broker import ScriptedBroker

METADATA, CREATE_TOPICS = 3, 19
APIS = {METADATA: 9, CREATE_TOPICS: 5}
NOBODY = Address("127.0.0.1", 1)
AUTHORITY = Authority()


class Time:
    """A clock that advances only during sleeps."""

    def __init__(self) -> None:
        self.now = 0.0

    def sleep(self, seconds: float) -> None:
        self.now += seconds


class Cluster:
    """One broker, whose answers to CreateTopics are `codes` in turn."""

    def __init__(self, *codes: ErrorCode) -> None:
        self.codes = list(codes)
        self.broker = ScriptedBroker(APIS, self.answer)

    def answer(self, request: Message) -> Message:
        if isinstance(request, MetadataRequest):
            node = MetadataResponse.MetadataResponseBroker(node_id=1, host="127.0.0.1", port=self.broker.port)
            topic = MetadataResponse.MetadataResponseTopic(name="there")
            return MetadataResponse(brokers=[node], controller_id=1, topics=[topic] if request.topics is None else [])
        assert isinstance(request, CreateTopicsRequest)
        result = CreateTopicsResponse.CreatableTopicResult(name="new", error_code=self.codes.pop(0))
        return CreateTopicsResponse(topics=[result])

    def client(
        self,
        *before: Address,
        time: Time | None = None,
        warnings: list[str] | None = None,
        settings: Settings = Settings(),  # noqa: B008
    ) -> Client:
        time = time or Time()
        warn = (lambda text: None) if warnings is None else warnings.append
        addresses = [*before, Address("127.0.0.1", self.broker.port)]
        return Client(addresses, settings, clock=lambda: time.now, sleep=time.sleep, warn=warn)


def test_the_first_address_that_answers_is_taken() -> None:
    cluster = Cluster()
    with cluster.broker.running(), cluster.client(NOBODY) as client:
        assert topic_names(client) == ["there"]


def test_transient_errors_are_retried_with_fresh_metadata() -> None:
    cluster = Cluster(ErrorCode.NOT_CONTROLLER, ErrorCode.NOT_CONTROLLER, ErrorCode.NONE)
    warnings: list[str] = []
    with cluster.broker.running(), cluster.client(warnings=warnings) as client:
        create_topic(client, NewTopic("new"))
    assert [type(request).__name__ for request in cluster.broker.seen] == ["MetadataRequest", "CreateTopicsRequest"] * 3
    assert len(warnings) == 1 and "NOT_CONTROLLER" in warnings[0]


def test_a_refusal_is_reported_at_once() -> None:
    cluster = Cluster(ErrorCode.INVALID_REPLICATION_FACTOR)
    with cluster.broker.running(), cluster.client() as client, pytest.raises(RefusedError) as refusal:
        create_topic(client, NewTopic("new"))
    assert refusal.value.code == ErrorCode.INVALID_REPLICATION_FACTOR
    assert "INVALID_REPLICATION_FACTOR" in str(refusal.value)


def test_an_absent_broker_is_waited_for_until_the_timeout() -> None:
    time = Time()
    client = Client([NOBODY], Settings(), clock=lambda: time.now, sleep=time.sleep)
    with pytest.raises(UnreachableError, match=r"within 60 s: 127\.0\.0\.1:1: Connection refused"):
        topic_names(client)
    assert 58 < time.now <= 60


def test_an_address_at_which_nobody_ever_answered_is_given_up_sooner() -> None:
    time = Time()
    client = Client([NOBODY], Settings(contact_timeout_s=10), clock=lambda: time.now, sleep=time.sleep)
    with pytest.raises(UnreachableError, match="within 10 s"):
        topic_names(client)
    assert 8 < time.now <= 10

    cluster = Cluster(*[ErrorCode.NOT_CONTROLLER] * 100)
    time = Time()
    answered = cluster.client(time=time, settings=Settings(contact_timeout_s=10))
    with cluster.broker.running(), answered, pytest.raises(UnreachableError, match="within 60 s"):
        create_topic(answered, NewTopic("new"))
    assert settings_of({"default.api.timeout.ms": "90000"}, Settings(contact_timeout_s=10)).contact_timeout_s == 90


class Misled:
    """A cluster whose first broker advertises an address other than the one where it responds. `others` are further
    brokers that it lists."""

    def __init__(self, advertised: Address, *others: Address) -> None:
        self.addresses = [advertised, *others]
        self.broker = ScriptedBroker(APIS, self.answer)

    def answer(self, request: Message) -> Message:
        make = MetadataResponse.MetadataResponseBroker
        brokers = [make(node_id=each, host=at.host, port=at.port) for each, at in enumerate(self.addresses, 1)]
        return MetadataResponse(brokers=brokers, controller_id=1)

    def ask(self, time: Time, warnings: list[str]) -> None:
        address = Address("127.0.0.1", self.broker.port)

        def connect(target, client_id, clock, _until, *security, **_):
            """Only the wait for a broken address may expire."""
            limit_s = DEADLINE_S if target == address else 0.05
            return Connection(target, client_id, clock, clock() + limit_s, *security)

        with (
            patch("client.client.Connection", connect),
            self.broker.running(),
            Client([address], clock=lambda: time.now, sleep=time.sleep, warn=warnings.append) as client,
        ):
            create_topic(client, NewTopic("new"))


@pytest.mark.parametrize("is_silent", [False, True])
def test_a_broken_advertised_address_is_reported_at_once_and_soon_given_up(is_silent: bool) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        advertised = Address("127.0.0.1", silent.getsockname()[1]) if is_silent else NOBODY
        cluster, time, warnings = Misled(advertised), Time(), list[str]()
        with pytest.raises(WrongAddressError) as raised:
            cluster.ask(time, warnings)
    fact = f"127.0.0.1:{cluster.broker.port} answers, but broker 1 cannot be reached at {advertised}"
    assert str(raised.value).startswith(fact)
    assert "advertised.listeners" in str(raised.value) and "`barnabas doctor`" in with_remedy(raised.value)
    assert len(warnings) == 1 and warnings[0].startswith(fact) and warnings[0].endswith("trying again for 5 s")
    assert 3 < time.now <= 5


@pytest.mark.parametrize(
    ("setup_ms", "keeps_trying", "timeouts_s"),
    [
        (None, False, [10, 10, 10, 10]),
        (None, True, [3, 6, 10, 10]),
        (500, False, [0.5, 1, 2, 4]),
        (2000, True, [2, 4, 8, 10]),
        (20_000, False, [20, 20, 20, 20]),
        (20_000, True, [3, 6, 12, 20]),
    ],
)
def test_a_short_setup_timeout_applies_and_doubles_after_each_failure(setup_ms, keeps_trying, timeouts_s):
    properties = {} if setup_ms is None else {"socket.connection.setup.timeout.ms": str(setup_ms)}
    client = Client([NOBODY], settings_of(properties, Settings(keeps_trying=keeps_trying)), clock=lambda: 0.0)
    with patch("client.client.Connection", side_effect=TimeoutError) as connect:
        for _ in timeouts_s:
            with pytest.raises(UnreachableError):
                client.ask_at(NOBODY, MetadataRequest(topics=[]), MetadataResponse)
    assert [call.args[3] for call in connect.call_args_list] == timeouts_s


def test_one_of_several_brokers_has_time_to_be_taken_for_dead() -> None:
    cluster, time, warnings = Misled(NOBODY, Address("127.0.0.1", 2)), Time(), list[str]()
    with pytest.raises(WrongAddressError):
        cluster.ask(time, warnings)
    assert 13 < time.now <= 15


def test_one_broker_that_can_be_reached_is_enough_to_begin_with() -> None:
    other = Cluster()
    cluster = Misled(NOBODY, Address("127.0.0.1", other.broker.port))
    with cluster.broker.running(), Client([Address("127.0.0.1", cluster.broker.port)]) as client:
        with other.broker.running():
            client.retry(client.reach_a_node)
        client.close()
        with pytest.raises(UnreachableError):
            client.reach_a_node()


def test_a_broker_that_was_reached_before_is_waited_for() -> None:
    cluster, time = Cluster(ErrorCode.NONE), Time()
    with cluster.broker.running(), cluster.client(time=time) as client:
        create_topic(client, NewTopic("new"))
    with pytest.raises(UnreachableError, match="Not done within 60 s"):
        create_topic(client, NewTopic("new"))
    assert 58 < time.now <= 60


def test_an_unsupported_api_is_reported() -> None:
    cluster = Cluster()
    with cluster.broker.running(), cluster.client() as client:
        assert reassignments_if_available(client) == {}
        with pytest.raises(UnsupportedApiError, match="knows no version of ListGroups"):
            from client.groups import list_groups

            list_groups(client)


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "it speaks HTTP"),
        (b"\x15\x03\x03\x00\x02\x02\x46", "it requires TLS: set security.protocol=SSL"),
        (b"\xff\xff\xff\xff....", "its response is not a Kafka response"),
        (b"\x00\x00\x00\x05\x00\x00\x00\x63\x00", "its response cannot be parsed: got response 99 instead of"),
        (None, r"without a response: it probably requires a login \(security.protocol=SASL_PLAINTEXT\)"),
    ],
)
def test_a_server_that_is_not_a_broker_is_reported(answer: bytes | None, problem: str) -> None:
    other_server = ScriptedBroker(APIS, lambda request: answer)
    address = Address("127.0.0.1", other_server.port)
    with (
        other_server.running(),
        Client([address], Settings()) as client,
        pytest.raises(UnreachableError, match=problem),
    ):
        client.ask(MetadataRequest(topics=None), MetadataResponse)


@pytest.mark.parametrize(
    ("client", "cause"),
    [
        ({}, "requires TLS"),
        (AUTHORITY.trust, "it requires a client certificate, and ssl.keystore is not set"),
        ({**AUTHORITY.trust, **Authority().identity("x")}, "it does not trust the certificate of this side"),
        (Authority().trust, "its certificate is not trusted: ssl.truststore lacks its issuer"),
    ],
)
async def test_an_authentication_failure_is_explained_and_not_retried(client: dict[str, str], cause: str) -> None:
    demanding = ListenerSecurity("SSL", {**AUTHORITY.identity(), **AUTHORITY.trust, "ssl.client.auth": "required"})
    # Only transient errors are retried until the timeout.
    patience = Settings(api_timeout_s=60 if client else 1)
    settings = settings_of({"security.protocol": "SSL", **client} if client else {}, patience)

    def ask(port: int) -> None:
        with Client([Address("127.0.0.1", port)], settings) as asking, without_socket_timeouts():
            asking.retry(lambda: asking.ask(MetadataRequest(topics=None), MetadataResponse))

    async with serving(security=demanding) as harness:
        with pytest.raises(ClientError, match=cause) as raised:
            await asyncio.to_thread(ask, harness.port)
        assert isinstance(raised.value, UnreachableError) is not bool(client)
