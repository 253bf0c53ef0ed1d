"""The names of the files that Barnabas adds to log directories, to the folders of logs, and to object stores.

Apache Kafka ignores unknown files in a log directory, but refuses to start if it finds an unknown folder. So Barnabas
adds a folder there only while Kafka must not start.
"""

from typing import Final

RESERVE_FILE: Final = ".reserve"
RESTORE_GENERATION: Final = "restore-generation"
RESTORE_IN_PROGRESS: Final = "restore-in-progress"
SHARED_REMOTE_SEGMENTS: Final = "shared-remote-segments"
MIGRATED_META_PROPERTIES: Final = "meta.properties.migrated"
MIGRATION_DONE: Final = "migrated-metadata"
LAST_ROSTER: Final = "barnabas-roster.json"
REPAIR_ARCHIVE_PREFIX: Final = "fsck-"
BACKUP_STORE: Final = "backup-store"
TIERED_STORE: Final = "tiered-store"
TIERED_STORE_ID_PREFIX: Final = ".barnabas-store-"
"""The name prefix of a file that identifies which object store is used for tiered storage.

The rest of the name is the cluster id.
"""
RUN_STATE: Final = "barnabas-run.json"
JOURNAL_FOLDER: Final = "barnabas.journal"
KEPT_JOURNAL_PREFIX: Final = "kept-journal-"
NEEDED_FEATURE_PREFIX: Final = "barnabas.needs."
"""The name prefix of a folder with which a later release says that a log directory needs one of its features."""
LAST_RUN: Final = "barnabas-clock.json"
SEGMENT_MANIFEST: Final = "barnabas-segments"
SCRUB_STATE: Final = "barnabas-scrub.json"
WATCHED_GROUPS: Final = "barnabas-groups.json"
DELETED_USERS: Final = "barnabas-users.json"
TIME_SERIES: Final = "barnabas-series"
AUDIT_HISTORY: Final = "barnabas-audit"
LOST_METADATA_END: Final = "lost-metadata-end"
HISTORY_CHOICE: Final = "history-choice.json"
OUTDATED_VOTER: Final = "outdated-voter"
KEPT_METADATA: Final = "kept-metadata.log"
HISTORY_EXPORT: Final = "kept-history.export"
DAMAGED_METADATA_PREFIX: Final = "damaged-metadata-"
REPLACED_SEGMENT_SUFFIX: Final = "replaced.deleted"
COMMITTED_METADATA_END: Final = ".barnabas-committed"
"""The name of the file that stores a lower bound of the metadata log's committed offset. The file is in that log's
folder.

rsync copies files in name order. The name begins with a dot, so that rsync copies this file before the segments. Even
if the node is running, the copied segments then have all records below the stored offset.
"""
REMOVED_TOMBSTONES: Final = "barnabas-removed-tombstones"
LEFTOVER_PREFIX: Final = "leftover-"
BACKUP_MOVED: Final = "moved-to"
"""The name of the file that a cluster leaves in its old backup location when the backup moves. The file holds the
backup's new URL.
"""
