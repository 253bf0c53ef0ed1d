"""Parses `bootstrap.servers`. Counterpart: `ClientUtils.parseAndValidateAddresses`."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from client.errors import ClientError

PORT_MAX: Final = 65535
_ENTRY: Final = re.compile(r"(?:[\w.%-]+://)?(?:\[([\w.:%-]+)\]|([\w.:%-]+)):(\d+)", re.ASCII)


class Address(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def parse_addresses(text: str) -> list[Address]:
    """Parses a list such as `host:9092,[::1]:9092`. A protocol prefix (`PLAINTEXT://`) is ignored, as in Kafka."""
    addresses = [_parse(entry.strip()) for entry in text.split(",") if entry.strip()]
    if not addresses:
        raise ClientError("No bootstrap server is given: it must be HOST:PORT, or a comma-separated list of them")
    return list(dict.fromkeys(addresses))


def _parse(entry: str) -> Address:
    found = _ENTRY.fullmatch(entry)
    if found is None:
        raise ClientError(f"Invalid url in bootstrap.servers: {entry} (it must be HOST:PORT)")
    bracketed, plain, port = found.groups()
    if int(port) > PORT_MAX:
        raise ClientError(f"Invalid port in bootstrap.servers: {entry} (the highest port is {PORT_MAX})")
    return Address(bracketed or plain, int(port))
