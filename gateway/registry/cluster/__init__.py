"""The registry's I/O: its topic, leader election, forwarding and authorization. Start with `topic.py`."""
