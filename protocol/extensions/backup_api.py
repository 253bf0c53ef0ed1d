"""BarnabasBackup: Barnabas's private API, the only one that is not Apache Kafka's.

It was first used for backups, and now also carries other calls. On a broker's listener, a request carries one call,
which is a tagged struct in MessagePack. `broker/api/handlers/barnabas_backup.py` chooses the handler by the tag. A
broker advertises the API only to the client ids in `protocol/apis.py`.

On a controller's listener, the request and the response each carry their sender's restore generation. This id keeps the
nodes of a restored cluster apart from other nodes (`broker/network/generations.py`).
"""

from __future__ import annotations

from typing import Annotated, ClassVar

import msgspec

from protocol.schema import Bytes, Int16, Message, request, response


class BarnabasBackupRequest(Message):
    SPEC: ClassVar = request(key=32000, versions="0", flexible="0+", listeners=("broker", "controller"))

    call: Annotated[bytes, Bytes("0+")] = b""


class BarnabasBackupResponse(Message):
    SPEC: ClassVar = response(key=32000, versions="0", flexible="0+")

    error_code: Annotated[int, Int16("0+")] = 0
    reply: Annotated[bytes, Bytes("0+")] = b""


class _Tagged(msgspec.Struct):
    type: str


def read_call_tag(call: bytes) -> str:
    """Returns the type tag of a MessagePack-encoded call of the private API, or an empty string if it has none."""
    try:
        return msgspec.msgpack.decode(call, type=_Tagged).type
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return ""
