"""TLS contexts: what the `ssl.*` properties say, as OpenSSL takes it.

OpenSSL reads a key from a file only, and many keys come from elsewhere. They are given to it in a file that has no
name and lies in memory, where the system has such files. Counterpart: DefaultSslEngineFactory.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from tempfile import TemporaryFile
from typing import IO, Final

from client.credentials.ciphers import ciphers_of
from client.credentials.client_ca_list import set_client_ca_list
from client.credentials.errors import CredentialsError
from client.credentials.host_names import ClientContext
from client.credentials.stores import KEYSTORE, TRUSTSTORE, KeyEntry, Properties, Stores

IDENTIFICATION: Final = "ssl.endpoint.identification.algorithm"
CLIENT_AUTH: Final = "ssl.client.auth"

_VERSIONS: Final = {
    "TLSv1": ssl.TLSVersion.TLSv1,
    "TLSv1.1": ssl.TLSVersion.TLSv1_1,
    "TLSv1.2": ssl.TLSVersion.TLSv1_2,
    "TLSv1.3": ssl.TLSVersion.TLSv1_3,
}
_IN_MEMORY: Final = "/dev/shm"
_CLIENT_AUTH: Final = {"none": ssl.CERT_NONE, "requested": ssl.CERT_OPTIONAL, "required": ssl.CERT_REQUIRED}


def server_context(properties: Properties, stores: Stores) -> ssl.SSLContext:
    """Returns what a listener speaks TLS with. Raises CredentialsError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    _limit(context, properties)
    if stores.key is None:
        raise CredentialsError(f"{KEYSTORE}.location is not set: a listener of TLS needs a certificate and its key")
    _load(context, stores.key)
    wanted = properties.get(CLIENT_AUTH, "none").strip().lower()
    if wanted not in _CLIENT_AUTH:
        raise CredentialsError(f"{CLIENT_AUTH} = {wanted}: must be required, requested or none")
    if wanted != "none":
        _trust(context, stores.trusted)
        if stores.trusted is not None:
            set_client_ca_list(context, stores.trusted)
    context.verify_mode = _CLIENT_AUTH[wanted]
    return context


def client_context(properties: Properties, stores: Stores) -> ssl.SSLContext:
    """Returns what a connection to a listener speaks TLS with. Raises CredentialsError."""
    context = ClientContext(ssl.PROTOCOL_TLS_CLIENT)
    _limit(context, properties)
    context.check_hostname, context.checks_hosts = False, checks_host(properties)
    if stores.key is not None:
        _load(context, stores.key)
    _trust(context, stores.trusted)
    return context


def context_with_system_trust(own: list[str] | None) -> ssl.SSLContext:
    """Returns a context for servers of HTTPS, which trusts the system's authorities and also the `own` ones."""
    context = client_context({}, Stores(None, None))
    if own is not None:
        _trust(context, own)
    return context


def checks_host(properties: Properties) -> bool:
    algorithm = properties.get(IDENTIFICATION, "https").strip().lower()
    if algorithm not in ("https", ""):
        raise CredentialsError(f"{IDENTIFICATION} = {algorithm}: must be https, or empty to leave hosts unchecked")
    return algorithm == "https"


def _limit(context: ssl.SSLContext, properties: Properties) -> None:
    """Limits versions and ciphers to those that are wanted."""
    context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_COMPRESSION
    enabled = _list(properties.get("ssl.enabled.protocols", "")) or ["TLSv1.2", "TLSv1.3"]
    unknown = [version for version in enabled if version not in _VERSIONS]
    if unknown:
        raise CredentialsError(f"ssl.enabled.protocols: {', '.join(unknown)} is none of {', '.join(_VERSIONS)}")
    suites = _list(properties.get("ssl.cipher.suites", ""))
    if suites:
        names, has_newer = ciphers_of(suites)
        # OpenSSL's suites of TLS 1.3 cannot be chosen from Python: all of them are used, or none.
        enabled = [version for version in enabled if (has_newer if version == "TLSv1.3" else bool(names))]
        if not enabled:
            raise CredentialsError("ssl.cipher.suites has none that is served here for one of ssl.enabled.protocols")
        if names:
            context.set_ciphers(":".join(names))
    versions = sorted(_VERSIONS[version] for version in enabled)
    context.minimum_version, context.maximum_version = versions[0], versions[-1]


def _list(text: str) -> list[str]:
    return [each.strip() for each in text.split(",") if each.strip()]


def _load(context: ssl.SSLContext, entry: KeyEntry) -> None:
    try:
        with _in_file("".join(entry.certificates)) as chain, _in_file(entry.key) as key:
            # Without a password OpenSSL would ask for one at the terminal.
            context.load_cert_chain(chain, key, password=entry.password or "")
    except ssl.SSLError as error:
        raise CredentialsError(f"{KEYSTORE}: {_why_no_key(error, entry)}") from None


@contextmanager
def _in_file(text: str) -> Iterator[str]:
    """Gives the path of a file with the text. It can be read once: on macOS all who open it share one position."""
    with _nameless_file() as file:
        file.write(text.encode())
        file.seek(0)
        yield f"{'/proc/self/fd' if os.path.isdir('/proc/self/fd') else '/dev/fd'}/{file.fileno()}"


def _nameless_file() -> IO[bytes]:
    if hasattr(os, "memfd_create"):
        return open(os.memfd_create("key"), "w+b")
    # macOS has no such call, nor have Pythons that are made for old releases of Linux, as conda-forge's are.
    return TemporaryFile(dir=_IN_MEMORY if os.access(_IN_MEMORY, os.W_OK) else None)


def _why_no_key(error: ssl.SSLError, entry: KeyEntry) -> str:
    if error.reason == "KEY_VALUES_MISMATCH":
        return "the private key is not that of the first certificate"
    if "ENCRYPTED" in entry.key:
        if entry.password is None:
            return "the private key is encrypted, and ssl.key.password is not set"
        return "the private key cannot be read with ssl.key.password"
    return f"OpenSSL does not take its key or certificates: {error.reason or error}"


def _trust(context: ssl.SSLContext, certificates: list[str] | None) -> None:
    if certificates is None:
        context.load_default_certs(ssl.Purpose.SERVER_AUTH)
        return
    try:
        context.load_verify_locations(cadata="".join(certificates))
    except ssl.SSLError as error:
        raise CredentialsError(f"{TRUSTSTORE}: OpenSSL does not take a certificate: {error.reason or error}") from None
    # As in Java, whatever is in the store is trusted, not only what has signed itself.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
