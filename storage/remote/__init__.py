"""Object stores, and the objects that tiered storage keeps in them. Start reading at object_store.py. A node without an
object store imports nothing from here.

- `object_store.py` defines the interface `ObjectStore`. `folder_store.py` and `cloud_store.py` implement it.
- `location.py` describes a store's address, and `opening.py` opens the store at that address.
- `jobs.py` defines the blocking operations on a store. The node runs them in its I/O process.

Only `cloud_store` imports obstore.
"""
