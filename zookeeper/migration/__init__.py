"""Migrates a cluster from ZooKeeper to KRaft, and rolls the migration back.

    tree.py, znodes/      converts between ZooKeeper's contents and plain values; pure
    connection.py         reads and changes the tree
    state.py              whether a cluster can be migrated or rolled back now
    old_cluster.py        the tree as a metadata image
    properties.py         converts the old brokers' property files for the new nodes
    bundle.py             the files that the command writes for the nodes
    rollback.py           the znode changes that let the old brokers resume
    (broker/node/takeover.py imports the bundle at a node's first start)
    commands.py           the steps of `barnabas migrate zookeeper`, in order

Start with `commands.py`. The cluster's metadata becomes one KRaft snapshot, which is the same for all voters. The
snapshot's epoch is higher than any controller epoch of the old cluster. Ids that ZooKeeper lacks are derived
deterministically, so the command can be run again at any time. The rollback can be interrupted and repeated too,
because it only writes the znodes that differ.

After the migration, Barnabas owns the znode `/controller`, which keeps old brokers from leading. Until the migration is
finalized, the metadata contains `barnabas.compatible.release`. While that setting exists, features that old brokers
cannot read stay at level 0, and `meta.properties` keeps the old format.

Counterparts: kafka.zk.migration, KRaftMigrationDriver (KIP-866), which need the old and the new cluster to run at the
same time.
"""
