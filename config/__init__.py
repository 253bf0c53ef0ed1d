"""Reads and validates configuration: Kafka's keys from files, environment variables and overrides, as typed values.
Start reading at `properties.py`.

`keys.py` is the table of all keys. It has each key's type, default, limits and update mode, and says whether the key
has an effect here. The attributes of `NodeConfig`, docs/reference/configuration.md, DescribeConfigs responses and
validation all derive from it.

A setting passes through these steps:

1. `properties.py` reads the file, the environment and `--override`, and records the source of each value.
2. `single_node.py` adds single-node defaults if there is no file. These defaults give the internal topics only one
   replica, which would silently reduce a cluster's durability. So they are not added if the user describes a cluster.
3. `node_config.py` parses all keys and reports all errors at once.
4. `checks.py` finds contradictions (errors), unsupported settings that matter for security or durability (refusals),
   and harmless settings without effect (notices).
5. `dynamic.py` layers the values that change at run time: topic over broker over cluster over file over default.
   `broker_changes.py` validates a change before it is stored.

Unknown `KAFKA_...` variables and unknown keys in files are only logged. Shells are full of such variables, and a file
written for another version must still start. An unsupported security setting is an error, because a broker that
silently skips authentication is worse than one that does not start.

`variables.py`, `sasl_variables.py` and `log_variables.py` translate the environment variables of other Kafka Docker
images. Variables that lack the `KAFKA_` prefix, or that name a file, are handled by the scripts in
`ops/docker/files/opt/barnabas/docker/`.
"""
