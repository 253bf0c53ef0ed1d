"""Decides which backup is the current one, when a host's cluster keys and configuration files name different backups.

The rules are tried in this order:

1. The backup that the running nodes use wins.
2. A backup loses if the secret in its cluster key does not open it.
3. Backup A loses if it has moved to backup B, and B is a candidate too. A move leaves a "backup has moved" marker in
   the old object store.
4. The backup with the highest revision number in its cluster key wins. This is the last resort, because revision
   numbers depend on the hosts' clocks.

A backup's URL and secret are always taken from the same cluster key.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from commands.setup.cluster_key import BACKUP, CREDENTIALS, ClusterKey
from commands.setup.plan import SetupError
from protocol.extensions.broker_backup import SECRET_ID_KEY

URL_KEY: Final = "barnabas.backup.url"


class StoreState(NamedTuple):
    """Any signs, read from the object store, that a cluster key file names an outdated backup.

    There are two signs of an outdated backup: the backup needs a different secret than the key has, or the backup has
    moved. An unreadable store shows neither sign, because an outage does not prove that the backup is outdated.
    """

    has_other_secret: bool = False
    later_urls: Sequence[str | None] = ()
    """The URLs to which the backup has moved, in order, according to the "backup has moved" markers in the stores."""


class ReportedBackup(NamedTuple):
    """The backup URL and secret id that a running node reports."""

    url: str | None
    secret_id: str | None
    """The id of the node's backup secret, or an empty string if the backup is not encrypted.

    None if the node makes no backup.
    """

    def matches(self, key: ClusterKey) -> bool:
        return self.url == key.backup_url and self.secret_id in (None, key.secret_id)


def read_reported(settings: Mapping[str, str]) -> ReportedBackup:
    return ReportedBackup(settings.get(URL_KEY) or None, settings.get(SECRET_ID_KEY))


def select_running(keys: Sequence[ClusterKey], running: Sequence[ReportedBackup]) -> list[ClusterKey]:
    """Returns the cluster keys whose backup URL and secret are in use on a running node.

    A cluster key is the file that a machine needs to join or restore the cluster. The returned keys can name different
    backups, if only some nodes have switched to a new backup.

    If no key matches, this function copies the newest key, and puts the nodes' backup URL into the copy. It returns a
    list with just that copy, or raises SetupError in these cases:

    - The copy has the wrong secret for the backup.
    - The backup is in a bucket. The copy's credentials might not be valid for that bucket.
    """
    if matching := [key for key in keys if any(each.matches(key) for each in running)]:
        return matching
    newest = max(keys, key=lambda key: key.revision_of(BACKUP))
    backup = next((each for each in running if each.url), running[0])
    moved = replace(newest, backup_url=backup.url)
    if not backup.matches(moved):
        cause = "whose secret is missing from this key" if backup.secret_id else "without this key's encryption"
    elif backup.url and not backup.url.lower().startswith("file:"):  # A bucket may need other credentials.
        cause = "and this key is older"
    else:
        return [moved]
    raise SetupError(f"the cluster backs up to {backup.url}, {cause}: copy the key from a running node, and add --key")


def choose_backup(keys: Sequence[ClusterKey], read_state: Callable[[ClusterKey], StoreState]) -> ClusterKey:
    """Decides which of the backups named in the cluster keys is the current one.

    Returns a key that names this backup. If several keys name it, the key with the newest credentials is returned. If
    the rules cannot decide between backups, the backup that comes first in `keys` wins.
    """
    candidates = []
    for backup in dict.fromkeys(each.backup for each in keys):
        same = [each for each in keys if each.backup == backup]
        key = max(same, key=lambda each: each.revision_of(CREDENTIALS))
        candidates.append(key.with_revisions({BACKUP: max(each.revision_of(BACKUP) for each in same)}))
    if len(candidates) == 1:
        return candidates[0]

    def rank(key: ClusterKey) -> tuple[bool, bool, int]:
        # A missing marker proves nothing: the store may have been unreachable when the cluster left it.
        state = read_state(key) if key.backup_url else StoreState()
        is_superseded = any(each.backup_url in state.later_urls for each in candidates)
        return not state.has_other_secret, not is_superseded, key.revision_of(BACKUP)

    return max(candidates, key=rank)
