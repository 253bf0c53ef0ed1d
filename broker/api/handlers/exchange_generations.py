"""Handles the private BarnabasBackup API on a controller listener. Two nodes use this call to exchange their
generations.

Each restore from a backup has an id. A node's generation is the id of the restore that produced the node's data.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from broker.api.handlers.context import ControllerContext
from broker.network.server.outcome import CloseConnectionError
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.backup_api import BarnabasBackupRequest, BarnabasBackupResponse

GENERATION_BYTES_MAX: Final = 64


def handle(request: BarnabasBackupRequest, context: ControllerContext) -> BarnabasBackupResponse:
    text = bytes(request.call).decode("ascii", "replace")
    if len(text) > GENERATION_BYTES_MAX or not text.isprintable():
        raise ApiError(ErrorCode.INVALID_REQUEST)
    context.connection.generation = text
    with suppress(CloseConnectionError):  # The other node needs the response to say why it is rejected.
        context.node.check_generation(context.connection)
    return BarnabasBackupResponse(reply=context.node.generation().encode())
