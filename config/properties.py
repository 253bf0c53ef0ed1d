"""Loads a NodeConfig from a file, the environment and the command line.

The file has the format of `java.util.Properties`. Later sources win: the file, then the environment (variables.py),
then `--override`. Without a file, `single_node.py` supplies single-node defaults. All errors are reported at once,
before anything is opened.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

from config.checks import (
    BUILT_IN,
    IGNORABLE_IN_METADATA,
    notices,
    refusals,
    relation_problems,
    relation_warnings,
    unknown_keys,
)
from config.definition import ConfigError
from config.directories import PATH_KEYS, choose_folders
from config.keys import BROKER_KEYS
from config.log_variables import LOG_LEVEL_KEY, read_log_levels
from config.mistakes import hints, joined_folders, misspelt_folders, unknown_key_warning, value_warning
from config.node_config import METRICS_PORT, PROTOCOL_MAP, NodeConfig
from config.property_file import FileProperty, read_properties
from config.sasl_variables import sasl_settings
from config.scram_users import initial_scram_users
from config.single_node import COMPLETED_KEYS, DATA_DIRECTORY, is_single_node, single_node_settings
from config.synced_writes import FLUSH_MESSAGES
from config.variables import (
    LONE_NODE,
    SOURCE,
    Setting,
    applied_zookeeper_variables,
    ignored_security_warnings,
    listeners_for,
    read_environment,
    zookeeper_settings,
)
from config.zookeeper import CONNECT, MIGRATED_METADATA, ONLY_FOR_SERVE, zookeeper_keys


class LoadedConfig(NamedTuple):
    config: NodeConfig
    warnings: list[str]


class UsesZooKeeperError(ConfigError):
    """Raised when the settings were written for a ZooKeeper-based broker.

    The node's roles and its quorum are then unknown until the node has looked them up in ZooKeeper.
    """

    def __init__(
        self, given: Mapping[str, str], warnings: list[str], load: Callable[[Mapping[str, str]], LoadedConfig]
    ) -> None:
        """Creates the error that interrupts the loading of a configuration with ZooKeeper settings.

        The code that catches this error can finish the loading in three steps:

        1. Fetch the missing settings from ZooKeeper.
        2. Add them to the user's settings, which are in `given`.
        3. Pass the combined settings to `load`, which returns the configuration or raises ConfigError.
        """
        super().__init__(ONLY_FOR_SERVE)
        self.given = given
        self.warnings = warnings
        self.load = load


def load_node_config(
    file: Path | None = None,
    environ: Mapping[str, str] | None = None,
    overrides: Iterable[str] = (),
    insecure_ignore: Iterable[str] = (),
    data_dir: Path | None = None,
    *,
    at_port: Mapping[str, str] | None = None,
    derived: Iterable[str] = (),
    is_for_serving: bool = True,
    syncs_by_default: bool = False,
) -> LoadedConfig:
    """Loads and validates this node's configuration. Raises ConfigError.

    If `environ` is None, no environment variables are read. `at_port` has the settings implied by `--port`. `derived`
    has the KEY=VALUE settings for one node of `serve --processes`, which override all others. If `is_for_serving` is
    true, a key that has no effect causes a warning. With `syncs_by_default`, the node syncs its writes unless a
    setting says otherwise (`synced_writes.py`).
    """
    settings = _Settings()
    ignored = frozenset(insecure_ignore)
    if file is not None:
        settings.add_file(file)
    if environ is not None:
        settings.add_environment(environ)
    settings.add_overrides(overrides)
    if data_dir is not None:
        settings.set_data_dir(data_dir)
    if at_port is not None:
        settings.set_port(at_port, file)
    if syncs_by_default:
        settings.add_synced_writes()
    settings.derive_listeners()
    if "process.roles" not in settings.texts:
        if environ is not None and environ.get(LONE_NODE):
            settings.drop_zookeeper_keys()
            file = None
        elif settings.add_zookeeper(environ or {}, has_file=file is not None):
            settings.check_file()
            settings.add_sasl_users(environ or {}, ignored)
            raise UsesZooKeeperError(
                settings.texts, settings.warnings, lambda texts: _load(settings, texts, ignored, is_for_serving)
            )
    if file is None:
        settings.add_single_node()
    settings.check_file()
    settings.add_sasl_users(environ or {}, ignored)
    settings.add_derived(derived)
    return _load(settings, settings.texts, ignored, is_for_serving)


def _load(settings: _Settings, texts: Mapping[str, str], ignored: frozenset[str], is_for_serving: bool) -> LoadedConfig:
    try:
        config = NodeConfig(texts, {key: settings.sources.get(key, BUILT_IN) for key in texts}, ignored)
        problems = relation_problems(config) + misspelt_folders(config) + joined_folders(config)
        if settings.missing_logins and not is_single_node(config):
            problems += settings.missing_logins
        initial_scram_users(config)
        if problems:
            raise ConfigError("\n".join(problems))
    except ConfigError as error:
        raise ConfigError("\n".join([str(error), *settings.hints_about_file()])) from error
    return LoadedConfig(
        config, settings.warnings + settings.suspect_values + (_check_effects(config) if is_for_serving else [])
    )


class _Settings:
    """The settings read so far, with their sources and warnings."""

    def __init__(self) -> None:
        self.texts: dict[str, str] = {}
        self.sources: dict[str, str] = {}
        self.warnings: list[str] = []
        self.suspect_values: list[str] = []
        """Warnings about values in the properties file that are probably not parsed as the user intended."""
        self.missing_logins: list[str] = []
        """Error messages about missing credentials for connections between nodes.

        They are reported only if the cluster has more than one node.
        """
        self._applied_variables: set[str] = set()
        self._of_file: list[FileProperty] | None = None
        self._defaults: dict[str, str] = {}

    def add_file(self, file: Path) -> None:
        self._of_file = read_properties(file)
        for entry in self._of_file:
            if entry.key in self.texts and entry.key in BROKER_KEYS:
                self.warnings.append(f"{entry.key} is set more than once in {file}; line {entry.line} is used")
            is_path = entry.key in (MIGRATED_METADATA, "barnabas.apply.file") and entry.value
            value = str(file.absolute().parent / entry.value) if is_path else entry.value
            self._set(entry.key, value, f"{file.name}:{entry.line}")

    def add_environment(self, environ: Mapping[str, str]) -> None:
        from_environment = read_environment(environ)
        for key, (value, source) in from_environment.settings.items():
            self._set(key, value, source)
        self._defaults = from_environment.defaults
        self.warnings += from_environment.warnings
        if LOG_LEVEL_KEY not in self.texts:
            levels, warnings = read_log_levels(environ)
            self.warnings += warnings
            if levels is not None:
                self._set(LOG_LEVEL_KEY, *levels)

    def add_sasl_users(self, environ: Mapping[str, str], insecure_ignore: frozenset[str]) -> None:
        """Turns the environment variables that define SASL users into settings. Call this once the listeners are final.

        This is the last step that reads the environment, so it also warns about security variables that no step has
        used.
        """
        if PROTOCOL_MAP not in insecure_ignore:
            sasl = sasl_settings(environ, self.texts)
            for key, (value, source) in sasl.settings.items():
                self._set(key, value, source)
            self._applied_variables |= sasl.applied
            self.warnings += sasl.warnings
            self.missing_logins = sasl.missing_logins
        self.warnings += ignored_security_warnings(environ, self._applied_variables)

    def add_overrides(self, overrides: Iterable[str]) -> None:
        for override in overrides:
            key, equals, value = override.partition("=")
            if not equals or not key.strip():
                raise ConfigError(f"--override {override}: must be KEY=VALUE")
            self._set(key.strip(), value, "--override")

    def set_data_dir(self, data_dir: Path) -> None:
        if self.sources.get("log.dirs", self.sources.get("log.dir")) == "--override":
            raise ConfigError("--data and --override log.dirs=... both set the data directory: use one of them")
        self.texts.pop("log.dir", None)
        self._set("log.dirs", str(data_dir), "--data")

    def set_port(self, settings: Mapping[str, str], file: Path | None) -> None:
        if file is not None:
            raise ConfigError(
                f"--port is for a node without a file: {file} has the address of this one. Change listeners "
                "there, or with --override listeners=..."
            )
        for key in ("listeners", "advertised.listeners"):
            if key in self.texts:
                raise ConfigError(f"--port and {key} ({self.sources[key]}) both name the port: use one of them")
        self._set("listeners", settings["listeners"], "--port")
        if METRICS_PORT not in self.texts:
            self._set(METRICS_PORT, settings[METRICS_PORT], BUILT_IN)

    def add_synced_writes(self) -> None:
        if FLUSH_MESSAGES not in self.texts:
            self._set(FLUSH_MESSAGES, "1", BUILT_IN)

    def derive_listeners(self) -> None:
        """Derives `listeners` from `advertised.listeners`, if an environment variable has set the latter. Does nothing
        if `listeners` is already set, or on a dedicated controller."""
        source = self.sources.get("advertised.listeners", "")
        is_broker = self.texts.get("process.roles", "broker").strip() != "controller"
        if source.startswith(SOURCE) and "listeners" not in self.texts and is_broker:
            self._set("listeners", *listeners_for(Setting(self.texts["advertised.listeners"], source)))

    def drop_zookeeper_keys(self) -> None:
        for key in zookeeper_keys(self.texts):
            del self.texts[key]

    def add_zookeeper(self, environ: Mapping[str, str], *, has_file: bool) -> bool:
        """Applies the ZooKeeper environment variables if `zookeeper.connect` is set.

        Returns whether `zookeeper.connect` is set.
        """
        found = {
            key: each for key, each in zookeeper_settings(environ).items() if self.sources.get(key) != "--override"
        }
        if not (found[CONNECT].value if CONNECT in found else self.texts.get(CONNECT, "")).strip():
            return False
        for key, (value, source) in found.items():
            self._set(key, value, source)
        self._applied_variables |= applied_zookeeper_variables(found)
        # Unlike a node with default listeners, it has no gateway.
        self.sources.setdefault("listeners", f"by {CONNECT}")
        place = {} if "log.dir" in self.texts else {"log.dirs": DATA_DIRECTORY}
        for key, value in ({} if has_file else {**self._defaults, **place}).items():
            if key not in self.texts:
                self._set(key, value, BUILT_IN)
        return True

    def add_single_node(self) -> None:
        for key, value in {**self._defaults, **single_node_settings(self.texts)}.items():
            # The user's listeners are returned too, with a controller listener added if there was none.
            if key not in self.texts or key in COMPLETED_KEYS:
                self._set(key, value, self.sources.get(key, BUILT_IN))

    def check_file(self) -> None:
        """Looks for likely mistakes in the values of server.properties, and adds warnings to `suspect_values`.

        A directory path with non-ASCII characters can be decoded in several ways. For such a path, this method also
        chooses the directory to use (`choose_folders`).

        Values that the environment or the command line overrides are not examined.
        """
        for key, entry in {entry.key: entry for entry in self._of_file or ()}.items():
            if self.texts.get(key) != entry.value or key not in BROKER_KEYS:
                continue
            if key in PATH_KEYS:
                self.texts[key], news = choose_folders(key, entry.value, entry.as_latin_1)
            else:
                doubt = value_warning(entry)
                news = [] if doubt is None else [doubt]
            self.suspect_values += [f"{key} ({self.sources[key]}): {each}" for each in news]

    def add_derived(self, derived: Iterable[str]) -> None:
        """Adds the `KEY=VALUE` settings that are computed for one node of `serve --processes`, such as its ports.

        A computed value overrides the user's value, but `sources` still shows where the user set the key. For a key
        that the user did not set, `sources` shows BUILT_IN.
        """
        for each in derived:
            key, _, value = each.partition("=")
            self._set(key, value, self.sources.get(key, BUILT_IN))

    def hints_about_file(self) -> list[str]:
        """Returns hints that may explain why the configuration is invalid."""
        return [] if self._of_file is None else [*hints(self._of_file), *self.suspect_values]

    def _set(self, key: str, value: str, source: str) -> None:
        self.texts[key] = value
        self.sources[key] = source


def _check_effects(config: NodeConfig) -> list[str]:
    """Returns warnings about settings that have no effect. Raises ConfigError for settings that must not be ignored."""
    refused = refusals(config)
    fatal = {name: reason for name, reason in refused.items() if name not in config.insecure_ignore}
    if fatal:
        lines = [f"{name}{config.describe_source(name)}: {reason}" for name, reason in fatal.items()]
        flags = " ".join(f"--insecure-ignore {name}" for name in fatal)
        raise ConfigError("\n".join([*lines, f"To start without it anyway: {flags}"]))
    warnings = [f"{name} is ignored as asked; {reason}" for name, reason in refused.items()]
    idle = config.insecure_ignore - refused.keys() - IGNORABLE_IN_METADATA
    warnings += [f"--insecure-ignore {name}: there is nothing to ignore" for name in sorted(idle)]
    warnings += [
        unknown_key_warning(name, config.original[name], config.describe_source(name)) for name in unknown_keys(config)
    ]
    without_effect = notices(config)
    if without_effect:
        warnings.append(f"set, but without effect: {', '.join(without_effect)}")
    return warnings + relation_warnings(config)
