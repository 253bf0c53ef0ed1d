"""Assembles a node from its components, and starts, monitors and stops them.

Start with `node.py`, which has the order of startup and shutdown. `broker_role.py` creates the broker's components, and
`quorum_member.py` creates those of the metadata quorum.
"""
