"""Defines `ClientAccess`, a report on how applications connect to a broker. The report is meant for brokers that
`barnabas init` has set up.

The broker returns the report only if a DescribeConfigs request explicitly asks for `CLIENT_ACCESS_KEY`.
"""

from __future__ import annotations

from typing import Final

import msgspec

CLIENT_ACCESS_KEY: Final = "barnabas.access.status"
"""The DescribeConfigs key whose value is a `ClientAccess` in JSON."""
CLIENTS_LISTENER: Final = "CLIENTS"


class ClientListener(msgspec.Struct, frozen=True):
    host: str
    port: int
    bound_port: int
    issuers: tuple[str, ...] = ()
    """The PEM certificates of the trusted CAs that are named in the listener's certificate chain.

    `barnabas client` gives them to applications.
    """
    checks_host: bool = True
    """Whether clients should verify the listener's host name. False if the operator has turned that off."""
    takes_passwords: bool = True
    """Whether an application can log in on this listener with only a SCRAM-SHA-512 password. This means that the
    listener uses TLS, but requires no client certificate.
    """


class RegistryStatus(msgspec.Struct, frozen=True):
    port: int
    has_tls: bool = True
    is_customized: bool = False
    """Whether the schema registry has connection settings of its own.

    That is the case if the registry has its own `ssl.client.auth` setting, or if its key store or network interface
    differs from the node's.
    """
    is_running: bool = False
    is_failing: bool = False
    """Whether the schema registry has failed its last health check, or crashed when it last ran."""
    checked_ago_s: float | None = None
    """The seconds since the schema registry's last health check, no matter who requested the check."""


class ClientAccess(msgspec.Struct, frozen=True):
    listener: ClientListener | None = None
    registry: RegistryStatus | None = None
