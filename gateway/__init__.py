"""Pages and APIs over HTTP for any Kafka cluster, in a process of their own.

It is a client of the cluster like any other, and knows nothing of a node. `http/` has the server, guards and logins.
`console/` has the pages, `registry/` the schema registry, `rest/` the REST proxy. `for_node.py` runs all three for a
node, and `command.py` one API alone.
"""
