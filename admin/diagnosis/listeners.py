"""Reads a broker's listeners through the bootstrap address, to advise on fixing a wrong advertised address."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from admin.diagnosis.probes import probe_all
from admin.diagnosis.snapshot import Broker, Listeners, Outcome, Snapshot
from client.address_overrides import overriding_addresses, resolve_override
from client.addresses import Address
from client.client import Client
from client.configs import BROKER, Resource, describe_configs
from client.errors import ClientError, RefusedError
from client.settings import Settings
from config.definition import ConfigError
from config.listeners import parse_endpoints, parse_protocol_map

_BOUND: Final = "listeners"
_ADVERTISED: Final = "advertised.listeners"
_PROTOCOLS: Final = "listener.security.protocol.map"


def collect_listeners(snapshot: Snapshot, bootstrap: Address, settings: Settings) -> None:
    """Fetches the listeners of the broker at the bootstrap address, and stores them in the snapshot.

    Errors are ignored, because the listeners are needed only to refine the advice about a wrong address.
    """
    overrides = {Address(each.host, each.port): resolve_override(bootstrap) for each in snapshot.brokers}
    with suppress(ClientError, ConfigError), overriding_addresses(overrides), Client([bootstrap], settings) as client:
        # No response says which broker has sent it, but a broker describes only itself.
        for broker in sorted(snapshot.brokers, key=lambda each: (each.host, each.port) != bootstrap):
            with suppress(RefusedError):
                broker.listeners = _ask_listeners(client, broker, settings)
                return


def _ask_listeners(client: Client, broker: Broker, settings: Settings) -> Listeners | None:
    resource = Resource(BROKER, str(broker.id))
    entries = describe_configs(client, [resource], keys=[_BOUND, _ADVERTISED, _PROTOCOLS])[resource]
    values = {each.name: each.value.replace(" ", "") for each in entries if each.value}
    bound = values.get(_BOUND, "")
    protocols = parse_protocol_map(_PROTOCOLS, values.get(_PROTOCOLS, ""))
    endpoints = parse_endpoints(_ADVERTISED, values.get(_ADVERTISED, bound).split(","), protocols)
    used = next(
        (each for each in endpoints if (each.host or broker.host, each.port) == (broker.host, broker.port)), None
    )
    if used is None:
        return None
    others = [each for each in endpoints if each != used and each.port]
    candidates = [
        Address(each.host, each.port)
        for each in others
        if each.host and each.security_protocol == used.security_protocol
    ]
    return Listeners(
        name=used.listener_name,
        bound=bound,
        other_advertised=[str(each) for each in others],
        alternatives=[each for each in probe_all(candidates, settings).values() if each.outcome is Outcome.ANSWERS],
    )
