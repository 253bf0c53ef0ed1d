"""Tiered storage (KIP-405): closed segments are copied to an object store, and read from there once they are gone
locally. A node without an object store imports nothing from here. Read `manager.py` first.

    manager                              schedules all work; the rest of the broker knows it as a `RemoteTier`
    metadata_topic, metadata_reader      `__remote_log_metadata`, the only list of remote segments
    copying, deletion                    the leader's work
    reading, fetches                     reads for consumers
    follower_start                       lets a follower skip the records that are only in the object store
    storage_manager                      all access to the object store

A broker may host a tiered log without having an object store configured. To protect the remote records, such a broker
never changes the log start offset or the leader epochs of the remote records. This has consequences:

- As the leader, the broker rejects DeleteRecords requests with POLICY_VIOLATION.
- As a follower, the broker does not adopt the leader's new log start offset. DeleteRecords requests to the leader then
  time out.
- The broker refuses to move the log between directories, with POLICY_VIOLATION.
- When a topic is deleted, the broker leaves its objects in the store.
- The broker's replica stays out of sync if it needs remote records to catch up.
"""
