"""Validates the broker ids of a command line."""

from __future__ import annotations

from collections.abc import Collection

from client.client import Client
from client.errors import ClientError


def known_brokers(client: Client, wanted: Collection[int]) -> list[int]:
    """Returns the wanted broker ids, or all running ones if none are given. Raises ClientError if a wanted broker is
    down or unknown.
    """
    there = sorted(client.retry(client.view).nodes)
    for broker in wanted:
        if broker not in there:
            running = ", ".join(map(str, there))
            raise ClientError(f"Broker {broker} is down or unknown: the running brokers are {running}")
    return sorted(wanted) or there
