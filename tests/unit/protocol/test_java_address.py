"""Addresses as Java writes them."""

from __future__ import annotations

import pytest

from protocol.java_address import java_address


@pytest.mark.parametrize(
    ("host", "shown"),
    [
        ("127.0.0.1", "127.0.0.1"),
        ("::1", "0:0:0:0:0:0:0:1"),
        ("fe80::1%eth0", "fe80:0:0:0:0:0:0:1"),
        ("::ffff:10.0.0.1", "10.0.0.1"),
        ("010.0.00.1", "10.0.0.1"),
        ("::FFFF:010.0.0.1", "10.0.0.1"),
        ("host-01.example", "host-01.example"),
        ("10.0.0.1%eth0", "10.0.0.1%eth0"),
        ("", ""),
    ],
)
def test_addresses_as_java_shows_them(host: str, shown: str) -> None:
    assert java_address(host) == shown
