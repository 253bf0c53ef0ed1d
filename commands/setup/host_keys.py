"""Finds the current cluster key among the copies that a host has or is given.

Users may overwrite `cluster.key` with an older or newer key, so it does not show the host's state. Like `--key`, it is
only a candidate. The commands keep a hidden copy of the key from which they last generated the host's files. They read
the current backup settings from the generated files.
"""

from __future__ import annotations

from collections.abc import Sequence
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
from config.backup_secret import SECRET_VARIABLE, parse_secret
from config.definition import ConfigError
from config.single_node import CLUSTER_ID_KEY


class HostKeys:
    def __init__(self, installation: Installation, given_file: Path | None = None) -> None:
        """Reads the host's cluster keys and `given_file`. Raises SetupError if there is none, or one is of another
        cluster.
        """
        self._installation = installation
        self._given_file = given_file
        self._settings = read_settings(installation.server_settings) if installation.is_set_up else {}
        self._applied = installation.read_applied_key()
        self.stored = installation.read_key()
        """The key in cluster.key."""
        self.given = None if given_file is None else _read_given(installation, given_file)
        self._check_cluster()
        self.installed = self._read_installed()
        """The cluster key that matches the host's generated files as they are now, or None."""
        self.candidates = [each for each in (self.given, self.stored, self.installed) if each is not None]

    def _check_cluster(self) -> None:
        installation, key = self._installation, self.given or self.stored
        if key is None:
            raise SetupError(f"{installation.key} does not exist: name a copy of the cluster's key with --key FILE")
        own_id = self._settings.get(CLUSTER_ID_KEY, (self.stored or key).cluster_id)
        if self.stored is not None and self.stored.cluster_id != own_id:
            raise SetupError(
                f"{installation.key} belongs to cluster {self.stored.cluster_id}, and this machine's node to cluster "
                f"{own_id}: replace it with a copy of {installation.applied_key if self._applied else 'the right key'}"
            )
        check_same_cluster(installation, key, own_id)

    def _read_installed(self) -> ClusterKey | None:
        key = self._applied or self.stored
        if key is None or not self._settings:
            return key
        stored = self.stored or key
        if self._applied is None:
            key = _remove_later_variables(key)
        # An interrupted command has applied a part of the stored key, and an older release may have applied it all.
        controllers = self._settings.get("controller.quorum.bootstrap.servers")
        if ",".join(key.controllers) != controllers == ",".join(stored.controllers):
            key = replace(key, brokers=stored.brokers, controllers=stored.controllers)
        url = self._settings.get(URL_KEY, "").strip() or None
        if url == key.backup_url:
            return key
        if url == stored.backup_url:
            return key.with_backup_of(stored)
        # An edit is newer than the applied key. Without that, the stored key may as well be a newer copy.
        revision = key.revision_of(BACKUP)
        if self._applied is not None:
            revision += 1
        elif url is None:
            revision = 0
        key = replace(key, backup_url=url, backup_secret=self._read_secret() or key.backup_secret)
        return key.with_revisions({BACKUP: revision})

    def _read_secret(self) -> str | None:
        with suppress(ConfigError):
            return parse_secret(read_settings(self._installation.node_variables).get(SECRET_VARIABLE, "")).value.hex()
        return None

    @property
    def own(self) -> ClusterKey | None:
        """The key that the host's files were generated from, with the CA of cluster.key unless that CA is older."""
        if self.stored is None or self.installed is None or is_replaced_by(self.stored, self.installed):
            return self.installed
        return self.installed.with_ca_of(self.stored)

    def choose_ca(self) -> ClusterKey:
        """Returns the key whose CA the host should use. Raises SetupError if the key from `--key` is outdated."""
        own = self.own
        if self.given is None or self._given_file is None:
            assert own is not None
            return own
        check_not_outdated(self._installation, self._given_file, self.given, own)
        return self.given

    def merge(self, base: ClusterKey, backups: Sequence[ClusterKey]) -> ClusterKey:
        """Returns the key `base`, updated with the newest alert receivers and the current backup.

        The receivers come from all of the host's keys. The backup is chosen among the keys in `backups`.
        """
        backup = choose_backup(backups, partial(read_store_state, self._installation, known=self.candidates))
        return merge_keys(base, self.candidates).with_backup_of(backup)

    def choose(self) -> ClusterKey:
        """Returns the host's current cluster key, without asking the cluster.

        If several backups are equally recent, the one that the node already uses is kept.
        """
        key, installation = self.choose_ca(), self._installation
        is_unproven = self.given is None and self._applied is None and not installation.next_key.exists()
        if is_unproven and installation.ca.exists() and not installation.trusts(key):
            raise SetupError(
                f"{installation.key} has another CA than this node. If it is the newer key, run "
                f"`{installation.format_command('replace-key', '--key', str(installation.key))}`. Otherwise replace "
                "it with the newest key"
            )
        return self.merge(key, self.candidates[::-1])


def _remove_later_variables(key: ClusterKey) -> ClusterKey:
    """Returns the key without any backup credentials and alert receivers that were set by a release after 0.6.0.

    Use it for a host whose files were generated by 0.6.0 or earlier. On such a host, these values can only have come
    from a copied key, so the files do not contain them yet.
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
