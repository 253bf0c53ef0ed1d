"""`barnabas console`: pages with topics, records, groups and nodes of a cluster.

`entrance.py` gives a request the `Site` of its visitor. `views/` gathers the values of each page, `changes/` serves the
forms, and `records/` reads and searches topics. `templates/` and `static/` have the looks.
Pages work as they come from the server; `static/console.js` keeps them up to date.
"""
