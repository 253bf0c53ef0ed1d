"""Restores a cluster from its backup into log directories in Kafka's format. Start reading at `restoring.py`, which has
the steps in order.

Everything here works on `Files` and `ObjectStore`, and the caller supplies the time and any new ids. So the simulator
can run it.

A restored node never talks to nodes from the original cluster, or to nodes from another restore. If they meet, both
sides refuse to talk, and log the reason. Apache Kafka makes no such check.

A controller that starts with a backup URL but without data may have lost its disk. It must not create an empty cluster
in place of the old one. So if the URL holds a backup, or cannot be read, the controller waits to join a running cluster
(broker/node/new_cluster.py).

A single-node cluster is an exception. If its directories have been formatted, the node normally starts empty even
though a backup exists. It is then not allowed to write to that backup. The node waits only if the backup lists several
brokers, or if the backup's encryption secret is wrong or missing.
"""
