"""Forwards write requests from a follower registry to the leader registry, with the user's credentials.

The credentials are sent only to the leader's address. A follower that serves HTTPS verifies the leader's certificate
with `ssl.truststore.*`, and sends no credentials to a leader without TLS.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from typing import Any, Final, NamedTuple

from client.schemas.access import PREFIX, Access, access_of
from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError
from client.schemas.http_options import HttpOptions
from client.schemas.transport import Transport
from credentials.keys import SYSTEM_STORE_KEYS
from gateway.http.api import ApiError
from gateway.registry.cluster.election_protocol import Identity
from gateway.registry.state import errors

FORWARDED: Final = "x-forward"
"""The header that marks a forwarded request, so that no registry forwards it again."""


class ForwardedRequest(NamedTuple):
    method: str
    address: str
    """The original request's path and query."""
    body: Any
    authorization: str | None
    headers: Mapping[str, str]


class Forwarder:
    def __init__(self, own: Identity, properties: Mapping[str, str]) -> None:
        """Prepares to forward requests to the leader.

        If this registry serves HTTPS, the leader's certificate is verified with `ssl.truststore.*`. This registry's
        server certificate, from `ssl.keystore.*`, also serves as the client certificate.
        """
        self._own = own
        stores = {f"{PREFIX}{key}": value for key, value in properties.items() if key.startswith("ssl.")}
        system = {key: properties[key] for key in SYSTEM_STORE_KEYS if key in properties}
        self._tls = cache(access_of(stores | system).tls)

    def forward(self, leader: Identity, forwarded: ForwardedRequest, timeout_s: float) -> Any:
        """Sends a request to the leader, and returns its response. Raises ApiError."""
        if forwarded.authorization and (self._own.scheme, leader.scheme) == ("https", "http"):
            raise ApiError(errors.STORE_FAILED, f"The leader {leader.url} has no TLS, so it does not get your login")
        # The caller retries, because the leader may change meanwhile.
        access = Access(None, self._tls, {**forwarded.headers, FORWARDED: "true"}, HttpOptions(retries=0))
        access = access.logged_in(forwarded.authorization)
        transport = Transport(leader.url, access, timeout_s)
        try:
            return transport.ask(forwarded.method, forwarded.address, forwarded.body)
        except RegistryRefusedError as error:
            raise ApiError(
                error.code if str(error.code)[:3] == str(error.status) else error.status, str(error)
            ) from None
        except RegistryUnavailableError as error:
            raise ApiError(errors.FORWARDING_FAILED, f"The change was not forwarded to the leader. {error}") from None
        finally:
            transport.close()
