"""Writes and reads the marker that says a backup has moved to another URL.

The cluster key, a file that the user saves for restores, contains the backup's URL. Suppose that the cluster switches
to a new URL, and the user later restores with a key that was saved before the switch. That would restore outdated
records from the old backup. To prevent this, the old backup gets a marker: a file that holds the new URL.

The current backup has no marker. Only the setup commands write markers. No marker is written by a read-only restore, or
by a restore into a fork (a separate copy of the cluster).

A marker is normally encrypted with the old backup's secret. The command may lack that secret, for example after the
cluster was restored from an earlier backup. The command then writes the marker unencrypted.

Without the secret, the command cannot check which cluster owns the backup at the old URL. That backup might belong to
another cluster by now. So an unencrypted marker has this cluster's id on a second line, and a cluster with a different
id ignores the marker.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from commands.setup.backup_store import find_secret_problem, is_empty, open_backup, open_raw_store
from commands.setup.cluster_key import ClusterKey
from commands.setup.installation import Installation
from commands.setup.plan import SetupError
from commands.setup.rules.backups import StoreState
from commands.terminal.rows import warn
from protocol.extensions.files import BACKUP_MOVED
from storage.backup.chain import Chain
from storage.backup.envelope import read_secret_id
from storage.remote.errors import ObjectNotFoundError

MOVES_MAX: Final = 16
"""The maximum number of backup moves to follow. If a backup has moved several times, each "backup has moved" marker
leads to a store with the next marker.
"""


def read_marker(installation: Installation, key: ClusterKey) -> str | None:
    """Returns the new URL from the "backup has moved" marker in the key's backup store, or None without a marker.

    Raises SetupError if the store cannot be read.
    """
    with open_raw_store(installation, key) as store:
        try:
            data = store.get(BACKUP_MOVED)
        except ObjectNotFoundError:
            return None
    if read_secret_id(data):
        with open_backup(installation, key) as store:
            data = store.get(BACKUP_MOVED)
    url, _, cluster_id = data.decode(errors="replace").partition("\n")
    return url if cluster_id in ("", key.cluster_id) else None


def read_store_state(installation: Installation, key: ClusterKey, known: Sequence[ClusterKey]) -> StoreState:
    try:
        if find_secret_problem(installation, key):
            return StoreState(has_other_secret=True)
    except SetupError:
        return StoreState()
    return StoreState(later_urls=[each.backup_url for each in follow_markers(installation, key, known)])


def follow_markers(installation: Installation, key: ClusterKey, known: Sequence[ClusterKey]) -> Iterator[ClusterKey]:
    """Follows a backup's moves from the URL in `key`, and yields a `ClusterKey` for each new URL.

    Each former backup has a marker that names the next URL. The iteration ends at a missing or unreadable marker. If a
    cluster key in `known` has one of these URLs, that key supplies the secret and credentials for that URL.
    """
    seen = {key.backup_url}
    with suppress(SetupError):
        while len(seen) <= MOVES_MAX and (url := read_marker(installation, key)) and url not in seen:
            seen.add(url)
            key = next((each for each in known if each.backup_url == url), replace(key, backup_url=url))
            yield key


def check_not_moved(installation: Installation, key: ClusterKey, known: Sequence[ClusterKey]) -> None:
    if url := read_marker(installation, key):
        urls = [url, *(each.backup_url for each in follow_markers(installation, key, known))]
        raise SetupError(
            f"the backup has moved to {urls[-1]} since this key was saved. Use a newer key, or name the backup to "
            f"restore with --backup URL. This key's own, which lacks any later records, is at {key.backup_url}"
        )


def list_left_backups(installation: Installation, key: ClusterKey, known: Sequence[ClusterKey]) -> list[ClusterKey]:
    """Returns the cluster's former backups. Each is represented by a `ClusterKey` with that backup's URL.

    The search starts at the backup URLs in `key` and `known`, and follows any "backup has moved" markers from there.
    The current backup, whose URL is in `key`, is left out.
    """
    named = {each.backup_url: each for each in (*known, key) if each.backup_url}
    later = {each.backup_url: each for start in named.values() for each in follow_markers(installation, start, known)}
    return [each for url, each in (later | named).items() if url != key.backup_url]


def record_move(installation: Installation, key: ClusterKey, left: Sequence[ClusterKey]) -> None:
    """Records that the backup has moved to the URL in `key`.

    The argument `left` lists the backups that the cluster no longer uses, each as a cluster key. Each of those backups
    gets a marker with the new URL. Any marker at the new URL is removed.
    """
    for old in left:
        try:
            _write_marker(installation, old, str(key.backup_url))
        except SetupError as error:  # The old store's failure may be the reason for the move.
            warn(f"older copies of the key would restore the outdated backup, which cannot be marked as such: {error}")
    with open_raw_store(installation, key) as store:  # Last, because two URLs may name one store.
        store.delete([BACKUP_MOVED])


def _write_marker(installation: Installation, old: ClusterKey, url: str) -> None:
    text = url.encode(errors="backslashreplace")
    if is_empty(installation, old) or find_secret_problem(installation, old):
        with open_raw_store(installation, old) as store:
            store.put(BACKUP_MOVED, [text, b"\n", old.cluster_id.encode()])
        return
    with open_backup(installation, old) as store:
        latest = Chain(store).latest()
        if latest is None or latest.cluster_id == old.cluster_id:
            store.put(BACKUP_MOVED, [text])
