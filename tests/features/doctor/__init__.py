"""Clusters that are each broken in one known way, and the findings of `barnabas doctor` for them.

`broken.py` builds them from Barnabas or Apache Kafka nodes. `python -m tests.features.doctor.record` saves the
command's observations of each in `recorded/`, so that their test needs no nodes. A few are rebuilt in every run.
"""
