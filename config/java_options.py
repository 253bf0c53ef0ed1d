"""Java system properties (-D) from KAFKA_OPTS that also apply here, where they are ordinary keys.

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
    """Returns the keys that KAFKA_OPTS sets. As in Kafka's scripts, quotes have no meaning in it."""
    return {key: value for key, value in _system_properties(environ).items() if key in _KEYS}


def client_java_options(environ: Mapping[str, str]) -> dict[str, str]:
    """Returns the keys that KAFKA_OPTS sets for a client: those for a node, plus Java's default key store and trust
    store.
    """
    stores = {key: value for key, value in _system_properties(environ).items() if key.startswith("javax.net.ssl.")}
    return java_options(environ) | stores


def _system_properties(environ: Mapping[str, str]) -> dict[str, str]:
    options = (each.removeprefix("-D").partition("=") for each in environ.get(VARIABLE, "").split())
    return {key: value for key, _, value in options}
