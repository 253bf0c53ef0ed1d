"""A small team's first months of production in 40 minutes: `make soak`.

Three secured nodes with a cluster file, registries, tiered storage and a backup on MinIO go through ordinary events,
under about 100 records per second. The run fails on a wrong record, and on an alarm that outlasts its cause.
`doctor --watch` must report the long faults, and nothing that has no injected cause.

    python -m tests.faults.soak                     all of PLAN, which begins with an upgrade from the previous release
    python -m tests.faults.soak kill:2 60 check     these events and pauses
    python -m tests.faults.soak --steady 120        120 minutes without restarts, in which resources must level off
    python -m tests.faults.soak --judge DIRECTORY   judges the samples of a run again

It needs git, Prometheus, and MinIO as `minio` or $MINIO.
"""
