"""The entrance to the process of a node that serves tests, as `barnabas/testing/process.py` starts it."""

from __future__ import annotations

from broker.environment.gc_pause import without_collection


def main() -> int:
    with without_collection():
        from broker.testing.process import run
    return run()
