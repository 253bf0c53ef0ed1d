"""Reads a broker's ZooKeeper credentials from the broker's own files.

The credentials are in the section `Client` of the JAAS file, and in the zookeeper.ssl.* settings of server.properties.
A separate file with USER:PASSWORD can be given for ZooKeeper's digest scheme, which Kafka's brokers do not use.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from common.packages import install_command
from config.definition import ConfigError
from config.text_file import decode_unicode
from credentials.errors import CredentialsError
from credentials.jaas import PLAIN, parse_file, text_of_file
from credentials.zookeeper import tls_to_zookeeper
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.kazoo_client import Login

CONTEXT: Final = "Client"
"""The name of the JAAS context that ZooKeeper's client uses, unless -Dzookeeper.sasl.clientconfig names another."""
DIGEST: Final = "org.apache.zookeeper.server.auth.DigestLoginModule"


def login_of(settings: Mapping[str, str], jaas: Path | None, digest: Path | None) -> Login:
    """Returns the ZooKeeper credentials from a broker's settings, its JAAS file and a digest file.

    Raises MigrationError if they are unusable.
    """
    try:
        return Login(
            digest=None if digest is None else _read_digest(digest),
            sasl=None if jaas is None else _sasl(jaas),
            tls=tls_to_zookeeper(settings),
        )
    except CredentialsError as error:
        raise MigrationError(f"cannot log in to ZooKeeper: {error}") from error


def _read_digest(file: Path) -> str:
    try:
        text = decode_unicode(file.read_bytes(), "text file")
    except ConfigError as error:
        raise CredentialsError(f"{file}: {error}") from None
    lines = [line for line in map(str.strip, text.splitlines()) if line and not line.startswith("#")]
    if len(lines) != 1 or ":" not in lines[0]:
        raise CredentialsError(f"{file} must have one line, USER:PASSWORD")
    return lines[0]


def _sasl(file: Path) -> dict[str, str] | None:
    modules = parse_file(text_of_file(file.read_bytes()), CONTEXT).get(CONTEXT)
    if not modules:
        return None  # The file is only for the brokers' clients, so the brokers connect to ZooKeeper unauthenticated.
    # ZooKeeper's client takes name and password from Kafka's module for PLAIN as well.
    if modules[0].name not in (DIGEST, PLAIN):
        raise MigrationError(f"{file}: {modules[0].name} is not supported for ZooKeeper, only {DIGEST} is")
    return with_password(modules[0].options.get("username", ""), modules[0].options.get("password", ""))


def with_password(user: str, password: str) -> dict[str, str]:
    """Returns kazoo's SASL options for a login with a user name and password.

    Raises MigrationError if the package pure-sasl is missing.
    """
    try:
        import puresasl  # noqa: F401
    except ImportError:
        raise MigrationError(
            f"a login to ZooKeeper with a password needs the package pure-sasl: {install_command('pure-sasl')}"
        ) from None
    return {"mechanism": "DIGEST-MD5", "username": user, "password": password}
