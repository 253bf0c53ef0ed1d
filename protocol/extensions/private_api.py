"""Barnabas's private API, the only one that is not Apache Kafka's. Metrics and logs call it BarnabasBackup.

On a broker's listener, each request carries one call, encoded in MessagePack with a tag that names the call.
`broker/api/handlers/private_call.py` chooses the handler by that tag. A broker advertises the API only to clients
that use certain client ids, such as `PRIVATE_CLIENT_ID` in `protocol/apis.py`.

On a controller's listener, the API prevents a restored node from joining the original cluster. Each restore from a
backup has an id, and two nodes exchange these ids when they connect (`broker/network/generations.py`).
"""

from __future__ import annotations

from typing import Annotated, ClassVar, Final

import msgspec

from protocol.errors import ApiError, ErrorCode
from protocol.schema import Bytes, Int16, Message, request, response

ADMIN_CALLS_CLIENT_ID: Final = "__barnabas_admin"
"""The client id for the calls of administrators (`admin/broker_calls.py`). Nodes offer the API to this id."""


class PrivateCallRequest(Message):
    SPEC: ClassVar = request(key=32000, versions="0", flexible="0+", listeners=("broker", "controller"))

    call: Annotated[bytes, Bytes("0+")] = b""


class PrivateCallResponse(Message):
    SPEC: ClassVar = response(key=32000, versions="0", flexible="0+")

    error_code: Annotated[int, Int16("0+")] = 0
    reply: Annotated[bytes, Bytes("0+")] = b""


class _Tagged(msgspec.Struct):
    type: str


def read_call_tag(call: bytes) -> str:
    """Returns the type tag of a call to the private API, or an empty string if the call has no tag. `call` is encoded
    in MessagePack.
    """
    try:
        return msgspec.msgpack.decode(call, type=_Tagged).type
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return ""


def decode_call[T](call: bytes, call_type: type[T]) -> T:
    """Decodes a call to the private API. Raises ApiError if it is not a valid `call_type`."""
    try:
        return msgspec.msgpack.decode(call, type=call_type)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ApiError(ErrorCode.INVALID_REQUEST, str(error)) from None
