"""The Schema Registry, compatible with Confluent's API and `_schemas` format. Start with `serving.py`.

state/      pure: records of `_schemas` in, responses and new records out
cluster/    the topic, leader election, forwarding and authorization
calls/      the routes, and the format of requests and responses
serving.py  assembles them

Under a transitive compatibility level, a new schema is compared with all earlier versions of its subject. So
registration gets slower as the subject gains versions. The first registration after a restart is slower still, because
it must parse the earlier versions.
"""
