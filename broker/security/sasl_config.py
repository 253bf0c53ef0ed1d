"""The SASL configuration of a listener: its mechanisms, and the source of credentials for each.

PLAIN passwords are in the listener's JAAS configuration. SCRAM users are in the metadata, and token issuers are in the
`sasl.oauthbearer.*` settings. Callback handlers are recognized by their Java class names; no class is loaded.

Counterpart: SaslChannelBuilder, JaasContext.loadServerContext.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Final, NamedTuple

from broker.environment.environment import Clock, Executor, Random
from broker.metadata.image import MetadataImage
from broker.security.login import RENEWAL_PAUSE_S, Login, Session
from broker.security.mechanisms import BearerServer, PlainServer, SaslServer, ScramServer, as_java_reads
from common.escaping import escape
from credentials.errors import CredentialsError
from credentials.jaas import MODULE_OF_MECHANISM
from credentials.sasl_properties import SaslProperties
from protocol.sasl.scram import MECHANISMS as SCRAM_MECHANISMS

if TYPE_CHECKING:
    from credentials.stores import ReadFile

logger = logging.getLogger(__name__)

HANDLER: Final = "sasl.server.callback.handler.class"
MAX_REAUTH: Final = "connections.max.reauth.ms"

_PLAIN_HANDLER: Final = "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler"
_PASSWORDS: Final = "user_"


class LoginContext(NamedTuple):
    """The parts of the node that SASL authentication needs: its clock, random source, executor and metadata image."""

    clock: Clock
    random: Random
    executor: Executor
    image: Callable[[], MetadataImage]


class SaslListenerConfig:
    """The SASL configuration of one listener. It implements the protocols `SaslConfig` (`listener_security.py`) and
    `Mechanisms` (`login.py`).
    """

    def __init__(
        self, listener_name: str, properties: Mapping[str, str], read: ReadFile, context: LoginContext
    ) -> None:
        """Sets up the enabled SASL mechanisms from the listener's properties. Raises CredentialsError."""
        self._context = context
        self._sasl = SaslProperties(properties, read, listener_name)
        self.mechanisms = tuple(self._sasl.listed("sasl.enabled.mechanisms", "GSSAPI"))
        if not self.mechanisms:
            raise CredentialsError("sasl.enabled.mechanisms is empty: no client could log in")
        self._new_servers = {mechanism: self._new_server(mechanism) for mechanism in self.mechanisms}
        self._max_session_ms = {mechanism: self._sasl.number(mechanism, MAX_REAUTH, 0) for mechanism in self.mechanisms}

    def login(self, before: Session | None = None) -> Login | None:
        clock = self._context.clock
        if before is not None and before.is_renewed and clock.monotonic() < before.began_s + RENEWAL_PAUSE_S:
            return None
        return Login(self, clock.monotonic, clock.wall_ms, before)

    def server(self, mechanism: str) -> SaslServer:
        return self._new_servers[mechanism]()

    def max_session_ms(self, mechanism: str) -> int:
        return self._max_session_ms[mechanism]

    def _new_server(self, mechanism: str) -> Callable[[], SaslServer]:
        if mechanism == "PLAIN":
            self._check_handler(mechanism, _PLAIN_HANDLER)
            return self._plain()
        if mechanism in SCRAM_MECHANISMS:
            self._check_handler(mechanism)
            return self._scram(mechanism)
        if mechanism == "OAUTHBEARER":
            return self._bearer()
        if mechanism == "GSSAPI":
            from broker.security.gssapi_server import gssapi_servers  # an optional dependency

            self._check_handler(mechanism)
            return gssapi_servers(self._sasl)
        raise CredentialsError(f"sasl.enabled.mechanisms: {mechanism} is none of {', '.join(MODULE_OF_MECHANISM)}")

    def _check_handler(self, mechanism: str, *known: str) -> None:
        name = self._sasl.text(mechanism, HANDLER)
        if name is not None and name not in known:
            raise CredentialsError(f"{HANDLER} for {mechanism}: Java classes are not loaded ({name})")

    def _plain(self) -> Callable[[], SaslServer]:
        options = self._sasl.module("PLAIN").options
        passwords = {
            name.removeprefix(_PASSWORDS): password for name, password in options.items() if name.startswith(_PASSWORDS)
        }
        for name, password in passwords.items():
            if not name or not password:
                logger.warning(
                    "listener %s: the user '%s' of PLAIN has no %s, and cannot log in",
                    self._sasl.listener_name,
                    escape(name),
                    "password" if name else "name",
                )
        known = {as_java_reads(name): password for name, password in passwords.items()} | passwords
        return lambda: PlainServer(known)

    def _scram(self, mechanism: str) -> Callable[[], SaslServer]:
        from broker.security.scram_secrets import ScramSecrets
        from broker.security.tokens import TokenSecret

        random, clock = self._context.random, self._context.clock
        key = self._sasl.text(mechanism, "delegation.token.secret.key")
        tokens = TokenSecret(key) if key else None
        secrets = ScramSecrets(self._context.image, clock.wall_ms, tokens, random.uuid())
        kind = SCRAM_MECHANISMS[mechanism]
        return lambda: ScramServer(kind, secrets.find, random.uuid().hex())

    def _bearer(self) -> Callable[[], SaslServer]:
        from broker.security.bearer_tokens import validator

        validate = validator(self._sasl, self._context)
        return lambda: BearerServer(validate)
