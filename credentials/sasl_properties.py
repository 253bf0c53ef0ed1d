"""Looks up the `sasl.*` properties and the login module of a listener or a client, by mechanism.

A property's name may begin with a mechanism, as in `plain.sasl.jaas.config`. Such a property normally overrides the
property without the prefix.

The login module comes from `sasl.jaas.config`. For this one property, a listener reads only the name with the prefix,
and a client reads only the name without the prefix. If the property is not set, the login module comes from the JAAS
file that `java.security.auth.login.config` names. In that file, a listener uses the section `NAME.KafkaServer` or
`KafkaServer`, and a client uses `KafkaClient`.

Counterparts: JaasContext, ConfigurationUtils.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from credentials.errors import CredentialsError
from credentials.jaas import (
    MODULE_OF_MECHANISM,
    PLAIN,
    SCRAM,
    LoginModule,
    parse_file,
    parse_property,
    text_of_file,
)

if TYPE_CHECKING:
    from credentials.stores import ReadFile

JAAS: Final = "sasl.jaas.config"
JAAS_FILE: Final = "java.security.auth.login.config"
ALLOWED_MODULES: Final = "org.apache.kafka.allowed.login.modules"
DISALLOWED_MODULES: Final = "org.apache.kafka.disallowed.login.modules"
"""The property that lists forbidden login modules.

As in Kafka, it applies only if no list of allowed modules is set.
"""


class SaslProperties:
    def __init__(self, properties: Mapping[str, str], read: ReadFile, listener_name: str | None = None) -> None:
        """Wraps a listener's SASL properties. If `listener_name` is None, wraps a client's instead."""
        self.properties = properties
        self.read = read
        self.listener_name = listener_name

    def text(self, mechanism: str, name: str) -> str | None:
        """Returns the text of a property for one mechanism; None if it is not set."""
        text = self.properties.get(f"{mechanism.lower()}.{name}", self.properties.get(name))
        return text.strip() if text is not None and text.strip() else None

    def listed(self, name: str, default: str) -> list[str]:
        return [each.strip() for each in self.properties.get(name, default).split(",") if each.strip()]

    def number(self, mechanism: str, name: str, default: int) -> int:
        text = self.text(mechanism, name)
        try:
            value = default if text is None else int(text)
        except ValueError:
            value = -1
        if value < 0:
            raise CredentialsError(f"{name} = {text}: must be a number that is not negative")
        return value

    def module(self, mechanism: str) -> LoginModule:
        """Returns the login module of a mechanism. Raises CredentialsError if there is none."""
        found = self.find_module(mechanism)
        if found is None:
            raise CredentialsError(
                f"{mechanism} needs a login module ({MODULE_OF_MECHANISM[mechanism]}): set {self._key(mechanism)}, or "
                f"name a JAAS file in {JAAS_FILE}"
            )
        return found

    def find_module(self, mechanism: str) -> LoginModule | None:
        """Returns the login module of a mechanism; None if none is configured. Raises CredentialsError."""
        # As in Kafka, a listener's value without a mechanism prefix is ignored.
        key = JAAS if self.listener_name is None else f"{mechanism.lower()}.{JAAS}"
        text, wanted = self.properties.get(key), MODULE_OF_MECHANISM[mechanism]
        if text is None:
            return next((module for module in self._modules_of_file() if module.name == wanted), None)
        try:
            module = parse_property(text)
            self._check_allowed(module)
        except CredentialsError as error:
            raise CredentialsError(f"{self._key(mechanism)}: {error}") from None
        # A client's name and password are accepted from either of the two modules.
        is_alike = self.listener_name is None and {module.name, wanted} == {PLAIN, SCRAM}
        if module.name != wanted and not is_alike:
            raise CredentialsError(f"{self._key(mechanism)}: {mechanism} needs {wanted}, not {module.name}")
        return module

    def _check_allowed(self, module: LoginModule) -> None:
        """Raises CredentialsError if the operator has disallowed the login module."""
        if ALLOWED_MODULES in self.properties:
            if module.name not in self.listed(ALLOWED_MODULES, ""):
                raise CredentialsError(f"{module.name} is not allowed: add it to {ALLOWED_MODULES}")
        elif module.name in self.listed(DISALLOWED_MODULES, ""):
            raise CredentialsError(f"{module.name} is not allowed: {DISALLOWED_MODULES} names it")

    def _key(self, mechanism: str) -> str:
        if self.listener_name is None:
            return JAAS
        return f"listener.name.{self.listener_name.lower()}.{mechanism.lower()}.{JAAS}"

    def _modules_of_file(self) -> tuple[LoginModule, ...]:
        path = self.properties.get(JAAS_FILE, "").strip().removeprefix("=").removeprefix("file:")
        if not path:
            return ()
        try:
            contexts = parse_file(text_of_file(self.read(path)))
            modules = self._own_modules(contexts)
            for module in modules:
                self._check_allowed(module)
        except OSError as error:
            raise CredentialsError(f"{JAAS_FILE}: {path} cannot be read: {error}") from None
        except CredentialsError as error:
            raise CredentialsError(f"{JAAS_FILE}: {path}: {error}") from None
        return modules

    def _own_modules(self, contexts: Mapping[str, tuple[LoginModule, ...]]) -> tuple[LoginModule, ...]:
        if self.listener_name is None:
            return contexts.get("KafkaClient", ())
        of_listener = contexts.get(f"{self.listener_name.lower()}.KafkaServer")
        return contexts.get("KafkaServer", ()) if of_listener is None else of_listener
