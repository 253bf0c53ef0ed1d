"""Decides which cluster and registry a command connects to, and with which credentials.

In order of precedence, the sources are: options, environment variables, the profile, the admin.properties that
`barnabas init` wrote, and localhost:9092.

Profiles and admin.properties are called *saved connections*. A command picks up a saved connection even if the user
does not name it. If the user then gives the address of another cluster, the saved credentials must not go there. So
saved credentials are sent only to the addresses that were saved with them.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final, NamedTuple

from client.addresses import parse_addresses
from client.errors import ClientError
from client.settings import REGISTRY_URL
from commands.connecting.connection import client_properties, node_file, read_properties
from commands.connecting.profiles import NO_PROFILE, current_profile, find_profile
from commands.terminal.rows import warn
from common.node_folder import SYSTEM_FOLDER
from common.text_encoding import decode_bytes

BOOTSTRAP: Final = "BARNABAS_BOOTSTRAP_SERVER"
COMMAND_CONFIG: Final = "BARNABAS_COMMAND_CONFIG"
SCHEMA_REGISTRY: Final = "BARNABAS_SCHEMA_REGISTRY"
PROFILE: Final = "BARNABAS_PROFILE"
DIRECTORY: Final = "BARNABAS_DIR"

SYSTEM_DIRECTORY: Final = Path(SYSTEM_FOLDER)
ADMIN_FILE: Final = "admin.properties"
GENERATED_HEADER: Final = "# Written by barnabas"
"""The first words of a file that Barnabas has generated. An admin.properties without these words is used only if the
user names it.
"""

SERVERS: Final = "bootstrap.servers"
DEFAULT_PORT: Final = 9092
DEFAULT_BOOTSTRAP: Final = f"localhost:{DEFAULT_PORT}"
DEFAULT_ADDRESSES: Final = (DEFAULT_BOOTSTRAP, f"127.0.0.1:{DEFAULT_PORT}")
_HOST_ALONE: Final = re.compile(r"(?!\d+$)(\w+://)?([\w.-]+|\[[\w.:%-]+\])", re.ASCII)


class Target(NamedTuple):
    servers: str | None = None
    """The bootstrap servers from an option or an environment variable."""
    config: str | None = None
    """The path of the client's properties file."""
    registry: str | None = None
    """The URL of the schema registry, if an option or an environment variable gives one."""
    saved_as: str | None = None
    """A description of `config` for output to the user, such as `profile staging`. Set only if `config` is a profile or
    the generated admin.properties.
    """
    hint: str | None = None
    """A sentence that says why a profile or admin.properties was not used.

    It is shown if the cluster is unreachable.
    """

    def bootstrap(self) -> str:
        servers = self.servers
        if not servers and self.config is not None:
            servers = read_properties(self.config).get(SERVERS)
            if not servers and (node := node_file(self.config)) is not None:
                servers = node.brokers()
        return with_default_port(servers or DEFAULT_BOOTSTRAP)

    @property
    def is_bootstrap_generated(self) -> bool:
        """Whether the bootstrap servers come from the admin.properties that `barnabas init` has generated."""
        return self.servers is None and self.saved_as is not None and self.saved_as == self.config

    @property
    def is_default_node(self) -> bool:
        """Whether the command connects to the default address of `barnabas serve`, with no client configuration.

        False if a properties file is used. Also False if a profile or admin.properties exists but was skipped.
        """
        if self.config is not None or self.hint is not None:
            return False
        return self.bootstrap() in DEFAULT_ADDRESSES

    def properties(self) -> dict[str, str]:
        return client_properties(*filter(None, [self.config]), servers=self.bootstrap())

    def registry_url(self) -> str | None:
        return self.registry or self.properties().get(REGISTRY_URL, "").strip() or None

    def registry_properties(self, url: str) -> dict[str, str]:
        """Returns the client properties for connecting to the schema registry at `url`.

        The credentials in a profile or admin.properties are included only if that file names this `url`.
        """
        properties = self.properties()
        if self.saved_as is None or _urls(url) <= _urls(properties.get(REGISTRY_URL, "")):
            return properties
        trust = {key: value for key, value in properties.items() if key.startswith("ssl.truststore.")}
        return client_properties() | trust

    def explain(self, *, is_unreachable: bool) -> str | None:
        """Returns a sentence about the connection settings, for the end of an error message. Returns None if there is
        nothing to add.

        If the command used a profile or admin.properties, the sentence names that file. If the command skipped such a
        file and the cluster is unreachable, the sentence says why the file was skipped.
        """
        if self.saved_as is not None:
            return f"The command used {self.saved_as}."
        return self.hint if is_unreachable else None


