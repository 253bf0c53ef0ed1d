"""The Schema Registry, compatible with Confluent's API and topic.

state/      pure: records of `_schemas` in, responses and new records out
cluster/    the topic, leader election, forwarding and authorization
calls/      the routes, and the format of requests and responses
serving.py  assembles them
"""
