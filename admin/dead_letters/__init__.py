"""The dead letter topics of share groups: checking that they work, reading them, and replaying their records.

Start with `letters.py`.
"""
