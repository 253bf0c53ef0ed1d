"""The cluster's metadata: committed records, replayed into immutable images. Read `image.py` first, then `loader.py`.

    committed batch -> loader.py -> delta.py -> image.py -> publishers, in one fixed order (publishers.py)

Every node keeps the same image. The active controller bases its decisions on a speculative image. That image includes
the controller's appended but uncommitted records too. A snapshot is applied as a delta, just like a batch. The
snapshot's delta removes everything that is missing from the snapshot. A single node runs the same code with a quorum of
one.
"""
