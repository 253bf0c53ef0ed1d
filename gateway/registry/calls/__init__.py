"""The handlers of the registry's API calls.

Each handler is a function that takes a request and the registry's state. `table.py` maps the routes to the handlers.
"""
