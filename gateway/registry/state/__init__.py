"""The registry's logic, without I/O. Start with `state.py`.

The state is built from the records of `_schemas`. From that state, the functions here compute responses and new
records.
"""
