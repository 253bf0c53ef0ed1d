"""Closes the connections whose SCRAM password or delegation token has been deleted or replaced.

Such connections are closed only if `barnabas.sasl.revocation.enable` is true. Apache Kafka keeps them open. A metadata
change triggers the closing, so requests need no extra check.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.network.server.connection import Connection
from broker.network.server.listeners import Server
from broker.security.mechanisms import UsedCredential

GRACE_S: Final = 2.0
"""How long requests in progress may take to complete before a connection with a revoked credential is closed. One of
those requests may be the very one with which the user changed their password."""


class RevocationPublisher:
    def __init__(self, servers: Sequence[Server]) -> None:
        self._servers = servers

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.scram_delta is None and delta.delegation_tokens_delta is None:
            return
        for server in self._servers:
            for connection in list(server.connections):
                # A login in progress has read its credential already, and would succeed with the old password.
                login = connection.login.session or connection.login.authentication
                if login is None or login.credential is None:
                    continue
                if reason := explain_revocation(login.credential, delta.image, image):
                    _close(server, connection, reason)


def explain_revocation(used: UsedCredential, before: MetadataImage, image: MetadataImage) -> str | None:
    """Returns why a credential that was used to log in is no longer valid, or None if it still is."""
    if used.is_token:
        token = image.delegation_tokens.tokens.get(used.name)
        if token is None:
            return f"delegation token {used.name} was removed"
        old = before.delegation_tokens.tokens.get(used.name, token)
        if token.expiration_timestamp_ms < old.expiration_timestamp_ms:
            return f"delegation token {used.name} now expires before the session"
        return None
    stored = image.scram.credentials.get((used.mechanism_type, used.name))
    if stored is None:
        return f"user {used.name} was deleted"
    return None if stored.stored_key == used.stored_key else f"the password of user {used.name} was replaced"


def _close(server: Server, connection: Connection, reason: str) -> None:
    connection.stop_requests()
    if connection.is_idle:
        connection.close_for(reason)
    else:
        server.report_closed(connection, reason)
        server.loop.call_later(GRACE_S, connection.close_for, reason)
