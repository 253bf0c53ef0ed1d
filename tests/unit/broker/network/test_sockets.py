"""A listener with a host name listens on every address that the name may resolve to for clients."""

from __future__ import annotations

import errno
import logging
import socket
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from broker.network.sockets import address_of, addresses_of, bind_all, close_all, is_for_own_host_only
from tests.support.needs import needs_linux

V4 = (socket.AF_INET, "127.0.0.1")
OTHER_V4 = (socket.AF_INET, "127.0.1.1")
ONE_LOOPBACK = "other systems have no 127.0.1.1"
V6 = (socket.AF_INET6, "::1")
NOT_HERE = (socket.AF_INET6, "2001:db8::1")

needs_ipv6 = pytest.mark.skipif(not socket.has_ipv6, reason="no IPv6 here")


@pytest.fixture
def names(monkeypatch: pytest.MonkeyPatch) -> dict[str, list[tuple[int, str]]]:
    """The entries of /etc/hosts, in order."""
    hosts: dict[str, list[tuple[int, str]]] = {}
    real = socket.getaddrinfo

    def getaddrinfo(host: bytes | str, port: int, *positional: int, **options: int) -> list[object]:
        entries = hosts.get(host.decode()) if isinstance(host, bytes) else None
        if entries is None:
            return list(real(host, port, *positional, **options))
        return [found for _, address in entries for found in real(address, port, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    return hosts


@pytest.fixture
def opened() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def addresses(sockets: list[socket.socket]) -> list[str]:
    return [each.getsockname()[0] for each in sockets]


def bound(opened: ExitStack, host: str | None, port: int = 0) -> list[socket.socket]:
    sockets = bind_all(host, port)
    opened.callback(close_all, sockets)
    return sockets


@needs_ipv6
@pytest.mark.parametrize("lines", [[V4, V6], [V6, V4], [V4, V6, V4]])
def test_a_name_stands_for_all_its_addresses_at_one_port(
    names: dict[str, list[tuple[int, str]]], opened: ExitStack, lines: list[tuple[int, str]]
) -> None:
    names["localhost"] = lines
    sockets = bound(opened, "localhost")
    assert addresses(sockets) == ["127.0.0.1", "::1"]
    assert len({each.getsockname()[1] for each in sockets}) == 1
    for each in sockets:
        each.listen()
        socket.create_connection(each.getsockname()[:2]).close()


@needs_ipv6
def test_a_name_of_ipv6_alone(names: dict[str, list[tuple[int, str]]], opened: ExitStack) -> None:
    names["six"] = [V6]
    assert addresses(bound(opened, "six")) == ["::1"]


def test_an_address_that_this_host_does_not_have_is_left_out(
    names: dict[str, list[tuple[int, str]]], opened: ExitStack, caplog: pytest.LogCaptureFixture
) -> None:
    names["localhost"] = [NOT_HERE, V4]
    assert addresses(bound(opened, "localhost")) == ["127.0.0.1"]
    assert not caplog.records


def test_the_first_address_must_be_free_and_other_failures_are_logged(
    names: dict[str, list[tuple[int, str]]], opened: ExitStack, caplog: pytest.LogCaptureFixture
) -> None:
    needs_linux(ONE_LOOPBACK)
    [taken] = bound(opened, OTHER_V4[1])
    taken.listen()
    port = taken.getsockname()[1]
    names["second"], names["first"] = [V4, OTHER_V4], [OTHER_V4, V4]
    with caplog.at_level(logging.WARNING):
        assert addresses(bound(opened, "second", port)) == ["127.0.0.1"]
    assert f"second is also 127.0.1.1, where another program has port {port}" in caplog.text
    with pytest.raises(OSError, match=f"cannot listen on first:{port}: ") as refusal:
        bind_all("first", port)
    assert refusal.value.errno == errno.EADDRINUSE


def test_a_free_port_is_free_at_all_addresses(
    names: dict[str, list[tuple[int, str]]], opened: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The system picks a port that is free on the first address. Here it is taken on the second, once."""
    needs_linux(ONE_LOOPBACK)
    [taken] = bound(opened, OTHER_V4[1])
    taken.listen()
    real_bind = socket.socket.bind
    picked: list[tuple[str, int]] = []

    class Drawing(socket.socket):
        def bind(self, address: tuple[str, int]) -> None:  # type: ignore[override]
            if address[1] == 0 and not picked:
                picked.append(address)
                address = (address[0], taken.getsockname()[1])
            real_bind(self, address)

    names["two"] = [V4, OTHER_V4]
    monkeypatch.setattr(socket, "socket", Drawing)
    sockets = bound(opened, "two")
    assert picked and addresses(sockets) == ["127.0.0.1", "127.0.1.1"]
    assert {each.getsockname()[1] for each in sockets} != {taken.getsockname()[1]}


@pytest.mark.parametrize(("host", "other"), [("127.0.0.1", "0.0.0.0"), ("0.0.0.0", "127.0.0.1")])
def test_a_port_beside_another_programs(monkeypatch: pytest.MonkeyPatch, host: str, other: str) -> None:
    """macOS hands out such a port, as Linux does with SO_REUSEPORT. The other program's clients would reach us, or ours
    would reach it."""
    monkeypatch.setattr(socket, "SO_REUSEADDR", socket.SO_REUSEPORT)
    monkeypatch.setattr("broker.network.sockets.sys.platform", "darwin")
    with socket.socket() as taken:
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        taken.bind((other, 0))
        bind_all(host, taken.getsockname()[1])[0].close()
        taken.listen()
        with pytest.raises(OSError, match="cannot listen on") as refusal:
            bind_all(host, taken.getsockname()[1])
    assert refusal.value.errno == errno.EADDRINUSE


def test_an_unknown_host_name_is_reported(names: dict[str, list[tuple[int, str]]]) -> None:
    with pytest.raises(OSError, match=r"cannot listen on no-such-host\.invalid:9092: "):
        bind_all("no-such-host.invalid", 9092)


@pytest.mark.parametrize(
    ("host", "entries", "is_hidden"),
    [
        ("myhost", [OTHER_V4], True),
        ("localhost", [V4], False),
        ("127.0.1.1", [OTHER_V4], False),
        (None, [V4], False),
    ],
)
def test_a_name_that_leads_to_this_host_alone_is_noticed(
    names: dict[str, list[tuple[int, str]]],
    opened: ExitStack,
    host: str | None,
    entries: list[tuple[int, str]],
    is_hidden: bool,
) -> None:
    if OTHER_V4 in entries:
        needs_linux(ONE_LOOPBACK)
    if host is not None:
        names[host] = entries
    assert is_for_own_host_only(host, bound(opened, host)) is is_hidden


@pytest.mark.parametrize(
    ("written", "peer"),
    [
        ("10.1.2.3", "10.1.2.3"),
        ("10.1.2.3", "::ffff:10.1.2.3"),
        ("::ffff:10.1.2.3", "10.1.2.3"),
        ("2001:DB8:0::0:1", "2001:db8::1"),
        ("fe80::1", "fe80::1%eth0"),
    ],
)
def test_an_address_is_the_same_however_it_is_written(written: str, peer: str) -> None:
    assert addresses_of(written, only_literal=True) == {address_of(peer)}


def test_a_name_is_no_address() -> None:
    assert "127.0.0.1" in addresses_of("localhost")
    with pytest.raises(OSError, match=r"not known|not supported|not provided"):
        addresses_of("localhost", only_literal=True)
