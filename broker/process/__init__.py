"""Runs a node as an operating system process. Read `serve.py` first.

`serve` loads the configuration, formats new directories if it safely can, starts the node and prints one line when it
is ready. Tools that were written for Apache Kafka's container image wait for phrases in that line.

SIGTERM, SIGINT and SIGHUP stop the node cleanly. Service managers often send several signals, so signals within a
second count as one. A later signal makes the process exit immediately (`stop_signals.py`). A separate thread writes the
log messages (`broker/environment/output.py`), so a blocked output pipe does not stop the broker.

A node formats its own directories only if it is the only voter, or if `CLUSTER_ID` names the cluster. In all other
cases the operator has to format them. Without this rule, two nodes could each form a separate cluster. Some directories
have topics but no metadata log (`broker/node/lost_metadata.py`). A node never starts a new cluster in them, because all
of their partitions would be marked as stray.

Startup is fast because it imports little and compiles nothing: protocol message classes and compression libraries load
on first use. `tests/features/clients/test_start.py` lists the modules that a ready node must not have loaded.

`serve --processes` is a supervisor. It starts one `serve` per node, with overrides from `config/processes.py`. It stops
the controller last, because the other nodes need the controller for a controlled shutdown.
"""
