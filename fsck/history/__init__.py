"""`barnabas keep-history`: resolves a cluster that has split into two diverged histories, by keeping one of them. It
runs on each stopped node. Start reading at planning.py.

    export.py       the file that carries the metadata of a node without a vote to a voter
    kept_image.py   the metadata with which the cluster continues
    planning.py     reads a node's directories, and decides what to do there
    steps.py        changes the files

A *history* is one version of the metadata log, together with the partition logs that belong to it. The voter whose
history is kept is given a metadata snapshot with far higher epochs and offsets. All other nodes move their metadata log
aside, and vote only for a node that has this snapshot. So the nodes can start in any order. At its next start, each
broker moves its discarded partition logs aside (`broker/node/discarded_logs.py`). A node on which the command was not
run rejects the snapshot (`protocol/extensions/histories.py`).

If the node whose history is kept is not a voter, it cannot lead. That node then writes the snapshot to a file, and the
operator gives the file to a voter.
"""
