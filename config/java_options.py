"""Reads the Java system properties (-D) in KAFKA_OPTS that Barnabas supports. They become ordinary settings.

Counterpart: kafka-run-class.sh, and System.getProperty in JaasUtils and BrokerSecurityConfigs.
"""

from __future__ import annotations

from collections.abc import Mapping

VARIABLE = "KAFKA_OPTS"

_KEYS = frozenset(
    {
        "java.security.auth.login.config",
        "org.apache.kafka.allowed.login.modules",
        "org.apache.kafka.disallowed.login.modules",
        "org.apache.kafka.sasl.oauthbearer.allowed.files",
        "org.apache.kafka.sasl.oauthbearer.allowed.urls",
    }
)


def java_options(environ: Mapping[str, str]) -> dict[str, str]:
    """Returns the supported settings in KAFKA_OPTS.

    As in Kafka's scripts, quotes in the variable have no special meaning.
    """
    return {key: value for key, value in _system_properties(environ).items() if key in _KEYS}


def client_java_options(environ: Mapping[str, str]) -> dict[str, str]:
    """Returns the settings in KAFKA_OPTS that apply to a client.

    A client gets the same settings as a node (`java_options`), plus Java's default key store and trust store.
    """
    stores = {key: value for key, value in _system_properties(environ).items() if key.startswith("javax.net.ssl.")}
    return java_options(environ) | stores


def _system_properties(environ: Mapping[str, str]) -> dict[str, str]:
    options = (each.removeprefix("-D").partition("=") for each in environ.get(VARIABLE, "").split())
    return {key: value for key, _, value in options}
