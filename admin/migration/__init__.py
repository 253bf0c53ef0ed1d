"""The logic of `barnabas migrate topics`: copies topics from another cluster, and keeps the offset of every record.

The command is a client of both clusters. It only reads the source, with Kafka's own requests, and writes through a
private call (`protocol/extensions/migration_call.py`). A copy's position is its log end, and a topic setting, its
*marker*, describes the source. The finish is stored in a topic of the destination, and then removes the marker. So a
run can be killed and repeated at any time, and several can run at once.

Without I/O:

    batches.py         turns fetched batches into those of the copy
    comparison.py      compares a partition's records on both sides
    settings.py        chooses the settings of a copy, and encodes its marker
    plan.py            decides what to do with each topic
    activity.py        decides whether the source is still in use, and which unread records retention would delete
    gaps.py            tells a log that ends in a gap from one that is slow to read

With I/O:

    cluster.py         reads the topics and offsets of either cluster; fetcher.py adds their records
    destination.py     writes the copies, and changes their markers
    stored_state.py    stores the finishes, and the groups that runs have seen
    inventory.py       collects the facts for the plan
    copier.py          copies partitions up to their present end, as long as free_space.py finds room
    checker.py         runs comparisons
    groups.py          reads the source's groups; group_transfer.py gives them to the destination
    retention.py       finds what retention will delete after the finish
    migration.py       the state of a run; its steps are in the files *_step.py
"""
