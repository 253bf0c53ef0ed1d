"""The calls of the API. Each is a function of a request and the state, and `table.py` gives it a route."""
