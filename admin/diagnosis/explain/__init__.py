"""Explains the state of a group, a partition or a transaction.

In each module, `collect_facts` queries the cluster, and the pure function `sentences` explains the collected facts.
Barnabas nodes provide additional details over HTTP (`node_pages.py`). If these details are unavailable, the explanation
says what is missing. Start with `partition.py`.

A new statement about a group belongs in `group_sentences.py`, with a scenario in
`tests/unit/admin/diagnosis/test_group_truth.py`.
"""
