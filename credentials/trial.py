"""An in-memory TLS handshake that checks whether a client's and a server's TLS context accept each other.

Counterpart: SslFactory.SslEngineValidator.
"""

from __future__ import annotations

import ssl
from typing import Final

from credentials.errors import CredentialsError
from credentials.handshakes import describe_handshake_error

_TURNS_MAX: Final = 10


def check_handshake(client: ssl.SSLContext, server: ssl.SSLContext, host: str | None = None) -> None:
    """Runs a TLS handshake between two contexts in memory, and raises CredentialsError if it fails.

    Pass `host` if the client context verifies host names.
    """
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = [
        client.wrap_bio(to_client, to_server, server_hostname=host),
        server.wrap_bio(to_server, to_client, server_side=True),
    ]
    for _ in range(_TURNS_MAX):
        waiting = 0
        for end in ends:
            try:
                end.do_handshake()
            except ssl.SSLWantReadError:
                waiting += 1
            except ssl.SSLError as error:
                raise CredentialsError(describe_handshake_error(error, is_server=end.server_side)) from None
        if not waiting:
            return
    raise CredentialsError("the TLS handshake does not end")
