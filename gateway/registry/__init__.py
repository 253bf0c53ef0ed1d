"""The Schema Registry, with the API and the topic of Confluent's.

state/      pure: records of `_schemas` in, answers and new records out
cluster/    the topic, the election, the leader's address, and the rights of visitors
calls/      the routes of the API, and the form of requests and answers
serving.py  puts them together
"""
