"""Why a group, a partition or a transaction is as it is: a file each.

`look` asks the cluster for the facts, and `sentences`, which is pure, says what follows from them. What only a node of
ours knows comes from its page (`node_pages.py`); without one the sentences say what is not known.
"""
