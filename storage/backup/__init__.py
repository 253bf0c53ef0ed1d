"""Defines the format of a cluster's backup in an object store, which every later release must be able to read. Start
reading at points.py.

    points/NUMBER      a backup point: the committed state of the whole cluster at one instant (points.py)
    data/NUMBER-ID     record batches of many partitions, as the logs have them (data_objects.py)
    metadata/NUMBER-ID the records of a metadata image (encoding.py)
    backup-id          a random id, by which brokers check that they still see the same store; no restore needs it

Points are numbered without gaps, and a point is written only if its number is still free. So if two writers try to
continue a backup, they compete for the same number, and one of them fails. A point is written after the objects that it
lists, and an object belongs to the backup only once a point lists it. A full point lists everything; the others list
the changes since the point before (state.py). `chain.py` reads the points from a store.

The NUMBER in the key of a data or metadata object is the point for which the object was uploaded. When old points
expire, the objects that no remaining point lists can be deleted. But a new object is unlisted too, until its point has
been written. NUMBER protects such new objects without relying on a clock. For example, as long as point 20 is the
oldest remaining point, no object with a NUMBER above 20 is deleted.

An encrypted backup has the same objects, each inside an envelope (envelope.py, encrypted_store.py). `opening.py` gives
all other code a store of plain objects, and `secret_check.py` decides whether an unreadable object is damaged or the
encryption secret is wrong.
"""
