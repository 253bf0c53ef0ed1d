"""The Schema Registry, compatible with Confluent's API and topic. Start with `serving.py`.

state/      pure: records of `_schemas` in, responses and new records out
cluster/    the topic, leader election, forwarding and authorization
calls/      the routes, and the format of requests and responses
serving.py  assembles them

A registration under a transitive compatibility level gets slower as the subject gains versions. The first such
registration after the registry starts must also parse the stored versions.
"""
