"""The REST proxy, which has the same API as Confluent's. Start with `serving.py`.

`v2/` and `v3/` implement the API calls. Each call is a function that is listed in a `CALLS` table. `errors.py` has the
error codes.
"""
