"""Sends a call of Barnabas's private API (`protocol/extensions/private_api.py`) to a broker."""

from __future__ import annotations

import msgspec

from client.addresses import Address
from client.client import ANYONE, Client
from client.errors import ClientError, check
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse
from protocol.extensions.serialization import to_msgpack


def call_broker[T](
    client: Client, call: msgspec.Struct, reply_type: type[T], to: int | Address = ANYONE, *, operation: str = ""
) -> T:
    """Sends `call` to a broker, given by its id or address, and returns the decoded reply. Does not retry.

    `operation` names the permission that a refusal reports as missing. Raises ClientError. That is an
    UnsupportedApiError if the broker runs Apache Kafka, or does not offer the API to the client's id.
    """
    request = PrivateCallRequest(call=to_msgpack(call))
    if isinstance(to, Address):
        response = client.ask_at(to, request, PrivateCallResponse)
    else:
        response = client.ask(request, PrivateCallResponse, to)
    check(response.error_code, operation=operation)
    try:
        return msgspec.msgpack.decode(response.reply, type=reply_type)
    except msgspec.DecodeError as error:
        sender = "A broker" if to == ANYONE else f"Broker {to}"
        raise ClientError(f"{sender} sent an invalid reply: {error}") from None
