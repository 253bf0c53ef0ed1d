"""Reads the backup's URL and credentials from a setup command's options, and checks the backup's store."""

from __future__ import annotations

import argparse
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from msgspec.structs import replace

from broker.process.format_command import missing_mount
from commands.setup.cluster_key import SECRET_VARIABLES, ClusterKey, count_revision
from commands.setup.host_checks import check_can_enter, check_writable, list_contents, succeeds_as
from commands.setup.installation import SERVICE_USER, Installation
from commands.setup.node_settings import load_config
from commands.setup.plan import Plan, SetupError
from commands.setup.services import STORE_PREFIXES, build_environment
from commands.setup.units import choose_user_id
from commands.terminal.rows import warn
from common.paths import is_directory
from restore.errors import RestoreError
from restore.store_access import open_retrying_store
from storage.backup import opening
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.backup.points import BACKUP_ID, DATA, METADATA, POINTS, PointHeader
from storage.backup.secret_check import BackupSecretError, check_secret
from storage.block_devices import is_same_disk
from storage.files import DiskFiles
from storage.remote.errors import CorruptObjectError, InvalidLocationError, ObjectNotFoundError, StoreError
from storage.remote.location import StoreLocation, parse_url
from storage.remote.object_store import ObjectStore


def apply_backup_options(key: ClusterKey, options: argparse.Namespace) -> ClusterKey:
    """Returns the cluster key, updated with any backup URL and credentials from the command line or the environment."""
    given: str | None = getattr(options, "backup", None)
    url = given or key.backup_url
    if url is None:
        if options.backup_credentials:
            raise SetupError("--backup-credentials needs a backup: add --backup URL to `barnabas init`")
        return key
    prefix = STORE_PREFIXES.get(_parse(url).scheme)
    variables = key.backup_variables
    if options.backup_credentials:
        variables = options.credentials
        if not variables:
            raise SetupError(f"{options.backup_credentials} has no line such as AWS_ACCESS_KEY_ID=...")
        _check_names(options.backup_credentials, variables, prefix)
        variables = {name: value for name, value in variables.items() if name not in SECRET_VARIABLES}
    elif given and prefix and not variables:
        variables = {name: value for name, value in os.environ.items() if name.startswith(prefix)}
    if "AWS_SESSION_TOKEN" in variables:
        raise SetupError(
            "credentials with AWS_SESSION_TOKEN expire: give permanent ones with --backup-credentials FILE"
        )
    return count_revision(key, replace(key, backup_url=url, backup_variables=variables))


def _check_names(file: Path, variables: dict[str, str], prefix: str | None) -> None:
    """Checks the variable names in a file with object store credentials.

    Warns if no name begins with `prefix`. Raises SetupError if the file has only one of the two AWS key variables.
    Without this check, the object store's client would ignore a misspelt name, and silently fall back to the machine's
    cloud role.
    """
    if prefix and not any(name.startswith(prefix) for name in variables):
        warn(f"{file} has no credentials for this store: their names begin with {prefix}")
    missing = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} - variables.keys()
    if len(missing) == 1:
        raise SetupError(f"{file} lacks a line for {missing.pop()}")


def _parse(url: str) -> StoreLocation:
    try:
        return parse_url(url)
    except InvalidLocationError as error:
        raise SetupError(f"the backup's URL cannot be used: {error}") from None


def find_folder(key: ClusterKey) -> Path | None:
    """Returns the folder of a `file://` backup, or None if no backup is configured or it is in a cloud bucket."""
    location = _parse(key.backup_url) if key.backup_url else None
    return Path(location.bucket) if location is not None and location.scheme == "file" else None


@contextmanager
def open_backup(installation: Installation, key: ClusterKey) -> Iterator[ObjectStore]:
    with open_raw_store(installation, key) as store:
        yield opening.open_backup(store, key.secret)


@contextmanager
def open_raw_store(installation: Installation, key: ClusterKey) -> Iterator[ObjectStore]:
    """Opens the backup's object store without the encryption layer, and turns the store's errors into SetupError.

    The store is opened with the node's environment variables, not with those of the user who runs the command.
    Otherwise a check could pass with the user's credentials, although the node's credentials do not work.
    """
    assert key.backup_url is not None
    if (folder := find_folder(key)) is not None and not is_directory(folder):
        raise SetupError(f"the backup's folder {folder} does not exist: mount or create it")
    try:
        with use_node_environment(installation, key.backup_variables):
            yield open_retrying_store(_parse(key.backup_url))
    except RestoreError as error:
        raise SetupError(str(error)) from None
    except BackupSecretError as error:
        raise SetupError(_describe_secret_error(key, error)) from None
    except (StoreError, BackupFormatError) as error:
        hint = "" if folder else ". `barnabas init` takes the store's keys with --backup-credentials FILE"
        raise SetupError(f"the backup at {key.backup_url} cannot be read: {error}{hint}") from None


