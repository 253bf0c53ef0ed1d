"""Configures librdkafka (confluent-kafka) from the properties of Kafka's Java clients.

confluent-kafka is an optional dependency, and is imported on demand. Java's property names are translated. Where users
would notice a difference, Java's defaults are used instead of librdkafka's: a record's key selects the same partition
as in Java, and the isolation level is read_uncommitted.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import ModuleType
from typing import Any, Final

from client.addresses import parse_addresses
from client.advice import command
from client.client import Client
from client.errors import ClientError, RefusedError, WrongAddressError, with_remedy
from client.settings import Settings, security_of, settings_of
from commands.connecting.library_settings import library_settings
from commands.terminal.rows import warn
from common.escaping import escape
from common.packages import install_command
from common.times import now_ms
from credentials.outgoing import PLAINTEXT, read_file

TOLD_MAX: Final = 100
_printed_warnings: Final[set[str]] = set()
"""The messages that `warn_of_error` has already printed, so that librdkafka's retries do not repeat them."""

_NOT_LET_IN: Final = re.compile(
    r"SASL authentication error: (?!Local: )|mechanism handshake failed: Broker: |certificate verify failed| alert "
)
"""Matches librdkafka's error texts for rejected credentials or certificates.

Error codes cannot identify a rejection, because a plain disconnect during the handshake has the same codes.
"""


def library() -> ModuleType:
    try:
        import confluent_kafka
    except ImportError as error:
        remedy = install_command("confluent-kafka")
        raise ClientError(f"It needs the package confluent-kafka, which is not installed here: {remedy}") from error
    module: ModuleType = confluent_kafka
    return module


@contextmanager
def as_client_errors() -> Iterator[None]:
    """Turns confluent-kafka's exceptions in the block into ClientError."""
    confluent_kafka = library()
    try:
        yield
    except confluent_kafka.KafkaException as error:
        raise ClientError(escape(error.args[0].str().strip())) from error


def translate_properties(kind: str, properties: Mapping[str, str]) -> dict[str, Any]:
    """Translates Java's properties into librdkafka's. `kind` is producer or consumer.

    The returned settings also send librdkafka's error messages to standard error.
    """
    settings: dict[str, Any] = {"logger": _silent(), "error_cb": warn_of_error, **library_settings(kind, properties)}
    if security_of(properties).protocol != PLAINTEXT:
        settings |= _security_settings(properties)
    return settings


def _silent() -> logging.Logger:
    """Returns a disabled logger for librdkafka, whose log only repeats its callbacks and exceptions."""
    logger = logging.getLogger("librdkafka")
    logger.disabled = True
    return logger


def _security_settings(properties: Mapping[str, str]) -> dict[str, Any]:
    """Returns the keys, certificates and other security settings, from validated properties."""
    from commands.connecting.client_key import key_for_cluster
    from commands.connecting.java_trust import java_trust_settings
    from credentials.contexts import IDENTIFICATION, checks_host
    from credentials.stores import read_stores

    settings: dict[str, Any] = {"security.protocol": properties["security.protocol"].strip().lower()}
    settings[IDENTIFICATION] = "https" if checks_host(properties) else "none"
    stores = read_stores(properties, read_file)
    is_encrypted = settings["security.protocol"].endswith("ssl")
    entry = key_for_cluster(properties, stores) if stores.other_keys and is_encrypted else stores.key
    trusted = stores.trusted
    if entry is not None:
        settings |= {"ssl.key.pem": entry.key, "ssl.certificate.pem": "".join(entry.certificates)}
        if entry.password is not None:
            settings["ssl.key.password"] = entry.password
    if trusted is not None:
        settings |= {"ssl.ca.pem": "".join(trusted), **java_trust_settings(library(), trusted)}
    if settings["security.protocol"] != "ssl":
        settings |= _login(properties)
    return settings


