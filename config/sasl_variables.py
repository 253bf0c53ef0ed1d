"""Translates the SASL users in bitnami/kafka's environment variables into settings.

PLAIN users are written into the listeners' JAAS settings. SCRAM users are created when a new cluster is set up. An
explicit setting or a JAAS file always overrides the variables. A user is created only if a variable gives that user's
password, because bitnami/kafka's default password is public. Errors and warnings may contain a variable's name, but
never the variable's value.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from config.definition import ConfigError
from config.scram_users import SCRAM_USERS_KEY, format_scram_users
from config.variables import BITNAMI_PREFIX, SOURCE, Setting

CLIENT_USERS: Final = "KAFKA_CLIENT_USERS"
CLIENT_PASSWORDS: Final = "KAFKA_CLIENT_PASSWORDS"
_BOOTSTRAP_SCRAM: Final = "KAFKA_KRAFT_BOOTSTRAP_SCRAM_USERS"
_DEFAULT_CLIENT: Final = "user"
_DEFAULT_MECHANISMS: Final = "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"
_NO_DEFAULT: Final = "There is no default password"
_MECHANISMS: Final = "sasl.enabled.mechanisms"
_JAAS_FILE: Final = "java.security.auth.login.config"
_PLAIN_MODULE: Final = "org.apache.kafka.common.security.plain.PlainLoginModule"
_SCRAM_MODULE: Final = "org.apache.kafka.common.security.scram.ScramLoginModule"


class _NodeLogin(NamedTuple):
    """Describes where the credentials for a login between nodes come from.

    Two environment variables hold the user name and the password, and a setting holds the SASL mechanism.
    """

    user_variable: str
    password_variable: str
    default_user: str
    mechanism_key: str


_BROKER: Final = _NodeLogin(
    "KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD", "user", "sasl.mechanism.inter.broker.protocol"
)
_CONTROLLER: Final = _NodeLogin(
    "KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD", "controller_user", "sasl.mechanism.controller.protocol"
)
_CLIENT_VARIABLES: Final = (CLIENT_USERS, CLIENT_PASSWORDS)
_PASSWORD_VARIABLES: Final = (CLIENT_PASSWORDS, _BROKER.password_variable, _CONTROLLER.password_variable)


class SaslSettings(NamedTuple):
    settings: dict[str, Setting]
    applied: set[str]
    """The names of the variables that have an effect."""
    warnings: list[str]
    missing_logins: list[str]
    """Error messages about missing credentials for connections between nodes.

    These errors are reported only if the cluster has more than one node.
    """


def sasl_settings(environ: Mapping[str, str], given: Mapping[str, str]) -> SaslSettings:
    """Returns the settings to add to `given` for the SASL users in bitnami/kafka's environment variables. Raises
    ConfigError."""
    translation = _Translation({name: value for name, value in environ.items() if value.strip()}, given)
    if any(name.startswith(BITNAMI_PREFIX) or name in (CLIENT_USERS, *_PASSWORD_VARIABLES) for name in environ):
        translation.run()
    return translation.result


class _Translation:
    def __init__(self, environ: Mapping[str, str], given: Mapping[str, str]) -> None:
        self.result = SaslSettings({}, set(), [], [])
        self._environ = environ
        self._texts = {key: text.strip() for key, text in given.items()}
        self._scram_users: dict[str, str] = {}

    def run(self) -> None:
        texts = self._texts
        protocols = dict(_pairs(texts.get("listener.security.protocol.map", "")))
        controllers = _split(texts.get("controller.listener.names", "").upper())
        opened = [name for name, _ in _pairs(texts.get("listeners", "")) if name not in controllers]
        secured = {name for name in (*protocols, *opened) if protocols.get(name, name).startswith("SASL_")}
        is_broker = texts.get("process.roles") != "controller"
        # The active controller creates the SCRAM users, even if only brokers have a listener for them.
        for_clients = sorted(secured & set(opened) if is_broker else secured - set(controllers))
        if for_clients and not any("kerberos" in key or "gssapi" in key for key in texts):
            self._default(_MECHANISMS, _DEFAULT_MECHANISMS)
        if any(_is_scram(each) for name in for_clients for each in self._mechanisms(name)):
            self._add_scram_users(self._clients(), _CLIENT_VARIABLES)
        between_brokers = self._inter_broker_listener(opened)
        if is_broker:
            for name in for_clients:
                self._configure_broker_listener(name, is_between_brokers=name == between_brokers)
        elif for_clients:
            self._add_scram_login(_BROKER)
            # Nodes often share their variables. The brokers report those that have no effect.
            self.result.applied.update(_CLIENT_VARIABLES, _BROKER[:2])
        for name in controllers:
            if name in secured:
                self._configure_controller_listener(name)
        if self._scram_users:
            self._default(SCRAM_USERS_KEY, format_scram_users(self._scram_users))

    def _inter_broker_listener(self, opened: list[str]) -> str:
        """Returns the name of the inter-broker listener.

        A node that is configured for ZooKeeper may have no setting that names this listener. Such a node chooses the
        listener later in its startup, so this method predicts the choice. Among the listeners in `opened`, it prefers
        PLAINTEXT, then INTERNAL, and otherwise takes the first.
        """
        named = self._texts.get("inter.broker.listener.name") or self._texts.get("security.inter.broker.protocol")
        return (named or next((name for name in ("PLAINTEXT", "INTERNAL", *opened) if name in opened), "")).upper()

    def _configure_broker_listener(self, name: str, *, is_between_brokers: bool) -> None:
        mechanisms = self._mechanisms(name)
        own_mechanism, login = "", None
        if is_between_brokers and mechanisms:
            self._default_mechanism(_BROKER, "PLAIN" if "PLAIN" in mechanisms else mechanisms[0])
            own_mechanism = self._texts.get(_BROKER.mechanism_key, "")
            self._add_scram_login(_BROKER)
            if self._lacks_module(name, own_mechanism):
                login = self._login(_BROKER, name)
        if login is not None and _is_scram(own_mechanism):
            self._set_module(name, own_mechanism, login, {})
        if "PLAIN" not in mechanisms or not self._lacks_module(name, "PLAIN"):
            return
        users = self._clients()
        self.result.applied.update(_CLIENT_VARIABLES if users else ())
        login = login if own_mechanism == "PLAIN" else None
        if login is not None:
            self._add_node_user(users, login, _BROKER, f"listener {name}")
        if not users:
            problem = f"listener {name} has no PLAIN users: set {CLIENT_USERS} and {CLIENT_PASSWORDS}. {_NO_DEFAULT}"
            if mechanisms == ["PLAIN"]:
                raise ConfigError(problem)
            self.result.warnings.append(problem)  # The other mechanisms may have users.
        self._set_module(name, "PLAIN", login, users)

    def _configure_controller_listener(self, name: str) -> None:
        mechanism = self._texts.get(_CONTROLLER.mechanism_key, "PLAIN")
        self._default_mechanism(_CONTROLLER, mechanism)
        self._add_scram_login(_CONTROLLER)
        if _CONTROLLER.mechanism_key not in self._texts or not self._lacks_module(name, mechanism):
            return
        login = self._login(_CONTROLLER, name)
        if login is None and mechanism == "PLAIN":
            raise ConfigError(self.result.missing_logins[-1])
        if login is not None:
            self._default(f"listener.name.{name.lower()}.{_MECHANISMS}", mechanism)
            self._set_module(name, mechanism, login, dict([login]) if mechanism == "PLAIN" else {})

    def _default_mechanism(self, node: _NodeLogin, mechanism: str) -> None:
        if node.password_variable in self._environ:
            self._default(node.mechanism_key, mechanism)

    def _mechanisms(self, name: str) -> list[str]:
        texts = self._texts
        return _split(texts.get(f"listener.name.{name.lower()}.{_MECHANISMS}", texts.get(_MECHANISMS, "")))

    def _lacks_module(self, name: str, mechanism: str) -> bool:
        has_password = mechanism == "PLAIN" or _is_scram(mechanism)
        return has_password and _module_key(name, mechanism) not in self._texts and not self._texts.get(_JAAS_FILE)

    def _clients(self) -> dict[str, str]:
        passwords = _split(self._environ.get(CLIENT_PASSWORDS, ""))
        if not passwords:
            return {}
        names = _split(self._environ.get(CLIENT_USERS, _DEFAULT_CLIENT))
        if len(names) != len(passwords):
            raise ConfigError(
                f"{CLIENT_USERS} has {len(names)} name(s), and {CLIENT_PASSWORDS} {len(passwords)} password(s): give "
                "one password for each user. Commas, semicolons and spaces separate them"
            )
        return dict(zip(names, passwords, strict=True))

    def _credentials(self, node: _NodeLogin) -> tuple[str, str] | None:
        password = self._environ.get(node.password_variable)
        return None if password is None else (self._environ.get(node.user_variable, node.default_user), password)

    def _login(self, node: _NodeLogin, listener_name: str) -> tuple[str, str] | None:
        """Returns the user name and password with which nodes log in to each other at a listener.

        If the environment variables for these credentials are not set, this adds a message to `missing_logins` and
        returns None.
        """
        login = self._credentials(node)
        if login is None:
            self.result.missing_logins.append(
                f"nodes log in to listener {listener_name}: set {node.user_variable} and {node.password_variable}. "
                f"{_NO_DEFAULT}"
            )
        else:
            self.result.applied.update(node[:2])
        return login

    def _add_scram_login(self, node: _NodeLogin) -> None:
        login = self._credentials(node)
        if login is not None and _is_scram(self._texts.get(node.mechanism_key, "")):
            self._add_node_user(self._scram_users, login, node, "SCRAM")
            self._add_scram_users(dict([login]), node[:2])

    def _add_scram_users(self, users: Mapping[str, str], variables: tuple[str, ...]) -> None:
        if users and SCRAM_USERS_KEY not in self._texts:
            self._scram_users |= users
            self.result.applied.update(variables, [_BOOTSTRAP_SCRAM])

    def _add_node_user(self, users: dict[str, str], login: tuple[str, str], node: _NodeLogin, where: str) -> None:
        name, password = login
        if users.get(name, password) != password:
            self.result.warnings.append(
                f"{node.user_variable} has the name of another user, so {where} accepts only {node.password_variable} "
                "for that name"
            )
        users[name] = password

    def _set_module(self, name: str, mechanism: str, login: tuple[str, str] | None, users: Mapping[str, str]) -> None:
        options = {} if login is None else {"username": login[0], "password": login[1]}
        options |= {f"user_{user}": password for user, password in users.items()}
        words = [_PLAIN_MODULE if mechanism == "PLAIN" else _SCRAM_MODULE, "required"]
        words += [f"{key if key.isidentifier() else _quote(key)}={_quote(text)}" for key, text in options.items()]
        self._default(_module_key(name, mechanism), f"{' '.join(words)};")

    def _default(self, key: str, text: str) -> None:
        if key not in self._texts:
            self._texts[key] = text
            self.result.settings[key] = Setting(text, f"{SOURCE}s for SASL users")


def _module_key(listener_name: str, mechanism: str) -> str:
    return f"listener.name.{listener_name.lower()}.{mechanism.lower()}.sasl.jaas.config"


def _is_scram(mechanism: str) -> bool:
    return mechanism.startswith("SCRAM-")


def _split(text: str) -> list[str]:
    return re.findall(r"[^,;\s]+", text)


def _pairs(text: str) -> list[tuple[str, str]]:
    """Splits each entry of a list, such as NAME:PROTOCOL or NAME://HOST:PORT, at its first colon.

    Malformed entries cause no error here, because NodeConfig reports them.
    """
    entries = (entry.upper().partition(":") for entry in text.split(",") if entry.strip())
    return [(name.strip(), rest.strip()) for name, _, rest in entries]


def _quote(text: str) -> str:
    escaped = text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("\r", "\\r")
    return f'"{escaped}"'