def _describe_secret_error(key: ClusterKey, error: BackupSecretError) -> str:
    if key.backup_secret is None:
        cause = "the backup is encrypted, and its secret is missing from this key"
    else:
        cause = str(error)
    return (
        f"this key does not fit the backup at {key.backup_url}: {cause}. Use the key of that backup, as a running node "
        "has it, or choose an empty URL for a new backup"
    )


def find_secret_problem(installation: Installation, key: ClusterKey) -> str | None:
    """Returns an error message if the cluster key's backup secret does not match the stored backup, or else None.

    Raises SetupError if the store cannot be read.
    """
    with open_backup(installation, key) as store:
        try:
            check_secret(store)
        except BackupSecretError as error:
            return _describe_secret_error(key, error)
    return None


def is_empty(installation: Installation, key: ClusterKey) -> bool:
    """Whether the object store at the cluster key's backup URL has no backup data at all, from any cluster."""
    with open_backup(installation, key) as store:
        if any(next(store.list(prefix), None) for prefix in (POINTS, METADATA, DATA)):
            return False
        try:
            store.get(BACKUP_ID)
        except (ObjectNotFoundError, CorruptObjectError, BackupSecretError) as error:
            return isinstance(error, ObjectNotFoundError)
    return False


@contextmanager
def use_node_environment(installation: Installation, variables: Mapping[str, str]) -> Iterator[None]:
    own = dict(os.environ)
    _set_environment(build_environment(installation, variables))
    try:
        yield
    finally:
        _set_environment(own)


def _set_environment(variables: dict[str, str]) -> None:
    os.environ.clear()
    os.environ.update(variables)


def read_latest_point(installation: Installation, key: ClusterKey) -> PointHeader | None:
    """Returns the header of the newest backup point, or None if the backup has no points yet.

    Raises SetupError if the store cannot be read, or if it holds the backup of another cluster.
    """
    with open_backup(installation, key) as store:
        check_secret(store)
        latest = Chain(store).latest()
    if latest is not None and latest.cluster_id != key.cluster_id:
        raise SetupError(
            f"{key.backup_url} has the backup of another cluster, {latest.cluster_id}. If that still runs, add this "
            "machine with `barnabas join`. If it is lost, run `barnabas init HOST --restore --key FILE` with its key. "
            "For a new cluster, choose another URL"
        )
    return latest


def plan_folder_access(plan: Plan, installation: Installation, key: ClusterKey) -> None:
    """Makes sure that the service user can write to the folder of a `file://` backup.

    If the folder is unwritable and empty, a step that changes its owner is added to the plan. If it is unwritable and
    has contents, SetupError is raised.
    """
    folder = find_folder(key)
    user_id = choose_user_id(installation, key.user_id)
    if folder is None:
        return
    if user_id is None:
        check_writable(folder)
    elif not succeeds_as(user_id, ["test", "-w", str(folder)]):
        check_can_enter(user_id, folder.parent)
        if list_contents(folder):
            raise SetupError(
                f"the user {SERVICE_USER}, with id {user_id} on this machine, cannot write to {folder}. It needs the "
                f"same id on all nodes. If no other node uses the folder, run `chown -R {user_id} {folder}`"
            )
        plan.add(f"Give {folder} to the user {SERVICE_USER}", lambda: installation.give_to_service(folder))


def describe_folder_risk(installation: Installation, key: ClusterKey) -> list[str]:
    """Returns warning lines if a `file://` backup is on the same disk as the data, or if the backup's disk is not
    mounted.
    """
    folder = find_folder(key)
    if folder is None:
        return []
    lines = []
    config = load_config(installation)
    directories = [installation.folder / each for each in (*config.log_dirs, config.metadata_log_dir)]
    if any(is_same_disk(folder, each) for each in directories):
        lines += [
            f"Backup    {folder} is on the same disk as the data: if that disk fails, both are lost. Run `init`",
            "          again with --backup URL, for a bucket or a folder that another machine serves.",
        ]
    if place := missing_mount(DiskFiles(), str(folder.resolve())):
        lines.append(f"Backup    {place} is in /etc/fstab, but is not mounted, so the backup does not reach that disk.")
    return lines
