"""Defines the format of a cluster's backup in an object store, which every later release must be able to read. Start
reading at points.py.

    points/NUMBER      a backup point: the committed state of the whole cluster at one instant (points.py)
    data/NUMBER-ID     record batches of many partitions, as the logs have them (data_objects.py)
    metadata/NUMBER-ID the records of a metadata image (encoding.py)
    backup-id          a random id, by which brokers check that they still see the same store; no restore needs it

Points are numbered without gaps and written only if absent, so two writers cannot both continue a backup. A point is
written after the objects that it lists, and an object belongs to the backup only once a point lists it. A full point
lists everything; the others list the changes since the point before (state.py). `chain.py` reads them from a store.

The NUMBER in the key of a data or metadata object is the number of the first point that may list the object. So expiry
can tell an abandoned object from an upload in progress without relying on a clock.

An encrypted backup has the same objects, each inside an envelope (envelope.py, encrypted_store.py). `opening.py` gives
all other code a store of plain objects, and `secret_check.py` tells a wrong secret from damage.
"""
