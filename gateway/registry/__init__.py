"""The Schema Registry, compatible with Confluent's API and topic. Start with `serving.py`.

state/      pure: records of `_schemas` in, responses and new records out
cluster/    the topic, leader election, forwarding and authorization
calls/      the routes, and the format of requests and responses
serving.py  assembles them

A registration under a transitive level takes longer with each version of the subject. The first one after a start also
parses the stored versions.
"""
