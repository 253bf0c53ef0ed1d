"""The record formats of the coordinators' internal topics, with a module for each kind of group or coordinator.

Start with `serde.py`, which encodes and decodes the records.
"""
