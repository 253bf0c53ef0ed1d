"""Web pages and HTTP APIs for any Kafka cluster, in a separate process.

The gateway is an ordinary Kafka client, and uses none of a node's internals. `http/` has the server, request guards and
authentication, `console/` the pages, `registry/` the schema registry, and `rest/` the REST proxy. `for_node.py` runs
the console, the registry and the proxy for a node.
"""
