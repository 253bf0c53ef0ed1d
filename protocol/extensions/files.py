"""The names of the files that Barnabas adds to log directories, to the folders of logs, and to object stores.

Beside the partitions' folders, Barnabas adds only plain files. Apache Kafka ignores unknown files in a log directory,
but refuses to start if it finds an unknown folder.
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
"""The prefix of a marker file's name. The cluster id follows the prefix.

The marker file identifies the object store that tiered storage uses.
"""
RUN_STATE: Final = "barnabas-run.json"
SEGMENT_MANIFEST: Final = "barnabas-segments"
SCRUB_STATE: Final = "barnabas-scrub.json"
WATCHED_GROUPS: Final = "barnabas-groups.json"
TIME_SERIES: Final = "barnabas-series"
LOST_METADATA_END: Final = "lost-metadata-end"
HISTORY_CHOICE: Final = "history-choice.json"
OUTDATED_VOTER: Final = "outdated-voter"
KEPT_METADATA: Final = "kept-metadata.log"
HISTORY_EXPORT: Final = "kept-history.export"
DAMAGED_METADATA_PREFIX: Final = "damaged-metadata-"
REPLACED_SEGMENT_SUFFIX: Final = "replaced.deleted"
COMMITTED_METADATA_END: Final = ".barnabas-committed"
"""The file in the metadata log's folder that stores a lower bound of the committed offset.

The name begins with a dot for the sake of rsync, which copies files in name order. So rsync copies this file first, and
the segments later. Even if the node is running, the copied segments then have all records below the stored offset.
"""
REMOVED_TOMBSTONES: Final = "barnabas-removed-tombstones"
LEFTOVER_PREFIX: Final = "leftover-"
BACKUP_MOVED: Final = "moved-to"
"""The name of the file that a cluster leaves in its old backup location when the backup moves. The file holds the
backup's new URL.
"""
