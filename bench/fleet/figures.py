"""The names of the scenarios and of their figures, as they are stored and published."""

from __future__ import annotations

from typing import Final

STEADY: Final = "steady"
STORM: Final = "storm"
RESTARTS: Final = "restarts"
PARTITIONS: Final = "partitions"
CORE: Final = "core"

WITH_BACKUP: Final = "with a backup"
WITHOUT_BACKUP: Final = "without"

PARTITION_COUNT: Final = "partitions"
CONNECTIONS: Final = "connections"
REQUESTS: Final = "requests"
WRITTEN: Final = "written"
READ: Final = "read"
CPU: Final = "CPU time of all processes"
NODE_CPU: Final = "CPU time of the node"
LOOP_CPU: Final = "CPU time of its event loop"
CHILD_CPU: Final = "CPU time of its child processes"
WATCHER_CPU: Final = "CPU time of the watcher"
COMPILER_CPU: Final = "CPU time of the JIT compilers, not counted"
CLIENT_CPU: Final = "CPU time of the clients, not counted"
MEMORY: Final = "memory of all processes (PSS)"
WRITE_P50: Final = "write, p50"
WRITE_P99: Final = "write, p99"
END_TO_END_P50: Final = "end to end, p50"
END_TO_END_P99: Final = "end to end, p99"
COMMIT_P50: Final = "commit, p50"
COMMIT_P99: Final = "commit, p99"
TAILS: Final = (WRITE_P99, END_TO_END_P99, COMMIT_P99)
COSTS: Final = (CPU, MEMORY, WRITE_P50, WRITE_P99, END_TO_END_P50, END_TO_END_P99, COMMIT_P50, COMMIT_P99)
"""The figures by which servers under the same load are compared."""

NEW_CONNECTIONS: Final = "new connections"
STORM_TIME: Final = "until every new producer has written"
SLOWEST_PROBE: Final = "slowest write of the probe"
SLOWEST_WRITE: Final = "slowest write of all clients"
LOGINS: Final = "logins"
DURATION: Final = "duration"
FAILED_WRITES: Final = "failed writes"
ASSIGNMENTS: Final = "new assignments in groups"
IMPAIRMENTS: Final = "nodes judged impaired"

UNITS: Final = {
    REQUESTS: "per second",
    **dict.fromkeys((WRITTEN, READ), "MB/s"),
    **dict.fromkeys((CPU, NODE_CPU, LOOP_CPU, CHILD_CPU, WATCHER_CPU, COMPILER_CPU, CLIENT_CPU), "% of a core"),
    MEMORY: "MB",
    **dict.fromkeys((WRITE_P50, WRITE_P99, END_TO_END_P50, END_TO_END_P99, COMMIT_P50, COMMIT_P99), "ms"),
    **dict.fromkeys((STORM_TIME, SLOWEST_PROBE, SLOWEST_WRITE, DURATION), "s"),
}
"""The other figures are counts."""
