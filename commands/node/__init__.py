"""The commands that run or maintain one node, such as `serve` and `format`. Start with `serve.py`.

Each command has a module in which `add` defines its arguments, and `run` returns its exit code.

The top-level parser imports all of these modules. So each module imports its dependencies only when its command runs.
"""
