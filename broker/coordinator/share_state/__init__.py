"""The share coordinator and the client that calls it (KIP-932). The coordinator keeps the state of share partitions in
the topic `__share_group_state`.

Start with `share_shard.py`.

A share partition is one partition of a topic as one share group sees it. Its state is a start offset, and the delivery
state of the records from that offset on. The group coordinator initializes and deletes the state. The leader of the
partition reads and writes it. Both send their calls through the `Persister`, because the share coordinator may run on
any broker.

Two epochs fence old writers. The state epoch rises when the group's offsets are altered. The leader epoch rises when
the partition gets a new leader.
"""
