"""The steps that bring a host's files and services to a wanted state.

All commands that change a node use these steps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import copy
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from admin.votes import observe_votes
from client.availability.rules import Allowances
from client.client import Client
from client.topics import all_topics
from commands.setup import backup_moves
from commands.setup.cluster_key import ClusterKey
from commands.setup.environment_file import find_misread_lines
from commands.setup.file_changes import FileChange, plan_content, plan_settings
from commands.setup.host_checks import check_ports_free, check_service_access, check_unused
from commands.setup.installation import FOR_SERVICE, PRIVATE, PUBLIC, SERVICE_USER, Installation
from commands.setup.key_changes import (
    build_notice,
    choose_node_variables,
    find_unapplied_variables,
    plan_key_file,
    plan_key_files,
)
from commands.setup.log_directories import LogDirectories, ask_about_empty, list_directories, read_directories
from commands.setup.members import connect_with_key, has_active_controller, is_node_at, wait_until_each_can_stop
from commands.setup.node_settings import (
    ADMIN_USER,
    NODE_NAME,
    NodeSpec,
    build_admin_settings,
    build_registry_settings,
    build_server_settings,
    is_needed_for_quorum,
    load_config,
    read_spec,
)
from commands.setup.plan import Plan, SetupError, wait_until_clear
from commands.setup.receiver_check import try_receivers
from commands.setup.rules.backups import URL_KEY
from commands.setup.services import NODE_UNIT, WATCH_UNIT, find_services, run_as_service
from commands.setup.units import UNIT_FOLDER, choose_user_id, create_service_user, plan_units, update_unit_exceptions
from commands.terminal.rows import warn
from common.listing import some_of
from common.paths import exists
from common.quantities import pluralize
from config.gateway import REST_HTTPS_KEY


class WantedFiles(NamedTuple):
    """A command's options for writing a node's files (`NodeSetup.plan_files`), such as settings to override."""

    settings: Mapping[str, str | None] = {}
    """The keys to set in server.properties, overriding any values that the user has set there. A value of None removes
    a key.
    """
    credentials: Mapping[str, str] = {}
    """The variables to set in node.env, overriding any values that the user has set there."""
    receivers: Mapping[str, str] = {}
    """This host's own alert receivers, as variables for watch.env."""
    key_file: Path | None = None
    """A temporary path that is used when a new cluster is created. If it is set, the cluster key is written there, and
    not to cluster.key.
    """
    is_upgrade: bool = False
    forces_restart: bool = False
    forces_reminder: bool = False
    """Whether to always remind the user to save a copy of the cluster key.

    Normally the reminder appears only if one of these parts of the key has changed: the CA, the backup settings or the
    alert receivers.
    """

    def with_settings(self, settings: Mapping[str, str | None]) -> WantedFiles:
        return self._replace(settings={**self.settings, **settings})

    def with_new_defaults(self, installation: Installation) -> WantedFiles:
        """Returns a copy of these options with `is_upgrade` set, so that existing files get this release's new
        defaults.

        HTTPS for the REST proxy is an exception. An existing proxy stays on plain HTTP, because its clients have the
        old URL.
        """
        wanted = self._replace(is_upgrade=True)
        config = load_config(installation) if installation.is_set_up else None
        if config is None or config.gateway_rest_port < 0 or REST_HTTPS_KEY in {*config.original, *self.settings}:
            return wanted
        warn(
            "the REST proxy keeps taking passwords over plain HTTP, unless it has a key store of its own. Set "
            f"{REST_HTTPS_KEY}=true in {installation.server_settings}, and give its clients an https:// URL"
        )
        return wanted.with_settings({REST_HTTPS_KEY: "false"})


class PlannedFiles(NamedTuple):
    """The result of `NodeSetup.plan_files`, which plans changes to a node's configuration files.

    It says whether the changes need a restart, and which alert receivers are new and must be tested.
    """

    needs_restart: bool
    new_receivers: Mapping[str, str]
    """The alert receivers that are new to this host. Each of them is sent a test alert."""


