"""The logic of `barnabas migrate topics`: copies topics from another cluster, and keeps the offset of every record.

The command is a client of both clusters. It only reads the source, with Kafka's own requests, and writes through a
private call (`protocol/extensions/migration_call.py`). It keeps no state of its own. A copy's position is its log end,
and its topic setting describes the source. So a run can be killed and repeated at any time.

Without I/O:

    batches.py      turns fetched batches into those of the copy
    comparison.py   compares a partition's records on both sides
    settings.py     chooses the settings of a copy, and encodes the one that marks it as unfinished
    plan.py         decides what to do with each topic
    activity.py     decides whether the source is still in use, and which unread records retention would delete

With I/O:

    cluster.py      reads either cluster
    destination.py  creates, writes and finishes the copies
    inventory.py    collects the facts for the plan
    copier.py       copies partitions up to their present end
    checker.py      runs comparisons
    groups.py       reads the source's groups, and commits their offsets at the destination
    migration.py    the state of a run; its steps are in check_step.py, copy_step.py and finish_step.py
"""
