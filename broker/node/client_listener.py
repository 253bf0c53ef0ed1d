"""Describes the listener that applications connect to. The description is available only on nodes that were set up with
`barnabas init` or `barnabas join`."""

from __future__ import annotations

import ssl
from collections.abc import Callable
from typing import Final, NamedTuple

from broker.security.listener_security import ListenerSecurity
from config.listeners import Endpoint
from config.node_config import NodeConfig
from credentials.contexts import CLIENT_AUTH, IDENTIFICATION
from credentials.expiry import find_issuers
from credentials.host_names import bare_host, is_for_host
from protocol.extensions.client_access import CLIENTS_LISTENER, ClientListener
from protocol.sasl.scram import SCRAM_SHA_512

ISSUERS_MAX: Final = 8
"""The maximum number of certificate issuers that the node reports for its client listener. A longer list might not fit
into a DescribeConfigs entry."""


class ListenerReport(NamedTuple):
    listener: ClientListener | None = None
    is_certificate_invalid: bool = False
    """Whether the listener's certificate has one of these faults:

    - It does not cover the advertised host name.
    - It is not signed by a trusted issuer.
    """


def inspect_client_listener(config: NodeConfig, security_of: Callable[[Endpoint], ListenerSecurity]) -> ListenerReport:
    bound = {each.listener_name: each for each in config.listeners}
    advertised = next((each for each in config.advertised_listeners if each.listener_name == CLIENTS_LISTENER), None)
    if advertised is None or not advertised.host or CLIENTS_LISTENER not in bound:
        return ListenerReport()
    place = advertised.host, advertised.port, bound[CLIENTS_LISTENER].port
    security = security_of(bound[CLIENTS_LISTENER])
    state = security.tls_state
    if state is None or state.stores.key is None:
        return ListenerReport(ClientListener(*place, takes_passwords=False))
    trusted = list(state.stores.trusted or ())
    if (of_nodes := security_of(bound[config.inter_broker_listener_name]).tls_state) is not None:
        trusted += of_nodes.stores.trusted or ()
    chain = tuple(state.stores.key.certificates)
    needs_certificate = state.properties.get(CLIENT_AUTH, "").strip().lower() == "required"
    listener = ClientListener(
        *place,
        issuers=find_issuers(chain, tuple(dict.fromkeys(trusted)))[:ISSUERS_MAX],
        checks_host=bool(state.properties.get(IDENTIFICATION, "https").strip()),
        takes_passwords=SCRAM_SHA_512.name in security.mechanisms and not needs_certificate,
    )
    lacks_name = listener.checks_host and not is_for_host(ssl.PEM_cert_to_DER_cert(chain[0]), bare_host(listener.host))
    return ListenerReport(listener, lacks_name or not listener.issuers)
