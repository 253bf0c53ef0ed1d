"""The broker process behind `barnabas.testing`, which serves users' tests. Start with `node.py`.

    test - barnabas/testing (the user's process) == a pair of sockets == main.py - node -+- faults.py - clients
                                                                                         +- links.py - other nodes

It is the product in a different environment: a hidden command starts it, files are never synced, and the event loop can
partition it from other nodes. No key, variable or port of a normal node enables this code.

A reset (`node.py`) is a single metadata change: all topics are deleted, and with them all groups and transactions.
Nothing restarts, and the port stays the same. When the socket pair closes or the parent process exits, the node deletes
its files and exits.
"""
