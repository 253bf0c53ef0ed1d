"""How applications reach a generated broker, as an entry of DescribeConfigs that must be named."""

from __future__ import annotations

from typing import Final

import msgspec

CLIENT_ACCESS_KEY: Final = "barnabas.access.status"
"""A `ClientAccess` in JSON."""
CLIENTS_LISTENER: Final = "CLIENTS"


class ClientListener(msgspec.Struct, frozen=True):
    host: str
    port: int
    bound_port: int
    issuers: tuple[str, ...] = ()
    """The trusted CAs that its certificate chain names, in PEM. `barnabas client` gives them to applications."""
    checks_host: bool = True
    """False if the owner has turned off the verification of host names."""
    takes_passwords: bool = True
    """Whether TLS and a password for SCRAM-SHA-512 are still enough to log in."""


class RegistryStatus(msgspec.Struct, frozen=True):
    port: int
    has_tls: bool = True
    is_customized: bool = False
    """Whether its certificate or interface is not the node's own, or it wants certificates from its clients."""
    is_running: bool = False
    is_failing: bool = False
    """Whether its last health check or its last process has failed."""
    checked_ago_s: float | None = None
    """The age of the last health check by anyone."""


class ClientAccess(msgspec.Struct, frozen=True):
    listener: ClientListener | None = None
    registry: RegistryStatus | None = None
