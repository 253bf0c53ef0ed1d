"""Finds the current cluster key among the copies that are stored on a host or given with `--key`.

The file `cluster.key` does not show which key the host is using, because users may overwrite it with an older or a
newer key. So that file is only a candidate, like the key from `--key`.

Two other sources show what the host is using. One is a hidden copy of the key, which the setup commands write whenever
they generate the host's configuration files. The other source is the configuration files themselves. A cluster key
includes the backup settings, and those files show which backup settings are in use.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from commands.setup.backup_moves import read_store_state
from commands.setup.cluster_key import BACKUP, CREDENTIALS, FIRST_TIME_REVISION, ClusterKey, read_key
from commands.setup.file_changes import read_settings
from commands.setup.installation import Installation
from commands.setup.plan import SetupError
from commands.setup.rules.backups import URL_KEY, choose_backup
from commands.setup.rules.keys import check_not_outdated, check_same_cluster, is_replaced_by, merge_keys
from commands.terminal.rows import warn
from common.paths import exists
from config.backup_secret import SECRET_VARIABLE, parse_secret
from config.definition import ConfigError
from config.single_node import CLUSTER_ID_KEY


class HostKeys:
    """The versions of the cluster key on a host: from `--key`, from cluster.key, and from the hidden .applied.key."""

    def __init__(self, installation: Installation, given_file: Path | None = None, *, is_restore: bool = False) -> None:
        """Reads the cluster keys stored on the host, and the key in `given_file` (`--key`).

        Raises SetupError if there is no key, or if a key belongs to another cluster. Also raises SetupError if the key
        in `given_file` has an older CA than the host's own key, except during a restore (`is_restore`).
        """
        settings = read_settings(installation.server_settings) if installation.is_set_up else {}
        applied, stored = installation.read_applied_key(), installation.read_key()
        given = None if given_file is None else _read_given(installation, given_file)
        key = given or stored
        if key is None:
            raise SetupError(f"{installation.key} does not exist: name a copy of the cluster's key with --key FILE")
        own_id = settings.get(CLUSTER_ID_KEY, (stored or key).cluster_id)
        if stored is not None and stored.cluster_id != own_id:
            raise SetupError(
                f"{installation.key} belongs to cluster {stored.cluster_id}, and this machine's node to cluster "
                f"{own_id}: replace it with a copy of {installation.applied_key if applied else 'the right key'}"
            )
        check_same_cluster(installation, key, own_id)
        self._installation = installation
        self._is_unproven = given is None and applied is None
        self.installed = installed = _find_installed(stored, applied, settings, self._read_secret)
        """The cluster key that matches the host's current configuration files, or None if the host stores no key."""
        self.own = installed
        """The cluster key that the host would use if `--key` were not given.

        This is `installed`, but with the certificate authority (CA) from the file cluster.key. If that file is missing
        or has an older CA, this is `installed` unchanged.
        """
        if stored is not None and installed is not None and not is_replaced_by(stored, installed):
            self.own = installed.with_ca_of(stored)
        self.base = given or self.own or key
        """The key whose CA the host should use: the key from `--key` if there is one, and otherwise the host's own key
        (`own`).
        """
        self.candidates = [each for each in (given, stored, installed) if each is not None]
        if given_file is not None and not is_restore:
            check_not_outdated(installation, given_file, key, self.own)

    def _read_secret(self) -> str | None:
        with suppress(ConfigError):
            return parse_secret(read_settings(self._installation.node_variables).get(SECRET_VARIABLE, "")).value.hex()
        return None

    def merge(self, base: ClusterKey, backups: Sequence[ClusterKey]) -> ClusterKey:
        """Returns the cluster key `base`, updated with the newest alert receivers and the current backup settings.

        The alert receivers are merged from all cluster keys in `self.candidates`.

        The cluster keys in `backups` may name different backups. `choose_backup` decides which backup is the current
        one, and the result gets that backup's URL, secret and credentials.
        """
        backup = choose_backup(backups, partial(read_store_state, self._installation, known=self.candidates))
        return merge_keys(base, self.candidates).with_backup_of(backup)

    def choose(self) -> ClusterKey:
        """Returns the host's current cluster key, without asking the cluster.

        A cluster key includes a backup URL, and the copies of the key on this host may have different URLs. If nothing
        shows which URL is the newest, the result has the URL that the node already uses.
        """
        key, installation = self.base, self._installation
        is_unproven = self._is_unproven and not exists(installation.next_key)
        if is_unproven and exists(installation.ca) and not installation.trusts(key):
            raise SetupError(
                f"{installation.key} has another CA than this node. If it is the newer key, run "
                f"`{installation.format_command('replace-key', '--key', str(installation.key))}`. Otherwise replace "
                "it with the newest key"
            )
        return self.merge(key, self.candidates[::-1])


def _find_installed(
    stored: ClusterKey | None,
    applied: ClusterKey | None,
    settings: Mapping[str, str],
    read_secret: Callable[[], str | None],
) -> ClusterKey | None:
    """Reconstructs the cluster key that the node is configured with, from the `settings` in its server.properties.

    `applied` is the key that was last used to generate the node's files. `stored` is the key in cluster.key. The result
    is based on `applied`, or on `stored` if `applied` is None.

    The result always has the backup URL from `settings`. If neither key has that URL, the backup secret comes from
    `read_secret`, which reads node.env. The URL can differ from both keys if, for example, the user has edited
    server.properties.
    """
    key = applied or stored
    if key is None or not settings:
        return key
    stored = stored or key
    if applied is None:
        key = _remove_later_variables(key)
    # An interrupted command has applied a part of the stored key, and an older release may have applied it all.
    controllers = settings.get("controller.quorum.bootstrap.servers")
    has_stored_controllers = controllers == ",".join(stored.controllers)
    if has_stored_controllers and controllers != ",".join(key.controllers):
        key = replace(key, brokers=stored.brokers, controllers=stored.controllers)
    url = settings.get(URL_KEY, "").strip() or None
    if url == key.backup_url:
        return key
    if url == stored.backup_url:
        return key.with_backup_of(stored)
    # An edit is newer than the applied key. Without that, the stored key may as well be a newer copy.
    revision = key.revision_of(BACKUP)
    if applied is not None:
        revision += 1
    elif url is None:
        revision = 0
    key = replace(key, backup_url=url, backup_secret=read_secret() or key.backup_secret)
    return key.with_revisions({BACKUP: revision})


def _remove_later_variables(key: ClusterKey) -> ClusterKey:
    """Returns `key` without any backup credentials or alert receivers that were set by a release newer than 0.6.0.

    Call this if release 0.6.0 or older has generated the host's configuration files. Those files cannot contain values
    from a newer release. But the key can contain such values, if the user has copied the key from another host.
    Removing the values makes the key match the files.
    """
    later = {part for part, revision in key.revisions.items() if revision >= FIRST_TIME_REVISION}
    if CREDENTIALS in later:
        key = replace(key, backup_variables={}).with_revisions({CREDENTIALS: 0})
    return replace(key, watch_variables={name: each for name, each in key.watch_variables.items() if name not in later})


def _read_given(installation: Installation, file: Path) -> ClusterKey:
    key = read_key(file)
    if file.stat().st_mode & 0o044 and file.resolve() != installation.key.resolve():
        warn(f"other users may be able to read {file}, which grants full access to the cluster: delete it afterwards")
    return key
