"""Repairs the problems that fsck/checks finds in a stopped node's log directories. Start reading at directory.py.

    directory.py   plans the ordered steps for all log directories of one node
      salvage.py     decides which batches of a log are kept, and which offsets are lost
      log.py         rewrites a log's damaged segments and rebuilds its auxiliary files
      checkpoints.py the offset checkpoints
      identities.py  meta.properties
    steps.py       the interface of a step; archive.py backs up the files that it changes

Planning is read-only. Each file is replaced atomically once its backup is synced. So an interrupted repair can be run
again, and then finds the remaining work. fsck/metadata_repair.py repairs the metadata log. Kafka has no counterpart.
"""
