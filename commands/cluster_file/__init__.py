"""The cluster file of `barnabas apply` and `barnabas export` (docs/develop/apply.md).

`document.py` reads YAML, and `declarations.py` gives it a meaning. `plan.py` compares that with a cluster, and
`export.py` does the reverse. `for_node.py` applies the file for a node that starts.
"""
