"""A name that DNS does not resolve in time affects only the connections to that name."""

import asyncio
import socket

import pytest

from broker.environment import dns
from broker.environment.environment import SystemClock, SystemRandom
from broker.network.peer import Peer, PeerSettings
from credentials.outgoing import OPEN
from protocol.messages.api_versions import ApiVersionsRequest
from tests.support.dns import fake_dns
from tests.support.waiting import DEADLINE_S


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setattr(dns, "FALLBACK_AFTER_S", 0.01)
    with fake_dns(monkeypatch) as fake:
        yield fake


async def until(condition):
    async with asyncio.timeout(DEADLINE_S):
        while not condition():
            await asyncio.sleep(0.005)


async def give_up(name):
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(dns.resolver.resolve(name), 0.002)


async def test_silent_names_have_one_lookup_each_and_delay_no_other(server):
    silent = [f"silent-{number}" for number in range(20)]
    server.silent.update(silent)
    server.addresses["good"] = ["10.0.0.1"]
    for name in silent * 3:
        await give_up(name)
    assert await dns.resolver.resolve("good") == ["10.0.0.1"]
    await until(lambda: len(server.queries) >= 21)
    assert sorted(server.queries) == sorted([*silent, "good"])


async def test_the_last_address_is_used_while_dns_is_silent(server, caplog):
    caplog.set_level("INFO")
    server.addresses["k1"] = ["10.0.0.1"]
    await dns.resolver.resolve("k1")
    server.silent.add("k1")
    assert [await dns.resolver.resolve("k1") for _ in range(3)] == [["10.0.0.1"]] * 3
    assert caplog.messages == ["DNS does not resolve k1 (no response); using its last address, 10.0.0.1"]
    server.addresses["k1"] = ["10.0.0.2"]
    server.respond()
    await until(lambda: "DNS resolves k1 again" in caplog.messages)
    assert await dns.resolver.resolve("k1") == ["10.0.0.2"]


async def test_the_last_address_survives_a_temporary_failure_but_not_the_name(server, monkeypatch):
    monkeypatch.setattr(dns, "FALLBACK_AFTER_S", 30)
    server.addresses["k1"] = ["10.0.0.1"]
    await dns.resolver.resolve("k1")
    del server.addresses["k1"]
    server.error = socket.EAI_AGAIN
    assert await dns.resolver.resolve("k1") == ["10.0.0.1"]
    server.error = socket.EAI_NONAME
    with pytest.raises(socket.gaierror):
        await dns.resolver.resolve("k1")


async def test_lookups_and_names_are_limited(monkeypatch):
    monkeypatch.setattr(dns, "LOOKUPS_MAX", 2)
    monkeypatch.setattr(dns, "NAMES_MAX", 3)
    with fake_dns(monkeypatch) as server:
        server.silent.update("ab")
        await give_up("a")
        await give_up("b")
        for name in "cde":
            with pytest.raises(socket.gaierror, match="2 other names are waiting for DNS"):
                await dns.resolver.resolve(name)
        assert list(dns.resolver._hosts) == ["a", "b", "e"]


async def test_a_failed_connection_names_dns_as_the_cause(server):
    server.silent.add("k1")
    peer = Peer("k1", 1, PeerSettings("test", OPEN, setup_timeout_s=0.02), SystemClock(), SystemRandom())
    with pytest.raises(TimeoutError, match="DNS does not respond"):
        await peer.send(ApiVersionsRequest())
    peer.close()
