"""Tiered storage (KIP-405): closed segments are copied to an object store, and read from there once they are gone
locally. A node without an object store imports nothing from here. Read `manager.py` first.

    manager                              schedules all work; the rest of the broker knows it as a `RemoteTier`
    metadata_topic, metadata_reader      `__remote_log_metadata`, the only list of remote segments
    copying, deletion                    the leader's work
    reading, fetches, follower_start     reads for consumers, and the start of a follower after the remote part
    storage_manager                      all access to the object store

A broker that has no object store configured may still host a tiered log. So that no remote records are lost, it never
changes that log's start offset or the leader epochs of its remote part. This has consequences:

- The broker refuses to delete records from the log or to move the log between directories, with POLICY_VIOLATION.
- It leaves a deleted topic's objects in the store.
- While it is a follower, DeleteRecords requests time out.
- It stays out of sync if it needs remote records to catch up.
"""
