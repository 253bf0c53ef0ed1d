"""Restores a cluster from its backup into log directories in Kafka's format. Start reading at `restoring.py`, which has
the steps in order.

Everything here works on `Files` and `ObjectStore`, and gets the time and its ids from the caller, so the simulator can
run it.

Restored nodes refuse to talk to nodes of the original cluster or of another restore. Those nodes refuse too, and the
reason is logged. Apache Kafka and Barnabas 0.1 make no such check.

A controller that has a backup URL but no data may have lost its disk, and must then not create a new cluster. So if the
URL holds a backup, or cannot be read, the controller waits to join a running cluster.

A looser rule applies to a formatted node that is both a broker and the only controller. That node waits only if it
finds a readable backup of a cluster with several brokers.
"""
