"""The entry point of a test node's process, which `barnabas/testing/process.py` starts."""

from __future__ import annotations

from broker.environment.gc_pause import without_collection


def main() -> int:
    with without_collection():
        from broker.testing.process import run
    return run()
