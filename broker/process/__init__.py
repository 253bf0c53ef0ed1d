"""The command `barnabas`, and its commands about a node.

`serve` loads the configuration, formats new directories if it knows enough for that, starts the node and prints one
line when the node is ready. Tools around Apache Kafka's image wait for phrases in that line.

SIGTERM, SIGINT and SIGHUP stop the node cleanly. Service managers often send several signals at once, so signals within
a second count as one; a later one ends the process at once (`stop_signals.py`). A thread of its own writes the log
(`broker/environment/output.py`), so a log that nobody reads does not stop the broker.

A node formats its directories itself only if it is alone in its quorum, or if `CLUSTER_ID` says the cluster. Two nodes
that each form a cluster are worse than one that waits. No node begins a new cluster on topics that no metadata log
knows (`broker/node/lost_metadata.py`), because it would set all of them aside.

A start is quick because it imports little and compiles nothing: message classes load when an API is first used, and
compression libraries with the first batch that needs them. `tests/clients/test_start.py` lists the modules that a ready
node must not have loaded.

`serve --processes` is a parent that serves nothing. It starts one `serve` for each node, with overrides from
`config/processes.py`, and stops the controller among them last, because the others need it to leave cleanly.
"""
