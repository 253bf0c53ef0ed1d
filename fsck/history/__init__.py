"""`barnabas keep-history`: resolves a cluster that has split into two diverged histories, by keeping one of them. A
*history* is one version of the metadata log, together with the partition logs that belong to it.

The operator stops all nodes and runs the command on each. Start reading at planning.py.

    export.py       the file that carries a non-voter's metadata to a voter
    kept_image.py   the metadata with which the cluster continues
    planning.py     reads a node's directories, and decides what to do there
    steps.py        changes the files

On the voter whose history is kept, the command writes a metadata snapshot with far higher epochs and offsets. On every
other node, the command moves the metadata log aside. These nodes then refuse to vote for any candidate that lacks the
new snapshot. Such a candidate cannot win an election, so the nodes can be started in any order.

At its next start, each broker moves aside the partition logs that belong to the discarded history
(`broker/node/discarded_logs.py`). A node on which the command was not run rejects the snapshot
(`protocol/extensions/histories.py`).

The operator may also keep the history of a non-voter. A non-voter cannot lead the quorum, so the command writes the
snapshot to a file. The operator takes the file to a voter.
"""
