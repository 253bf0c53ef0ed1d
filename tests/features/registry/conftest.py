from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from client.addresses import parse_addresses
from client.client import Client
from tests.support.node import BarnabasNode


@pytest.fixture
def alone(unique: Callable[[str], str]) -> dict[str, str]:
    """Properties for registries that share the node with those of other tests."""
    return {"kafkastore.topic": unique("schemas"), "schema.registry.group.id": unique("group")}


@pytest.fixture
def client(node: BarnabasNode) -> Iterator[Client]:
    with Client(parse_addresses(node.bootstrap)) as connected:
        yield connected
