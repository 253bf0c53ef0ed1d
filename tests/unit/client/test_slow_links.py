"""A request fails after silence, and not while its bytes advance."""

import math
import socket
import sys
from contextlib import contextmanager

import pytest

from client.addresses import Address
from client.client import Client
from client.errors import UnreachableError
from client.settings import settings_of
from common.tcp_info import TCP_INFO_FIELDS
from protocol.apis import METADATA, SASL_AUTHENTICATE, SASL_HANDSHAKE
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from tests.support.waiting import DEADLINE_S
from tests.unit.client.scripted_broker import ScriptedBroker

RATE = 1000
SMALL = MetadataRequest(topics=[])
LARGE = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name="t" * 1000)] * 100)
RESPONSE = MetadataResponse(topics=[MetadataResponse.MetadataResponseTopic(name="t" * 1000)] * 100)


class SlowSocket:
    """Its own clock advances as if RATE bytes passed per second. Like a kernel, it takes a whole request at once."""

    def __init__(self, silent_from_s):
        self.now_s = self._acked = self._sent = 0
        self._silent_from_s = silent_from_s

    def __getattr__(self, name):
        return getattr(self.real, name)

    def settimeout(self, seconds):
        self._timeout_s = seconds

    def getsockopt(self, *_):
        return TCP_INFO_FIELDS.pack(1, int(self._acked), 1, 0, 0, 0, 0)

    def send(self, data):
        self.real.sendall(data)
        self._sent += len(data)
        return len(data)

    def recv(self, size):
        is_silent = self.now_s >= self._silent_from_s
        if not is_silent:
            self._acked = min(self._acked + RATE * self._timeout_s, self._sent)
        if is_silent or self._acked < self._sent:
            self.now_s += self._timeout_s
            raise TimeoutError
        self.now_s += 1
        return self.real.recv(min(size, RATE))


@contextmanager
def slow_client(properties, silent_from_s=math.inf):
    link = SlowSocket(silent_from_s)
    with ScriptedBroker({METADATA: 9}, lambda _: RESPONSE).running() as broker:
        address = Address("127.0.0.1", broker.port)
        with Client([address], settings_of(properties), clock=lambda: link.now_s) as client:
            connection = client.connection(address)
            link.real, connection._socket = connection._socket, link
            link.real.settimeout(DEADLINE_S)
            yield client, link


UPLOAD = pytest.param(LARGE, marks=pytest.mark.skipif(sys.platform != "linux", reason="TCP_INFO needs Linux"))


@pytest.mark.parametrize("message", [SMALL, UPLOAD], ids=["download", "upload"])
@pytest.mark.parametrize("calls", [1, 2])
def test_transfers_outlast_the_timeouts_of_request_and_call(message, calls):
    with slow_client({}) as (client, link):

        def ask_twice():
            return [len(client.ask(message, MetadataResponse).topics) for _ in range(2)]

        assert list(client.map(client.retry, [ask_twice] * calls)) == [[100, 100]] * calls
        assert link.now_s > 200


@pytest.mark.parametrize("message", [SMALL, UPLOAD], ids=["download", "upload"])
@pytest.mark.parametrize("silent_from_s", [0, 50])
def test_silence_ends_a_request_after_its_timeout(message, silent_from_s):
    with slow_client({}, silent_from_s) as (client, link), pytest.raises(UnreachableError):
        client.ask(message, MetadataResponse)
    assert link.now_s == pytest.approx(silent_from_s + 30, abs=1)


def test_an_attempt_continues_after_a_slow_batch():
    with slow_client({}) as (client, link):

        def attempt():
            client.map_by_key(lambda _: client.ask(SMALL, MetadataResponse), "ab")
            return client.ask(SMALL, MetadataResponse)

        assert len(client.retry(attempt).topics) == 100
        assert link.now_s > 300


def test_the_users_limit_for_a_call_holds():
    with slow_client({"default.api.timeout.ms": "20000"}) as (client, link), pytest.raises(UnreachableError):
        client.retry(lambda: client.ask(SMALL, MetadataResponse))
    assert link.now_s == 20


LOGIN = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.jaas.config": 'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b";',
    "socket.connection.setup.timeout.ms": "2000",
}
"""The timeout is that of the files of `barnabas client`."""


class DistantSocket:
    """Each response takes `step_s` on its own clock. A login has four, because ApiVersions is asked twice."""

    def __init__(self, step_s):
        self.now_s, self.connections, self._step_s = 0, 0, step_s

    def open(self, address, _):
        self.connections += 1
        self._real = socket.create_connection(address, DEADLINE_S)
        return self

    def __getattr__(self, name):
        return getattr(self._real, name)

    def settimeout(self, seconds):
        self._timeout_s = seconds

    def send(self, data):
        self._due_s = self.now_s + self._step_s
        return self._real.send(data)

    def recv(self, size):
        if self._due_s > self.now_s + self._timeout_s:
            self.now_s += self._timeout_s
            raise TimeoutError
        self.now_s = self._due_s
        return self._real.recv(size)


@contextmanager
def distant_client(monkeypatch, step_s, properties=LOGIN):
    link = DistantSocket(step_s)
    monkeypatch.setattr("client.connection.open_connection", link.open)
    responses = {
        SaslHandshakeRequest: SaslHandshakeResponse(mechanisms=["PLAIN"]),
        SaslAuthenticateRequest: SaslAuthenticateResponse(),
        MetadataRequest: MetadataResponse(),
    }
    apis = {METADATA: 9, SASL_HANDSHAKE: 1, SASL_AUTHENTICATE: 1}
    with ScriptedBroker(apis, lambda request: responses[type(request)]).running() as broker:
        address = Address("127.0.0.1", broker.port)
        with Client([address], settings_of(properties), clock=lambda: link.now_s) as client:
            yield client, link


@pytest.mark.parametrize("calls", [1, 2])
def test_a_login_whose_steps_advance_outlasts_the_timeouts_for_silence(monkeypatch, calls):
    with distant_client(monkeypatch, 1.5) as (client, link), client.timeout(5):

        def ask_twice():
            return [client.ask(SMALL, MetadataResponse) for _ in range(2)]

        assert len(list(client.map(client.retry, [ask_twice] * calls))) == calls
    assert link.connections == 1 and link.now_s == 1.5 * (4 + 2)


@pytest.mark.parametrize(("step_s", "failed_s"), [(math.inf, 3), (2.9, 10)], ids=["silence", "the whole login"])
def test_a_login_keeps_its_limits(monkeypatch, step_s, failed_s):
    properties = LOGIN | {"socket.connection.setup.timeout.ms": "3000"}
    with distant_client(monkeypatch, step_s, properties) as (client, link), pytest.raises(UnreachableError):
        client.ask(SMALL, MetadataResponse)
    assert link.now_s == pytest.approx(failed_s)


def test_the_users_limit_for_a_call_includes_the_login(monkeypatch):
    properties = LOGIN | {"default.api.timeout.ms": "7000"}
    with distant_client(monkeypatch, 1.5, properties) as (client, link), pytest.raises(UnreachableError):
        client.retry(lambda: client.ask(SMALL, MetadataResponse))
    assert link.now_s == pytest.approx(7)
