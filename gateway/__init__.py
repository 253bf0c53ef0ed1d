"""Web pages and HTTP APIs for any Kafka cluster, in a separate process.

It is an ordinary client of the cluster, and knows nothing of a node. `http/` has the server, request guards and
authentication, `console/` the pages, `registry/` the schema registry, and `rest/` the REST proxy. `for_node.py` runs
all three for a node.
"""
