"""The joint between the gateway's process and the services in it: registry and REST proxy."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from starlette.types import ASGIApp

from client.addresses import Address
from client.settings import Settings


class Surroundings(NamedTuple):
    addresses: Sequence[Address]
    """Of the cluster."""
    settings: Settings
    """The service's own login. The logins of visitors use its protocol and its trust store."""
    url: str
    """Other processes reach the service here: `scheme://host:port`."""
    properties: Mapping[str, str]
    """The service's settings, under Confluent's names."""
    has_logins: bool = False
    """Whether each request must bring the login of a user of the cluster, whose ACLs then decide."""


class Service(NamedTuple):
    app: ASGIApp
    is_busy: Callable[[], bool] = lambda: False
    """Whether the process must stay although no request comes."""
    close: Callable[[], None] = lambda: None
    """Leaves the groups of the service. It blocks for a few seconds at most."""
