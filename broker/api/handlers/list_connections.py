"""Handles the private API's call `ListConnections`.

The reply has only what connections record anyway, so requests do no additional work for it.
"""

from __future__ import annotations

from collections.abc import Generator
from functools import cache
from typing import Final

from broker.api.handlers.context import RequestContext
from broker.environment.time_slicing import compute_in_slices
from broker.network.server.connection import UNKNOWN_SOFTWARE, Connection
from broker.security.origin import Origin
from common.escaping import escape_surrogates
from protocol.acls import CLUSTER_NAME, Operation, ResourceType
from protocol.extensions.connections_call import (
    CLAIM_CHARACTERS_MAX,
    CONNECTIONS_MAX,
    ConnectionsReply,
    OpenConnection,
)
from protocol.extensions.serialization import to_msgpack

_CLUSTER_ACTION: Final = 1 << Operation.CLUSTER_ACTION


async def handle_call(data: bytes, context: RequestContext) -> bytes:
    return to_msgpack(await compute_in_slices(_list_connections(context), context.node.clock))


def _list_connections(context: RequestContext) -> Generator[None, None, ConnectionsReply]:
    node, caller = context.node, (context.principal, context.client_host)

    @cache
    def may_be_node(principal: str, address: str, listener: str) -> bool:
        if listener not in ("", node.config.inter_broker_listener_name):
            return False
        if node.authorizer is None:
            return True
        origin = Origin(0, None, principal, address, listener, context.api_key)
        return bool(node.authorizer.operations(origin, ResourceType.CLUSTER, CLUSTER_NAME) & _CLUSTER_ACTION)

    rows: list[OpenConnection] = []
    omitted = 0
    for each in list(context.connection.server.connections):
        yield
        if each.client_id is None or not (each.is_open and each.login.is_complete):
            continue
        if len(rows) == CONNECTIONS_MAX:
            omitted += 1
            continue
        now_s, peer = node.clock.monotonic(), (each.principal, each.client_host)
        rows.append(
            OpenConnection(
                # One text that is not UTF-8 would make `to_msgpack` convert the whole reply without a pause.
                escape_surrogates(each.principal),
                _name_login(each),
                escape_surrogates(each.client_id),
                _name_software(each.client_software_name),
                _name_software(each.client_software_version),
                each.client_host,
                each.client_port,
                each.listener_name,
                age_s=now_s - each.opened_s,
                idle_s=now_s - each.received_s,
                may_be_node=may_be_node(*peer, each.listener_name),
                may_be_caller=peer == caller,
            )
        )
    return ConnectionsReply(rows, omitted)


def _name_login(connection: Connection) -> str:
    session = connection.login.session
    return "" if session is None else "delegation token" if session.is_by_token else session.mechanism


def _name_software(claim: str) -> str:
    return "" if claim == UNKNOWN_SOFTWARE else claim[:CLAIM_CHARACTERS_MAX]
