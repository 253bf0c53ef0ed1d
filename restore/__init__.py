"""Restores a cluster from its backup into Kafka's own directories. `restoring.py` has the steps in order.

Everything here works on `Files` and `ObjectStore`, and gets the time and its ids from the caller, so the simulator can
run it.
"""
