"""Works out what a change will do, before it is made. The commands, `apply`, the console and the finish of a migration
all print the sentences of this package, and ask where it says so.

| change | function |
|---|---|
| deleting topics | `topics.predict_topic_deletion` |
| trimming or emptying topics | `topics.plan_trim`, then `topics.predict_trim` |
| trimming what has been read | `read_records.find_read_records`, then `read_records.predict_read_trim` |
| the settings of topics, a broker or the cluster | `settings.predict_settings` |
| adding partitions | `partitions.predict_moved_keys` |
| moving or deleting the offsets of groups | `offsets.predict_moves`, `offsets.predict_deletions` |

Those about records return `deletions.Deletions`. Nothing here changes the cluster, and all of it works on Apache Kafka,
except for the times of a topic's last write and read. What cannot be read is reported as unknown, never as
harmless.

A *loss* is a range of offsets at the start of a partition, from which a change deletes records. A *reader* is a group
or a queue (share group) with offsets in a topic. Records are counted by their offsets, so the numbers include
transaction markers and the gaps that compaction has left.
"""
