"""The names of the TLS and SASL properties that have an effect on a client."""

from __future__ import annotations

from typing import Final

STORE_KEYS: Final = (
    *(f"ssl.truststore.{each}" for each in ("location", "password", "type", "certificates")),
    *(f"ssl.keystore.{each}" for each in ("location", "password", "type", "key", "certificate.chain")),
    *("ssl.key.password", "ssl.endpoint.identification.algorithm", "ssl.enabled.protocols", "ssl.cipher.suites"),
)
SYSTEM_STORE_KEYS: Final = tuple(
    f"javax.net.ssl.{store}{each}" for store in ("trustStore", "keyStore") for each in ("", "Password", "Type")
)
"""The names of Java's system properties for key stores and trust stores.

They are a fallback. For example, `javax.net.ssl.trustStore` applies only if Kafka's `ssl.*` properties configure no
trust store.
"""
_OF_ASSERTIONS: Final = (
    *("algorithm", "file", "template.file", "private.key.file", "private.key.passphrase"),
    *(f"claim.{each}" for each in ("aud", "iss", "sub", "exp.seconds", "nbf.seconds", "jti.include")),
)
_OF_TOKENS: Final = (
    *("token.endpoint.url", "scope", "header.urlencode", "jwt.retriever.class"),
    *("client.credentials.client.id", "client.credentials.client.secret"),
    *(f"assertion.{each}" for each in _OF_ASSERTIONS),
)
SASL_KEYS: Final = (
    *("sasl.mechanism", "sasl.jaas.config", "sasl.kerberos.service.name", "java.security.auth.login.config"),
    *(f"sasl.login.{each}" for each in ("callback.handler.class", "read.timeout.ms", "refresh.window.factor")),
    *(f"sasl.oauthbearer.{each}" for each in _OF_TOKENS),
    *(f"org.apache.kafka.{each}.login.modules" for each in ("allowed", "disallowed")),
    *(f"org.apache.kafka.sasl.oauthbearer.allowed.{each}" for each in ("files", "urls")),
)
