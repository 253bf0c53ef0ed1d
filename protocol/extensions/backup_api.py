"""BarnabasBackup: the only API that is not Apache Kafka's. Brokers use it to take a consistent cut for a backup.

`broker/backup/messages.py` defines the contents. On a controller's listener, both are the generation of their sender
(`broker/network/generations.py`).
"""

from __future__ import annotations

from typing import Annotated, ClassVar

from protocol.schema import Bytes, Int16, Message, request, response


class BarnabasBackupRequest(Message):
    SPEC: ClassVar = request(key=32000, versions="0", flexible="0+", listeners=("broker", "controller"))

    call: Annotated[bytes, Bytes("0+")] = b""


class BarnabasBackupResponse(Message):
    SPEC: ClassVar = response(key=32000, versions="0", flexible="0+")

    error_code: Annotated[int, Int16("0+")] = 0
    reply: Annotated[bytes, Bytes("0+")] = b""
