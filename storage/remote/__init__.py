"""Object stores, and the objects that tiered storage keeps in them. Start reading at object_store.py. A node without an
object store imports nothing from here.

- `object_store.py` defines the interface `ObjectStore`. `folder_store.py` and `cloud_store.py` implement it.
- `location.py` describes a store's address, and `opening.py` opens the store at that address.
- `jobs.py` has the blocking work on a store, which the node runs in its I/O process.

Only `cloud_store` imports obstore.
"""
