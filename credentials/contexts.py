"""Builds TLS contexts from the `ssl.*` properties.

OpenSSL reads keys only from files. So a key from any other source is written to an anonymous file first. That file is
kept in memory if the operating system supports it. Counterpart: DefaultSslEngineFactory.
"""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from tempfile import TemporaryFile
from typing import IO, Final

from credentials.certificates import read_pem
from credentials.client_ca_list import set_client_ca_list
from credentials.errors import CredentialsError
from credentials.host_names import ClientContext
from credentials.key_selection import CERTIFICATE_REQUEST, parse_request, select_key
from credentials.stores import (
    KEYSTORE,
    TRUSTSTORE,
    KeyEntry,
    Properties,
    ReadFile,
    Stores,
    read_stores,
    system_store,
)

IDENTIFICATION: Final = "ssl.endpoint.identification.algorithm"
CLIENT_AUTH: Final = "ssl.client.auth"

_VERSIONS: Final = {
    "TLSv1": ssl.TLSVersion.TLSv1,
    "TLSv1.1": ssl.TLSVersion.TLSv1_1,
    "TLSv1.2": ssl.TLSVersion.TLSv1_2,
    "TLSv1.3": ssl.TLSVersion.TLSv1_3,
}
_HANDSHAKE: Final = 22
_IN_MEMORY: Final = "/dev/shm"
_CLIENT_AUTH: Final = {"none": ssl.CERT_NONE, "requested": ssl.CERT_OPTIONAL, "required": ssl.CERT_REQUIRED}
_SUITE: Final = re.compile(r"(?:TLS|SSL)_(\w+?)_WITH_(\w+)")
_BLOCKS: Final = (("AES_128", "AES128"), ("AES_256", "AES256"), ("3DES_EDE", "DES-CBC3"))
_OF_TLS_1_3: Final = frozenset(
    f"TLS_{name}"
    for name in (
        *("AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256"),
        *("AES_128_CCM_SHA256", "AES_128_CCM_8_SHA256"),
    )
)


