"""Copies the cluster's settings, and the settings in the `--settings` file, into a node's server.properties.

`rules/settings.py` and `rules/security.py` decide which settings are copied.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

import msgspec

from broker.environment.errors import StartupError
from broker.tiering.store_settings import tiered_location
from client.client import Client
from client.configs import BROKER, Resource, describe_configs
from commands.setup.backup_store import use_node_environment
from commands.setup.file_changes import read_settings
from commands.setup.members import read_broker_settings
from commands.setup.node_options import GivenSettings
from commands.setup.node_settings import CLIENTS, CONTROLLER, NODES, build_server_settings
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import SetupError
from commands.setup.rules import security
from commands.setup.rules import settings as rules
from commands.terminal.rows import warn
from common.paths import exists, is_directory
from config.authorizer import ALLOW_EVERYONE, SUPER_USERS, is_everyone_allowed
from config.backup_secret import SECRET_KEY
from config.broker_changes import alternatives
from config.checks import refusals, relation_problems
from config.cluster_settings import (
    ClusterSettings,
    find_conflicts,
    find_safer_values,
    merge_settings,
    select_cluster_settings,
)
from config.definition import ConfigError
from config.dynamic import ConfigSource
from config.key_scopes import find_table_name, is_path
from config.node_config import NodeConfig
from protocol.extensions.settings_status import SETTINGS_STATUS_KEY
from storage.remote.errors import ObjectNotFoundError, StoreError
from storage.remote.opening import open_store


def ask_for_settings(client: Client, broker: int) -> ClusterSettings:
    if status := read_broker_settings(client, broker, [SETTINGS_STATUS_KEY]).get(SETTINGS_STATUS_KEY):
        return msgspec.json.decode(status, type=dict[str, str | None])
    # Apache Kafka lacks that key. It withholds the values of plug-ins too.
    resource = Resource(BROKER, str(broker))
    entries = describe_configs(client, [resource], synonyms=True)[resource]
    synonyms = [each for entry in entries for each in entry.synonyms]
    dynamic = {each.name: each.value for each in synonyms if each.source == ConfigSource.DYNAMIC_BROKER}
    replaced = {each for name in dynamic for each in alternatives(name)}
    static = {each.name: each.value for each in synonyms if each.source == ConfigSource.STATIC_BROKER}
    return select_cluster_settings({name: each for name, each in static.items() if name not in replaced} | dynamic)


class SettingsPlanner:
    """Decides which cluster settings and `--settings` values go into a node's server.properties.

    The `plan_` methods return the keys to set in that file, for `WantedFiles.settings`. A value of None removes a key.
    """

    def __init__(self, setup: NodeSetup, given: GivenSettings | None) -> None:
        self._setup = setup
        self._file = setup.installation.server_settings
        self._generated = build_server_settings(setup.installation, setup.node, setup.key)
        self._present = dict(read_settings(self._file))
        self._given_file = given_file = None if given is None else given.file
        entries = {} if given is None else dict(given.values)
        entries.pop(SECRET_KEY, None)  # The command has put it into the key, or has refused it.
        self._is_node_file = security.is_node_file(entries)
        reserved = rules.find_reserved(entries, self._generated)
        if reserved:
            warn(f"this command chooses these keys itself, and ignores them in {given_file}: {', '.join(reserved)}")
        self._given = {name: value for name, value in entries.items() if name not in reserved}

    def plan_new_member(self, reported: Mapping[int, ClusterSettings]) -> ClusterSettings:
        """Returns the keys to set in the server.properties of a node that is new to the cluster.

        `reported` has each node's settings, by node id. These settings come from the running nodes or from the backup.
        The new node adopts them, and `--settings` is applied on top. If `reported` is empty, the node starts from its
        existing server.properties or from the generated defaults.
        """
        nodes = self._compare(reported)
        if not nodes:
            settings = self._present or self._generated
        elif self._present:
            settings = rules.complete_old_file(self._present, merge_settings(nodes))
        else:
            settings = rules.build_new_file(self._generated, merge_settings(nodes))
        overrides, _ = self._apply(settings)
        return overrides

    def plan_rejoin(self, reported: Mapping[int, ClusterSettings]) -> ClusterSettings:
        """Returns the keys to set in the server.properties of a node that rejoins its cluster.

        `reported` has the other nodes' settings, by node id. If the other nodes disagree about a setting, this method
        only warns. The rejoin must not fail, because the cluster may be unavailable until this node is back.
        """
        if self._present:
            return self._keep_file(reported)
        try:
            return self.plan_new_member(reported)
        except SetupError as error:
            overrides, _ = self._apply(
                rules.build_new_file(self._generated, rules.select_common(self._adapt(reported)))
            )
            warn(f"this node is set up without the settings that only some nodes have, because {error}")
            return overrides

    def _keep_file(self, reported: Mapping[int, ClusterSettings]) -> ClusterSettings:
        overrides, after = self._apply(self._present)
        own = select_cluster_settings(after)
        nodes = self._adapt({**reported, self._setup.node.id: own})
        for conflict in find_conflicts(nodes):
            warn(f"the nodes' settings differ, and this node keeps its own: {conflict}")
        if safer := find_safer_values(own, merge_settings(nodes)):
            lines = " ".join(f"{name}={value}" for name, value in safer.items())
            warn(f"this node can lose data that others keep. Put this into {self._file}, and restart it: {lines}")
        return overrides

    def _compare(self, reported: Mapping[int, ClusterSettings]) -> Mapping[int, ClusterSettings]:
        nodes = self._adapt(reported)
        for conflict in find_conflicts(nodes):
            warn(f"the nodes' settings differ, and this node takes the safest or most frequent value: {conflict}")
        return nodes

    def _adapt(self, reported: Mapping[int, ClusterSettings]) -> Mapping[int, ClusterSettings]:
        listeners = [CLIENTS, NODES, *([CONTROLLER] if self._setup.node.is_controller else [])]
        return {node: rules.adapt_settings(each, self._generated, listeners) for node, each in reported.items()}

    def _apply(self, settings: ClusterSettings) -> tuple[ClusterSettings, dict[str, str]]:
        """Applies the `--settings` file on top of `settings`. Raises SetupError if the result is invalid.

        Returns a pair:

        - The keys to set in server.properties, with their values. A value of None removes a key.
        - All settings that server.properties will have afterwards.
        """
        before = self._present or self._generated
        given, warnings = self._select_given(settings)
        after = rules.apply_given(settings, given)
        if after != before:
            self._check(after)
        changed = [name for name in sorted({*before, *after}) if after.get(name) != before.get(name)]
        warn(*warnings)
        if is_everyone_allowed(after):
            warn(
                f"with {ALLOW_EVERYONE}=true, every user can use and delete all topics and groups that have no ACL. "
                f"To require ACLs, remove that line from {self._file} on each node, and restart it"
            )
        return {name: after.get(name) for name in (*changed, *given)}, after

    def _select_given(self, settings: ClusterSettings) -> tuple[dict[str, str], list[str]]:
        """Selects the entries of the `--settings` file to apply on top of `settings`. Returns (entries, warnings for
        the user).
        """
        given, file, warnings = dict(self._given), self._given_file, []
        if overriding := security.find_overriding_keys(settings, given):
            names = ", ".join(overriding)
            if self._is_node_file:
                given = {name: value for name, value in given.items() if name not in overriding}
                warnings.append(
                    f"{file} is a former node's file, so these keys are ignored, and the generated security and "
                    f"quorum stay: {names}. To apply one, give it in a file without a node's id, listeners and folders"
                )
            else:
                warnings.append(f"these keys of {file} change the generated security or quorum: {names}")
        if SUPER_USERS in given:
            # Without the generated super users, the nodes and the administrator would be locked out.
            kept = [self._generated, settings] if self._is_node_file else [self._generated]
            users = security.list_super_users(*kept, given)
            given[SUPER_USERS] = ";".join(users)
            if added := [each for each in users if each not in security.list_super_users(self._generated, settings)]:
                warnings.append(f"{file} adds these {SUPER_USERS}, which no ACL limits: {'; '.join(added)}")
        return given, warnings

    def _check(self, settings: Mapping[str, str]) -> None:
        for name, value in settings.items():
            path = self._setup.installation.folder / value
            if is_path(find_table_name(name, settings) or name) and not exists(path):
                raise SetupError(
                    f"{name} names {path}, which this machine lacks. Copy or mount it, or give that key another value "
                    "with --settings FILE"
                )
        try:
            config = NodeConfig(settings)
            refused = [f"{name}: {reason}" for name, reason in refusals(config).items()]
            if problems := relation_problems(config) + refused:
                raise ConfigError("\n".join(problems))
            if config.is_tiering_enabled:
                self._check_tiered_store(config)
        except (ConfigError, StartupError) as error:
            raise SetupError(f"the node would not start: {error}\nCorrect that with --settings FILE") from None

    def _check_tiered_store(self, config: NodeConfig) -> None:
        installation = self._setup.installation
        location = tiered_location(config)
        if location.scheme == "file":
            if config.barnabas_tiered_url and not is_directory(Path(location.bucket)):
                raise SetupError(
                    f"the cluster keeps old records in {location.bucket}, which all nodes must share. Mount it, or "
                    "give barnabas.tiered.url another value with --settings FILE"
                )
            return
        variables = {**read_settings(installation.node_variables), **self._setup.key.backup_variables}
        try:
            with use_node_environment(installation, variables), suppress(ObjectNotFoundError):
                open_store(location).get("access-check")
        except StoreError as error:  # An outage of the store must not delay the replacement of a dead node.
            warn(
                f"the tiered store cannot be read: {error}. If it needs credentials, add --settings FILE, with keys "
                "such as rsm.config.storage.aws.access.key.id and rsm.config.storage.aws.secret.access.key"
            )