def _login(properties: Mapping[str, str]) -> dict[str, Any]:
    """Returns the SASL settings, from validated properties."""
    from credentials.sasl_properties import SaslProperties

    mechanism, sasl = properties.get("sasl.mechanism", "GSSAPI").strip(), SaslProperties(properties, read_file)
    settings: dict[str, Any] = {"sasl.mechanism": mechanism}
    if mechanism == "OAUTHBEARER":
        from credentials.bearer_source import BearerSource

        source = BearerSource(sasl, now_ms)
        return {**settings, "oauth_cb": lambda _: (source.token(), source.expires_ms / 1000, "", source.extensions)}
    module = sasl.find_module(mechanism)
    options = {} if module is None else module.options
    if mechanism == "GSSAPI":
        service = properties.get("sasl.kerberos.service.name") or options.get("serviceName", "kafka")
        return {**settings, "sasl.kerberos.service.name": service}
    if options.get("tokenauth", "").lower() == "true":
        raise ClientError("The client library cannot log in with a delegation token")
    return {**settings, "sasl.username": options["username"], "sasl.password": options["password"]}


def warn_of_error(error: object) -> None:
    """Warns of an error, unless it is a repeat. This is the error callback of the clients that keep retrying."""
    text = text_of(error)
    if text.endswith("brokers are down"):
        # librdkafka does not report, for example, that a port expects TLS.
        text += f"; `{command('doctor')}` finds the cause"
    if text not in _printed_warnings and len(_printed_warnings) < TOLD_MAX:
        _printed_warnings.add(text)
        warn(text)


def warn_of_wrong_address(properties: Mapping[str, str], group: str | None = None) -> None:
    """Warns immediately if no broker is reachable at its advertised address.

    Without this check, the user would wait ten seconds for librdkafka's error, which does not name the cause. If
    `group` is given, the function also warns if that group cannot get a coordinator.
    """
    try:
        settings = settings_of(properties, Settings(keeps_trying=True))
        with Client(parse_addresses(properties["bootstrap.servers"]), settings, warn=warn_of_error) as client:
            client.reach_a_node()
            if group is not None:
                client.warn_if_no_coordinator(group)
    except WrongAddressError as error:
        warn_of_error(with_remedy(error))
    except ClientError:
        pass  # librdkafka notices this too, and keeps retrying.


def is_refusal(error: Any) -> bool:
    """Whether the error is a permanent authentication, certificate or authorization failure.

    Java's consumers stop at such errors, while librdkafka keeps retrying.
    """
    codes = library().KafkaError
    if error.code() in (codes.TOPIC_AUTHORIZATION_FAILED, codes.GROUP_AUTHORIZATION_FAILED):
        return True
    return (
        error.code() in (codes._AUTHENTICATION, codes._SSL, codes._TRANSPORT)
        and _NOT_LET_IN.search(error.str()) is not None
    )


def text_of(error: Any) -> str:
    """Returns librdkafka's error text without the trailing milliseconds, which vary."""
    text: str = error.str() if hasattr(error, "str") else str(error)
    return text.partition(" (after ")[0]


def why_not_written(error: Any, message: Any) -> RefusedError:
    """Returns an error that explains why a record was not written.

    librdkafka drops the broker's error message for the record, so the likely cause is inferred from the error code.
    """
    text: str = error.str()
    if error.code() == library().KafkaError.INVALID_RECORD and message.key() is None:
        text = f"{text}; it has no key, and a compacted topic requires one"
    elif error.code() == library().KafkaError.INVALID_TIMESTAMP:
        # The whole batch fails, so this record's own timestamp may be valid.
        text = (
            f"{text}; timestamps are milliseconds since 1970, and the topic limits them with "
            "message.timestamp.before.max.ms and message.timestamp.after.max.ms"
        )
    elif error.code() == library().KafkaError.POLICY_VIOLATION:
        text = f"{text}; the topic may be an unfinished copy of `migrate topics`, or in a read-only copy of a backup"
    return RefusedError(error.code(), text, "write", topic=message.topic())
