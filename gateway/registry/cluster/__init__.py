"""The input and output of a registry: its topic, its election, its leader, and the rights of its visitors."""
