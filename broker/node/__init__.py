"""Assembles a node from its components, and starts, monitors and stops them.

Start with `node.py`, which has the order of startup and shutdown. `broker_role.py` and `quorum_member.py` create the
components of the broker and of the metadata quorum.
"""