class NodeSetup:
    """Plans and runs the steps that bring a host's node to the state that `node` and `key` describe.

    Each `plan_` method runs its checks, and adds steps to `plan`. The object's attributes are never reassigned; a
    method such as `with_key` returns a new object instead.
    """

    def __init__(self, plan: Plan, installation: Installation, node: NodeSpec, key: ClusterKey) -> None:
        self.plan: Final = plan
        self.installation: Final = installation
        self.node: Final = node
        self.key = key
        self.services: Final = find_services(installation)
        self.was_running: Final = self.services.node.is_running()

    def with_key(self, key: ClusterKey) -> NodeSetup:
        """Returns a copy of this object with a different cluster key. The key must belong to the same cluster.

        The copy adds its steps to the same plan as this object.
        """
        assert key.cluster_id == self.key.cluster_id
        other = copy(self)
        other.key = key
        return other

    def list_new_defaults(self) -> list[FileChange]:
        """Returns the edits that this release's new defaults cause in the node's existing settings files."""
        wanted = WantedFiles().with_new_defaults(self.installation)
        return [each for each in self._plan_generated_files(self.node, self.key, wanted, {}) if each.values is not None]

    def connect(self) -> Client:
        return connect_with_key(self.key, [self.node.broker_address, *self.key.brokers])

    def plan_host(self) -> None:
        for file in filter(exists, (self.installation.node_variables, self.installation.watch_variables)):
            warn(*find_misread_lines(file, is_for_systemd=self.installation.is_system))
        if not self.was_running:
            check_unused(self.node.find_data())
            check_ports_free(self.node)
        elif self.node.is_controller and self.installation.is_set_up and not read_spec(self.installation).is_controller:
            check_ports_free(self.node, ["controller"])
        user_id = choose_user_id(self.installation, self.key.user_id)
        if user_id is not None:
            check_service_access(user_id, self.node.find_data())
            for each in {*read_directories(self.installation, self.node).unformatted} - {self.node.data}:
                check_service_access(user_id, each)
            if self.installation.find_service_user() is None:
                self.plan.add(f"Create the system user {SERVICE_USER}", lambda: create_service_user(user_id))

    def plan_backup_move(self, known: Sequence[ClusterKey]) -> None:
        """Plans to write the backup's current URL to each location where the cluster used to keep its backup.

        `known` has other versions of the cluster key. Each version contains a backup URL, and the search for the former
        locations starts at these URLs.
        """
        if left := backup_moves.list_left_backups(self.installation, self.key, known):
            urls = ", ".join(str(each.backup_url) for each in left)
            move = partial(backup_moves.record_move, self.installation, self.key, left)
            self.plan.add(f"Note the new URL in the backup at {urls}", move)

    def plan_files(self, old_key: ClusterKey | None, wanted: WantedFiles) -> PlannedFiles:
        """Plans writing the cluster key and the node's generated files.

        `old_key` is the key from which the present files were generated.
        """
        installation = self.installation
        old_node = read_spec(installation) if installation.is_set_up else self.node
        stored = installation.read_key()
        applied = installation.read_applied_key()
        before = [each for each in (applied, old_key, stored) if each is not None]
        wanted = wanted.with_settings(self._move_first_directory(old_node) | {URL_KEY: self.key.backup_url})
        if applied is None and stored is not None:
            warn(*find_unapplied_variables(installation, old_key or stored, self.key))
        variables = {**choose_node_variables(installation, self.key, before), **wanted.credentials}
        changes = self._plan_generated_files(old_node, old_key or self.key, wanted, variables)
        read_at_start = (
            installation.server_settings,
            installation.node_store,
            installation.registry_settings,
            installation.node_variables,
            UNIT_FOLDER / NODE_UNIT,
        )
        needs_restart = (
            wanted.forces_restart
            or exists(installation.restart_marker)
            or _affects(changes, read_at_start)
            # The user may have put the new URL into the file already, without a restart.
            or (applied or stored or self.key).backup != self.key.backup
        )
        if wanted.key_file is None:
            first, last = plan_key_files(installation, self.key, old_key)
            notice = build_notice(installation, self.key, before, is_required=wanted.forces_reminder)
            if not notice and exists(installation.key_notice):
                notice = installation.key_notice.read_text("utf-8").splitlines()
        else:
            first, last, notice = plan_key_file(wanted.key_file, self.key, old_key), [], []
        self.plan.after_success = partial(installation.key_notice.unlink, missing_ok=True)
        if first or changes or last or notice:
            details = [line for each in (*first, *changes, *last) for line in each.description]
            write = partial(self._write, first, notice, [*changes, *last], needs_restart=needs_restart)
            self.plan.add(f"Write the files in {installation.folder}", write, details)
        # A host that joins takes its receivers from the key, and may have no way out to them.
        inherited = {} if exists(installation.watch_variables) else self.key.watch_variables
        return PlannedFiles(needs_restart, {**inherited, **wanted.receivers})

    def _move_first_directory(self, old_node: NodeSpec) -> dict[str, str | None]:
        """Returns the settings that replace the old metadata directory with the directory that `--data` names.

        The other log directories stay in log.dirs.
        """
        if old_node.data == self.node.data:
            return {}
        config = load_config(self.installation)
        old, new = config.metadata_log_dir, str(self.node.data)
        return {
            "log.dirs": ",".join(dict.fromkeys(new if each == old else each for each in config.log_dirs)),
            "metadata.log.dir": new if config.original.get("metadata.log.dir") else None,
        }

    def _plan_generated_files(
        self, old_node: NodeSpec, old_key: ClusterKey, wanted: WantedFiles, variables: Mapping[str, str | None]
    ) -> list[FileChange]:
        installation = self.installation
        key = self.key
        authority = key.authority
        changes = []
        has_new_ca = old_key.ca_certificate != key.ca_certificate or not installation.trusts(key)
        if has_new_ca:  # The key of the present passwords may have been overwritten, and all of them must change.
            old_key = replace(old_key, ca_private_key=b"")
        for store, name, host in (
            (installation.node_store, NODE_NAME, self.node.host),
            (installation.admin_store, ADMIN_USER, None),
        ):
            if not (exists(store) and authority.has_issued(store.read_bytes(), host)):
                changes += plan_content(store, authority.issue(name, host), FOR_SERVICE)
        changes += plan_content(installation.admin_password, f"{key.derive_password(ADMIN_USER)}\n", FOR_SERVICE)
        plan_file = partial(plan_settings, is_upgrade=wanted.is_upgrade)
        changes += plan_file(
            installation.node_variables, old_key.node_variables, key.node_variables, PRIVATE, variables
        )
        changes += plan_file(
            installation.watch_variables, old_key.watch_variables, key.watch_variables, PRIVATE, wanted.receivers
        )
        if installation.is_system:
            changes += plan_units(installation, old_node.data, self.node.data, is_upgrade=wanted.is_upgrade)
        for file, build, overrides in (
            (installation.admin_settings, build_admin_settings, {}),
            (installation.registry_settings, build_registry_settings, {}),
            (installation.server_settings, build_server_settings, wanted.settings),  # Last: it has `old_node`.
        ):
            before = build(installation, old_node, old_key)
            changes += plan_file(file, before, build(installation, self.node, key), FOR_SERVICE, overrides)
        # The CA is written after the passwords, so that a repeated command still sees that they have to change.
        return changes + (plan_content(installation.ca, authority.pem, PUBLIC) if has_new_ca else [])

    def _write(
        self, keys: Sequence[FileChange], notice: Sequence[str], changes: Sequence[FileChange], *, needs_restart: bool
    ) -> None:
        """Writes the cluster key, prints the reminder to save it, and then writes the generated files.

        This order ensures that the user is told to save a new backup secret before the node can use that secret.
        """
        if needs_restart:
            self.installation.write(self.installation.restart_marker, b"")
        if notice:
            self.installation.write(self.installation.key_notice, "\n".join(notice).encode(errors="backslashreplace"))
        for each in keys:
            self.installation.write(each.file.resolve(), each.content, each.mode)
        if notice:
            self.plan.remind(notice)
        if _affects(changes, (self.installation.watch_variables, UNIT_FOLDER / WATCH_UNIT)):
            self.services.watcher.stop()
        for each in changes:
            self.installation.write(each.file.resolve(), each.content, each.mode)

    def plan_format(self, directories: LogDirectories, *, founds_cluster: bool = False) -> None:
        """Plans to format the unformatted log directories.

        If the metadata directory is unformatted, the plan stops a running node before formatting. Otherwise the node
        keeps running, and does not use the new directories until it restarts. In that case the caller must request a
        restart with `WantedFiles.forces_restart`.
        """
        installation = self.installation
        words = [f"--cluster-id={self.key.cluster_id}", f"--config={installation.server_settings}"]
        if self.node.is_controller:
            words.append("--standalone" if founds_cluster else "--no-initial-controllers")

        def format_directories() -> None:
            installation.write(installation.restart_marker, b"")
            for each in directories.unformatted:
                installation.give_to_service(each)
            run_as_service(installation, "format", "--ignore-formatted", *words)

        ask_about_empty(self.plan, directories)
        text = f"Format {', '.join(map(str, directories.unformatted))} for cluster {self.key.cluster_id}"
        if self.node.data in directories.unformatted:
            self.plan_new_data(text, format_directories)
        elif directories.unformatted:
            self.plan.add(text, format_directories)

    def plan_new_data(self, text: str, fill: Callable[[], None], details: Sequence[str] = ()) -> None:
        """Adds a plan step that stops the node, and then calls `fill` to write data into its empty directories.

        `text` and `details` describe the step to the user.
        """

        def run() -> None:
            self._prepare_directories()
            fill()

        self.plan.add(text, run, details)

    def _prepare_directories(self) -> None:
        self.services.node.stop()  # systemd keeps restarting a node that has lost its disk.
        for each in list_directories(self.installation, self.node):
            self.installation.give_to_service(each)

    def plan_start(self, files: PlannedFiles, *, has_new_data: bool) -> None:
        """Adds the plan step that gets the node running:

        - A stopped node is started.
        - A running node is restarted if the changes to its files require a restart.
        - Any other running node is only checked for readiness.

        A restart waits until the node can stop without an outage. The exception is a voter in a quorum of fewer than
        three voters. Its restart always causes an outage, so there is nothing to wait for.

        Set `has_new_data` if the plan has a step from `plan_new_data`. That step stops the node, so the node counts as
        stopped here.
        """
        if has_new_data or not self.was_running:
            self.plan.add(f"Start node {self.node.id}", self.start_and_wait)
        elif files.needs_restart:
            self.plan.add(f"Restart node {self.node.id} with its new settings", self._restart_without_outage)
        else:
            self.plan.add(f"Check that node {self.node.id} is ready", self.start_and_wait)

    def _restart_without_outage(self) -> None:
        if is_node_at(self.key, str(self.node.broker_address)):
            with self.connect() as client:
                if not is_needed_for_quorum(self.node.id, observe_votes(client).voters):
                    unavoidable = Allowances(single_replica=True, min_isr_equals_replicas=True)
                    wait_until_each_can_stop(client, [self.node.id], unavoidable)
        self.start_and_wait()

    def finish_interrupted_restart(self) -> NodeSetup:
        """Finishes restarting the node, if an earlier command was interrupted during the restart.

        Starts the node if that restart left it stopped. If the node is running, waits until it responds. Continue with
        the returned `NodeSetup`, whose `was_running` is up to date.
        """
        if self.was_running:
            self.wait_until_responding(str(self.node.broker_address))
        elif exists(self.installation.restart_marker):
            self.start_and_wait()
            return NodeSetup(self.plan, self.installation, self.node, self.key)
        return self

    def start_and_wait(self) -> None:
        self.start()
        self.wait_until_responding(str(self.node.broker_address))

    def start(self) -> None:
        """Starts the node's service. A running node is restarted only if its files have changed."""
        if exists(self.installation.restart_marker):
            self.services.node.stop()
        if self.installation.is_system:
            update_unit_exceptions(self.installation, load_config(self.installation))
        self.services.node.start()
        self.installation.restart_marker.unlink(missing_ok=True)

    def start_before_others(self) -> list[str]:
        """Starts the node during a change that every host has to make, such as installing a new cluster key.

        The node may be unable to become ready until the other hosts have made the change too. So if some controllers do
        not respond yet, the method returns their addresses without waiting. Otherwise it waits until the node responds,
        and returns an empty list.
        """
        self.start()
        missing = self._find_missing(self.key.controllers)
        if not missing:
            self.wait_until_responding(str(self.node.broker_address))
        return missing

    def wait_unless_quorum_is_down(self, required: Sequence[str] = ()) -> list[str]:
        """Waits until the started node is ready, and returns an empty list.

        The node cannot become ready while the quorum has no leader, or while a controller in `required` is down. In
        these cases the method does not wait, and returns the addresses of the controllers that are down.
        """
        controllers = {*self.key.controllers, *required}
        missing = self._find_missing(controllers)
        # The key's list of controllers may be outdated, so counting those that respond would not show whether there is
        # a quorum. They are asked whether they have a leader instead.
        if missing and ({*missing} & {*required} or not has_active_controller(self.key, controllers - {*missing})):
            self._check_running()
            return missing
        self.wait_until_responding(str(self.node.broker_address))
        return []

    def _find_missing(self, controllers: Iterable[str]) -> list[str]:
        own = str(self.node.controller_address)
        if self.node.is_controller:
            self.wait_until_responding(own)
        # If this node dies now, that is a failure, and no reason to wait for the others.
        return [each for each in sorted(controllers) if each != own and not is_node_at(self.key, each)]

    def _check_running(self) -> None:
        service = self.services.node
        if not service.is_running():
            raise SetupError(f"the node has stopped. Its log ({service.log_hint}) ends:\n{service.read_last_lines()}")

    def wait_until_responding(self, address: str) -> None:
        """Waits until the node responds at `address`.

        A broker responds only once it has caught up with the metadata and serves clients.
        """
        service = self.services.node

        def find_obstacle() -> str | None:
            self._check_running()
            return (
                None if is_node_at(self.key, address) else f"the node is still starting (its log: {service.log_hint})"
            )

        wait_until_clear(find_obstacle)

    def wait_for_replicas(self, client: Client) -> None:
        node = self.node

        def find_registration_obstacle() -> str | None:
            listed = client.fresh_view().nodes.get(node.id)
            return (
                None
                if listed and listed.address == node.broker_address
                else f"the cluster does not list node {node.id}"
            )

        def find_obstacle() -> str | None:
            self.wait_until_responding(str(node.broker_address))
            own = [each for topic in all_topics(client) for each in topic.partitions if node.id in each.replicas]
            behind = sum(each.leader is not None and node.id not in each.isr for each in own)
            return (
                f"{behind} of {pluralize(len(own), 'partition')} left; Ctrl-C does not stop the copy"
                if behind
                else None
            )

        wait_until_clear(find_registration_obstacle)
        wait_until_clear(find_obstacle, timeout_s=None)
        topics = all_topics(client)
        if offline := [topic.name for topic in topics if any(each.leader is None for each in topic.partitions)]:
            warn(f"partitions of {some_of(offline)} have no leader: `barnabas doctor` says what to do")

    def plan_watcher(self, new_receivers: Mapping[str, str]) -> None:
        if self.installation.is_set_up and self.services.watcher.is_running():
            self.plan.after_failure = self.services.watcher.start
        if new_receivers:
            self.plan.add("Send the receivers a test", partial(try_receivers, self.installation, new_receivers))
        self.plan.add("Start the watcher, unless it runs", self.services.watcher.start)


def _affects(changes: Sequence[FileChange], files: Sequence[Path]) -> bool:
    """Whether the service that reads `files` must restart because of the `changes`.

    Changes to controller.quorum.bootstrap.servers are ignored, because a running node learns addresses from the quorum.
    """
    relevant = [each for each in changes if each.file in files]
    return any(each.values is None or each.values.keys() - {"controller.quorum.bootstrap.servers"} for each in relevant)
