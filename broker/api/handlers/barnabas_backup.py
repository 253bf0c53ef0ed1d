"""BarnabasBackup (a private API): the calls of the backup's coordinator, and requests for its status."""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from protocol.extensions.backup_api import BarnabasBackupRequest, BarnabasBackupResponse


async def handle(request: BarnabasBackupRequest, context: RequestContext) -> BarnabasBackupResponse:
    backup = context.node.backup
    assert backup is not None, "the API is served only with a backup"
    return BarnabasBackupResponse(reply=await backup.handle(request.call))
