"""Mends the data directories of a stopped node, where the checks of fsck/checks find something.

    directory.py   what is to be done in the log directories of one node, as a list of steps, and in which order
      salvage.py     what stays of the batches of a log, and which offsets are lost
      log.py         one log: writes its damaged segments anew, and makes anew what lies beside them
      checkpoints.py the files that tell offsets of all logs
      identities.py  meta.properties
    steps.py       what a step is; archive.py keeps a copy of what it changes

Planning only reads. Each file is replaced as a whole once its copy is safe, so whoever is interrupted can begin again,
and finds what is left to do. The metadata log is mended by fsck/metadata_repair.py. Kafka has no counterpart.
"""
