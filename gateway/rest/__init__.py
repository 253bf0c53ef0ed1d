"""The REST proxy, with the interface of Confluent's: `v2/` and `v3/` have the calls. Start at `serving.py`.

A call is a function with a row in `CALLS`. `errors.py` has the error codes.
"""
