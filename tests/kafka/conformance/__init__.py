"""Apache Kafka and this broker get the same requests, and their responses must be equal field by field.

A case is a function of a client and a version. It runs once against each broker, with the same names. Every response
goes into a transcript, and the two transcripts are compared after the values that may differ (ids, ports, times,
messages) have been normalized. `differences.py` lists the intended differences, with reasons.
"""
