"""The console of a real node. `make long` runs the same tests against Apache Kafka."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from typing import TYPE_CHECKING, NamedTuple

import pytest
from starlette.types import ASGIApp

from client.addresses import parse_addresses
from client.client import Client
from client.settings import Settings
from gateway.console.serving import console_of
from tests.features.console.secured import WITHOUT_CREDENTIALS, secured
from tests.support.apache_kafka import ApacheKafka
from tests.support.hanging_transaction import UNVERIFIED
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.queues import PATIENT

if TYPE_CHECKING:
    from playwright.sync_api import Browser

OPEN_FOR_MS = 7_200_000
"""The timeout of a transaction that stays open for a whole module, which can take more than the default 15 minutes."""


class Served(NamedTuple):
    bootstrap: str
    for_users: str
    """The address of the listener with SASL."""
    app: ASGIApp
    read_only: ASGIApp
    with_logins: ASGIApp

    def connect(self) -> Client:
        return Client(parse_addresses(self.bootstrap))


@pytest.fixture(scope="module", params=["barnabas", pytest.param("apache-kafka", marks=pytest.mark.long)])
def served(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:
    directory, (users_port,) = tmp_path_factory.mktemp("node"), free_ports(1)
    common = {**PATIENT, UNVERIFIED: "false", "transaction.max.timeout.ms": str(OPEN_FOR_MS)}
    with ExitStack() as stack:
        if request.param == "barnabas":
            port, metrics_port = free_ports(2)
            settings = {**secured(port, users_port), **common, "metrics.port": str(metrics_port)}
            stack.enter_context(running_node(directory, settings))
        else:
            kafka = ApacheKafka(directory)
            port = kafka.port
            kafka.properties = {**secured(port, users_port, kafka.controller_port), **common}
            kafka.format()
            stack.callback(kafka.kill)
            kafka.start().await_broker()
        bootstrap, for_users = f"127.0.0.1:{port}", f"127.0.0.1:{users_port}"
        yield Served(
            bootstrap,
            for_users,
            console_of(parse_addresses(bootstrap), Settings()),
            console_of(parse_addresses(bootstrap), Settings(), is_read_only=True),
            console_of(parse_addresses(for_users), WITHOUT_CREDENTIALS, has_logins=True),
        )


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """It ends with the module, because Playwright keeps an event loop running that other tests would meet."""
    from tests.features.console.browser import chromium  # `make test` does not install Playwright.

    with chromium() as running:
        yield running
