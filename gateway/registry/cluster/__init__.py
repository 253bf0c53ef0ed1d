"""The schema registry's I/O: its topic, leader election, request forwarding and authorization. Start with
`topic.py`."""
