"""The commands that set up a production cluster: `init`, `join`, `cluster grow`, `client`, `change-address`,
`replace-key` and `service`. Start with `init.py`, and then `node_setup.py`.

The user copies one file to each host: the cluster key, which holds the cluster's CA. With it, each host issues its own
certificates, writes plain Kafka configuration files, and queries the cluster with Kafka's requests. So the commands
need no protocol of their own.

Each command gathers facts about the host and the cluster, lets `rules/` decide, and builds a `Plan` of the steps that
are still missing. Nothing changes until the plan runs. So `--dry-run` shows the real steps, and running an interrupted
command again finishes it.

The other design rules:

- Only `init` creates a cluster, and always with a new CA. So if a script repeats `init` on a rebuilt machine, no
  existing client or node trusts the new cluster.
- The generated setting `barnabas.cluster.id` keeps a node from formatting an empty disk at startup. Otherwise a node
  that has lost its disk would create a new, empty cluster, and clients would still trust the node's certificate.
- Users' edits are kept. A command generates each file twice, once for the old state and once for the new. It changes
  only the keys that differ between the two. A file's header lets a later release update the defaults that were not
  edited.
- Users may overwrite the file `cluster.key` with an older or newer cluster key. So a command cannot learn from that
  file how the host was set up. The command reads the old state from the node's files and from a hidden copy of the key
  (`host_keys.py`).
- The backup's URL and secret always change together. If copies of the cluster key disagree about them, the command
  takes the values from the running nodes (`rules/backups.py`).
- A new or restored node gets its settings from the cluster, because settings in a saved key would go out of date.
  `join` reads the brokers' settings through a Barnabas-specific DescribeConfigs key. A restore reads the settings that
  the brokers store in each backup point (`config/cluster_settings.py`).

`node_settings.py` and `units.py` build a node's files; a changed default also needs a row in `default_changes.py`.
`client_settings.py` builds a client's files, and `client_acls.py` its ACLs. `rules/host.py` has the states of a host.
`tests/features/setup/sequences` runs the commands in random orders.
"""
