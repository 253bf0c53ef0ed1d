"""Measures what synced writes cost. `python -m bench.synced_writes --help` lists the rows.

A *row* is a load on a *setup*: a kind of disk, a number of nodes, and their settings. A *volume* is a simulated cloud
disk.
"""
