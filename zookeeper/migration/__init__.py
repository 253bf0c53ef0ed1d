"""Migrates a cluster from ZooKeeper to KRaft, and rolls the migration back.

    tree.py, znodes/      ZooKeeper's contents as plain values, and the reverse; pure
    connection.py         reads and changes the tree
    state.py              whether a cluster can be migrated or rolled back now
    old_cluster.py        the tree as a metadata image
    properties.py         the nodes' property files, from those of the brokers
    bundle.py             the files that the command writes for the nodes
    rollback.py           the znode changes that let the old brokers resume
    (broker/node/takeover.py imports the bundle at a node's first start)
    commands.py           the steps of `barnabas migrate zookeeper`, in order

Start with `commands.py`. The whole cluster becomes one metadata snapshot, the same for all voters, in an epoch above
those of its controllers. Ids that ZooKeeper lacks are derived, not random, so the command can run again at any time.
The rollback compares the wanted znodes with the existing ones, and can be interrupted too. While the cluster is
migrated, the migration owns `/controller`, which keeps old brokers from leading. Until the migration is final, the
metadata has `barnabas.compatible.release`: features that old brokers cannot read stay at level 0, and `meta.properties`
keeps their format.

Counterparts: kafka.zk.migration, KRaftMigrationDriver (KIP-866), which need the old cluster to run beside the new.
"""
