"""Implements the YAML cluster file of `barnabas apply` and `barnabas export` (docs/develop/apply.md).

Start with `plan.py`, which compares the file with a cluster and applies the differences. `document.py` parses the YAML,
and `declarations.py` validates what it declares. `export.py` writes the file for an existing cluster, and `for_node.py`
applies the file when a node starts.
"""
