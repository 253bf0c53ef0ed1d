"""Object stores, and the objects that tiered storage keeps in them. Start reading at object_store.py. A node without an
object store imports nothing from here.

    location -> opening -> folder_store, cloud_store    the `ObjectStore` of object_store.py
    jobs                                                blocking work on a store, for the node's I/O process

Only `cloud_store` imports obstore.
"""
