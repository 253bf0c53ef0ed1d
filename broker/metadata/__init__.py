"""The cluster's metadata: committed records, replayed into immutable images. Read `image.py` first, then `loader.py`.

    committed batch -> loader.py -> delta.py -> image.py -> publishers, in one fixed order (publishers.py)

Every node keeps the same image. The controller decides on a speculative image: the committed one and everything that it
has appended. A snapshot is one more delta, which also removes everything that it does not contain. A single node runs
the same code with a quorum of one.
"""
