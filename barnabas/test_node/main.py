"""The entry point of a test node's process, which `barnabas/testing/process.py` starts."""

from __future__ import annotations

from broker.environment.gc_pause import without_collection


def main() -> int:
    with without_collection():
        from barnabas.test_node.process import run
    return run()