def server_context(properties: Properties, stores: Stores) -> ssl.SSLContext:
    """Returns a listener's TLS context. Raises CredentialsError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    _limit(context, properties)
    if stores.key is None:
        raise CredentialsError(f"{KEYSTORE}.location is not set: a TLS listener needs a certificate and its key")
    _load(context, stores.key)
    context.num_tickets = 1  # OpenSSL would send two. A resumed session gets a new one anyway.
    wanted = properties.get(CLIENT_AUTH, "none").strip().lower()
    if wanted not in _CLIENT_AUTH:
        raise CredentialsError(f"{CLIENT_AUTH} = {wanted}: must be required, requested or none")
    if wanted != "none":
        _trust(context, stores.trusted)
        if stores.trusted is not None:
            set_client_ca_list(context, stores.trusted)
    context.verify_mode = _CLIENT_AUTH[wanted]
    return context


def client_context(properties: Properties, stores: Stores) -> ClientContext:
    """Returns the TLS context for connecting to a listener. Raises CredentialsError."""
    context = _context_with_key(properties, stores.key, stores.trusted)
    if stores.key is not None and stores.other_keys:
        _select_key_in_handshake(context, properties, [stores.key, *stores.other_keys], stores.trusted)
    return context


def https_context(
    own: Properties, system: Properties, more_trusted: list[str] | None, read: ReadFile
) -> ssl.SSLContext:
    """Returns a TLS context for HTTPS requests, from the `ssl.*` properties in `own`. Raises CredentialsError.

    `system` has Java-style system properties. If `own` lacks a key store or a trust store, the missing store comes from
    the `javax.net.ssl.*` properties in `system`. If there is still no trust store, the operating system's CAs are
    trusted. The certificates in `more_trusted` are trusted in every case.
    """
    properties = dict(own)
    for store in (KEYSTORE, TRUSTSTORE):
        if not any(key.startswith(store) and not key.endswith(".type") for key in own):
            properties |= system_store(store, system, read)
    context = client_context(properties, read_stores(properties, read))
    if more_trusted is not None:
        for each in (context, *context.alternatives):
            _trust(each, more_trusted)
    return context


def _context_with_key(properties: Properties, key: KeyEntry | None, trusted: list[str] | None) -> ClientContext:
    context = ClientContext(ssl.PROTOCOL_TLS_CLIENT)
    _limit(context, properties)
    context.check_hostname, context.checks_hosts = False, checks_host(properties)
    if key is not None:
        _load(context, key)
    context.key = key
    _trust(context, trusted)
    return context


def _select_key_in_handshake(
    context: ClientContext, properties: Properties, keys: Sequence[KeyEntry], trusted: list[str] | None
) -> None:
    """Makes a client context choose among several keys when the server requests a certificate.

    Python has no callback for choosing a client certificate, so this function builds a separate TLS context for each
    key. It then installs a message callback, which sees each handshake message before OpenSSL acts on it. When the
    server's CertificateRequest arrives, the callback switches the connection to the context with the matching key.
    """
    chains, others = [[read_pem(each) for each in keys[0].certificates]], []
    for key in keys[1:]:
        with suppress(CredentialsError, ValueError):  # An unusable key must not spoil the usable ones.
            other, chain = _context_with_key(properties, key, trusted), [read_pem(each) for each in key.certificates]
            others.append(other)
            chains.append(chain)
    context.alternatives = others

    def on_message(
        connection: ssl.SSLObject | ssl.SSLSocket, direction: str, version: int, content: int, kind: int, data: bytes
    ) -> None:
        if (direction, content, kind) == ("read", _HANDSHAKE, CERTIFICATE_REQUEST):
            with suppress(ValueError):  # OpenSSL rejects a damaged message itself.
                request = parse_request(data, is_tls_1_3=version == ssl.TLSVersion.TLSv1_3)
                if index := select_key(chains, request, datetime.now(UTC)):
                    connection.context = others[index - 1]

    context._msg_callback = on_message  # type: ignore[attr-defined]


def checks_host(properties: Properties) -> bool:
    algorithm = properties.get(IDENTIFICATION, "https").strip().lower()
    if algorithm not in ("https", ""):
        raise CredentialsError(f"{IDENTIFICATION} = {algorithm}: must be https, or empty to leave hosts unchecked")
    return algorithm == "https"


def _limit(context: ssl.SSLContext, properties: Properties) -> None:
    """Restricts TLS versions and cipher suites to the configured ones."""
    context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_COMPRESSION
    enabled = _list(properties.get("ssl.enabled.protocols", "")) or ["TLSv1.2", "TLSv1.3"]
    unknown = [version for version in enabled if version not in _VERSIONS]
    if unknown:
        raise CredentialsError(f"ssl.enabled.protocols: {', '.join(unknown)} is none of {', '.join(_VERSIONS)}")
    suites = _list(properties.get("ssl.cipher.suites", ""))
    if suites:
        names, has_newer = ciphers_of(suites)
        # Python cannot select TLS 1.3 suites: either all are enabled, or none.
        enabled = [version for version in enabled if (has_newer if version == "TLSv1.3" else bool(names))]
        if not enabled:
            raise CredentialsError(
                "ssl.cipher.suites has no suite that is supported here for any of ssl.enabled.protocols"
            )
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
    """Yields the path of an anonymous temporary file that contains the text.

    Read the file only once. On macOS, opening the path again does not reset the file position, so a second read would
    find nothing.
    """
    with _nameless_file() as file:
        file.write(text.encode())
        file.seek(0)
        yield f"{'/proc/self/fd' if os.path.isdir('/proc/self/fd') else '/dev/fd'}/{file.fileno()}"


def _nameless_file() -> IO[bytes]:
    if hasattr(os, "memfd_create"):
        return open(os.memfd_create("key"), "w+b")
    # macOS lacks memfd_create, as do Pythons built for old Linux releases, such as conda-forge's.
    return TemporaryFile(dir=_IN_MEMORY if os.access(_IN_MEMORY, os.W_OK) else None)


def _why_no_key(error: ssl.SSLError, entry: KeyEntry) -> str:
    if error.reason == "KEY_VALUES_MISMATCH":
        return "the private key does not match the first certificate"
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
    # As in Java, every certificate in the store is a trust anchor, even if it is not self-signed.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN


def ciphers_of(suites: Sequence[str]) -> tuple[list[str], bool]:
    """Translates Java's (IANA's) cipher suite names to OpenSSL's.

    Returns OpenSSL's names of the suites for TLS 1.2 and earlier, and whether any of the suites is for TLS 1.3. A suite
    is omitted if OpenSSL does not support it, or if this system forbids it.
    """
    known = _available_ciphers()
    older = [_openssl_name(suite) for suite in suites if suite not in _OF_TLS_1_3]
    return [name for name in older if name in known], any(suite in _OF_TLS_1_3 for suite in suites)


def _openssl_name(suite: str) -> str:
    match = _SUITE.fullmatch(suite)
    if match is None:
        return suite  # It may be OpenSSL's name already.
    exchange, cipher = match.groups()
    for java, ours in _BLOCKS:
        cipher = cipher.replace(java, ours)
    parts = [] if exchange == "RSA" else [exchange.replace("_", "-")]
    return "-".join([*parts, cipher.replace("_CBC", "").replace("_SHA256", "-SHA256").replace("_", "-")]).replace(
        "CHACHA20-POLY1305-SHA256", "CHACHA20-POLY1305"
    )


def _available_ciphers() -> frozenset[str]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_ciphers("ALL:COMPLEMENTOFALL:@SECLEVEL=0")
    return frozenset(str(each["name"]) for each in context.get_ciphers())
