"""Schema Registry helpers that `schema`, `produce` and `consume` share. Start with `locator.py`, which finds the
registry.
"""
