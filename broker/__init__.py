"""The server: everything that runs in a broker or controller node.

Read `node/node.py` first, which creates a node's components and starts them in order. ARCHITECTURE.md lists the
packages, and says which may import which.
"""
