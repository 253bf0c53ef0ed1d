"""Whom we trust to be the issuer of bearer tokens, where it is asked by https.

As for Apache Kafka, options `ssl.*` of the login module say it. Without them it is whom the system trusts, and the
authorities of `ssl.truststore.*` as well, for a company's own issuer has its certificate from these. Counterpart:
JaasOptionsUtils.createSSLSocketFactory.
"""

from __future__ import annotations

import logging
import ssl
from typing import TYPE_CHECKING

from client.credentials.contexts import client_context, context_with_system_trust
from client.credentials.errors import CredentialsError
from client.credentials.stores import read_stores, trusted_certificates

if TYPE_CHECKING:
    from client.credentials.sasl_properties import SaslProperties

logger = logging.getLogger(__name__)


def issuer_context(sasl: SaslProperties) -> ssl.SSLContext:
    """Returns what to speak TLS with to an issuer. This reads files. Raises CredentialsError."""
    module = sasl.find_module("OAUTHBEARER")
    options = {} if module is None else {name: text for name, text in module.options.items() if name.startswith("ssl.")}
    if options:
        return client_context(options, read_stores(options, sasl.read))
    try:
        own = trusted_certificates(sasl.properties, sasl.read)
    except CredentialsError as error:  # The issuer may have no need of it.
        logger.warning("%s: the issuer of tokens must have a certificate that the system trusts", error)
        own = None
    return context_with_system_trust(own)