def resolve_target(
    servers: str | None = None, config: str | None = None, registry: str | None = None, profile: str | None = None
) -> Target:
    """Decides which cluster and credentials a command uses, from the values of -b, --command-config, --schema-registry
    and --profile.

    Raises ClientError.
    """
    registry = (registry or "").strip() or None
    if profile not in (None, NO_PROFILE):
        return _named_profile(profile or "", Target(servers, config, registry))
    given = Target(
        servers or _variable(BOOTSTRAP),
        _variable(COMMAND_CONFIG) if config is None else config,
        registry or _variable(SCHEMA_REGISTRY),
    )
    if given.config is not None or profile == NO_PROFILE:
        return given
    if given.servers is None:
        return _saved_connection()._replace(registry=given.registry)
    try:
        saved = _saved_connection()
        if saved.config is None:
            return given
        if _has_servers(saved, given.servers):
            return saved._replace(servers=given.servers, registry=given.registry)
    except ClientError:
        return given  # A command with its own address does not depend on a saved connection.
    return given._replace(hint=f"The settings of {saved.saved_as} were not used: they are for {saved.bootstrap()}.")


def with_default_port(servers: str) -> str:
    """Adds Kafka's default port to each address that has none."""
    entries = (entry.strip() for entry in servers.split(","))
    return ",".join(f"{entry}:{DEFAULT_PORT}" if _HOST_ALONE.fullmatch(entry) else entry for entry in entries)


def selected_profile() -> str | None:
    """Returns the name of the profile to use when --profile is not given. Returns None if no profile is selected."""
    name = _variable(PROFILE) or current_profile()
    return None if name == NO_PROFILE else name


def _named_profile(name: str, given: Target) -> Target:
    """Returns the target for `--profile NAME`.

    Environment variables are ignored, because a command-line option takes precedence over them.
    """
    if given.config is not None:
        raise ClientError("Give either --profile or --command-config: a profile is such a file")
    saved = _profile(name)
    if given.servers and not _has_servers(saved, given.servers):
        raise ClientError(
            f"Profile {name} is for {saved.bootstrap()}, not for {given.servers}. "
            f"To use its settings there, give --command-config {saved.config} instead of --profile"
        )
    return saved._replace(servers=given.servers, registry=given.registry)


def _saved_connection() -> Target:
    directory = _variable(DIRECTORY)
    if (name := selected_profile()) is not None:
        if directory and not _variable(PROFILE):
            warn(f"profile {name} overrides ${DIRECTORY}; `barnabas profile use {NO_PROFILE}` ends that")
        return _profile(name)
    if directory:
        path = Path(os.path.expanduser(directory), ADMIN_FILE)
        try:
            return _saved(path, str(path))
        except ClientError as error:
            raise ClientError(f"${DIRECTORY} is set, but {error}") from None
    return Target() if _variable(PROFILE) == NO_PROFILE else _system_file()


def _system_file() -> Target:
    path = SYSTEM_DIRECTORY / ADMIN_FILE
    try:
        is_generated = decode_bytes(path.read_bytes(), "replace")[0].startswith(GENERATED_HEADER)
    except PermissionError:
        return Target(hint=f"You may not read {path}. For this host's cluster, use sudo or join the group `barnabas`.")
    except OSError:
        return Target()
    return _saved(path, str(path)) if is_generated else Target()


def _profile(name: str) -> Target:
    return _saved(find_profile(name), f"profile {name}")


def _saved(path: Path, description: str) -> Target:
    if not read_properties(str(path)).get(SERVERS, "").strip():
        raise ClientError(f"{path} has no {SERVERS}")
    return Target(config=str(path), saved_as=description)


def _has_servers(saved: Target, servers: str) -> bool:
    return {*parse_addresses(with_default_port(servers).lower())} <= {*parse_addresses(saved.bootstrap().lower())}


def _urls(text: str) -> set[str]:
    return {url.strip().rstrip("/") for url in text.split(",")}


def _variable(name: str) -> str | None:
    return os.environ.get(name, "").strip() or None
