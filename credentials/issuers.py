"""Decides which certificates to trust when connecting to an OAuth token issuer over HTTPS.

If the login module has `ssl.*` options, they determine the trusted certificates, as in Apache Kafka. Otherwise both the
system's CAs and the CAs in `ssl.truststore.*` are trusted. The trust store is included because a company often uses one
CA for both Kafka and its own token issuer. Counterpart: JaasOptionsUtils.createSSLSocketFactory.
"""

from __future__ import annotations

import logging
import ssl
from typing import TYPE_CHECKING

from credentials.contexts import https_context
from credentials.errors import CredentialsError
from credentials.stores import trusted_certificates

if TYPE_CHECKING:
    from credentials.sasl_properties import SaslProperties

logger = logging.getLogger(__name__)


def issuer_context(sasl: SaslProperties) -> ssl.SSLContext:
    """Returns the TLS context for requests to the token issuer.

    This reads files, and raises CredentialsError if the settings are unusable.
    """
    module = sasl.find_module("OAUTHBEARER")
    options = {} if module is None else {name: text for name, text in module.options.items() if name.startswith("ssl.")}
    if options:
        return https_context(options, sasl.properties, None, sasl.read)
    try:
        own = trusted_certificates(sasl.properties, sasl.read)
    except CredentialsError as error:  # The issuer may not need this trust store.
        logger.warning("%s: the issuer of tokens must have a certificate that the system trusts", error)
        own = None
    return https_context({}, sasl.properties, own, sasl.read)
