"""The rows of the benchmark, in the order in which they run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from bench.capacity import control, fetch, produce
from bench.capacity.workload import Client, Workload


@dataclass(frozen=True)
class Row:
    name: str
    group: str
    """Summaries give one range for each group."""
    set_up: Callable[[Client], Workload]
    is_basic: bool = True
    """Whether it repeats one request on one node without TLS. These rows have a geometric mean of their own."""
    nodes: int = 1
    measured_node: int = 1


def _produce(name: str, records: int, record_bytes: int, in_flight: int, each: int = 1, codec: str = "none") -> Row:
    set_up = partial(
        produce.plain,
        records=records,
        record_bytes=record_bytes,
        in_flight=in_flight,
        partitions_each=each,
        codec=codec,
    )
    if codec == "none":
        return Row(f"produce {name}", "produce", set_up)
    return Row(f"produce {name}, {codec}", "produce, compressed", set_up)


_produce_16_kb = partial(produce.plain, records=16, record_bytes=1000, in_flight=5)
_GROUPS: Final = "commits and heartbeats"
_LOOKUPS: Final = "metadata and offset lookups"
_WAITING: Final = "long polls and idle sessions"
_SECURED: Final = "TLS and logins"

ROWS: Final = (
    _produce("one record of 100 B", 1, 100, in_flight=1),
    _produce("16 KB", 16, 1000, in_flight=5),
    _produce("16 KB to each of 6 partitions", 16, 1000, in_flight=5, each=6),
    _produce("128 KB", 128, 1000, in_flight=5),
    _produce("1 MB", 1000, 1000, in_flight=2),
    _produce("100 partitions of 1 KB", 1, 1000, in_flight=2, each=100),
    *(_produce("16 KB of 100 B", 160, 100, in_flight=5, codec=codec) for codec in ("lz4", "snappy", "zstd", "gzip")),
    *(_produce("100 partitions of 1 KB", 10, 100, in_flight=2, each=100, codec=codec) for codec in ("lz4", "zstd")),
    Row("fetch 16 KB", "fetch", partial(fetch.plain, batches=1)),
    Row("fetch 1 MB", "fetch", partial(fetch.plain, batches=64)),
    Row("fetch 16 KB of each of 100 partitions", "fetch", partial(fetch.plain, batches=1, partitions=100)),
    Row("fetch 100 partitions with nothing new", "fetch", partial(fetch.plain, batches=1, partitions=100, at_end=True)),
    Row("commit 1 offset", _GROUPS, partial(control.commit, partitions=1)),
    Row("commit 12 offsets", _GROUPS, partial(control.commit, partitions=12)),
    Row("read 12 committed offsets", _LOOKUPS, partial(control.committed_offsets, partitions=12)),
    Row("heartbeat of a consumer group", _GROUPS, control.consumer_heartbeat),
    Row("metadata of one topic", _LOOKUPS, partial(control.metadata, partitions=12)),
    Row("end offsets of 100 partitions", _LOOKUPS, partial(control.end_offsets, partitions=100)),
    Row("heartbeat of a classic group", _GROUPS, control.classic_heartbeat, is_basic=False),
    Row("idempotent produce of 16 KB", "produce", produce.idempotent, is_basic=False),
    Row("transactional produce of 16 KB", "transactions", partial(produce.idempotent, in_transaction=True), False),
    Row("transaction of one batch, with its commit", "transactions", produce.transactions, is_basic=False),
    Row("long poll that a produce wakes", _WAITING, partial(fetch.long_polls, producers=16, consumers_each=1), False),
    Row("100 consumers of one partition", _WAITING, partial(fetch.long_polls, producers=1, consumers_each=100), False),
    Row("fetch session with 1,000 idle partitions", _WAITING, partial(fetch.idle_sessions, partitions=1000), False),
    Row("share fetch of 16 KB with acknowledgement", "share fetch", fetch.share, is_basic=False),
    Row("TLS: produce 16 KB", _SECURED, partial(_produce_16_kb, tls=True), is_basic=False),
    Row("TLS: fetch 1 MB", _SECURED, partial(fetch.plain, batches=64, tls=True), is_basic=False),
    Row("SCRAM login", _SECURED, control.scram_login, is_basic=False),
    # These come last, because the followers keep running.
    Row("three replicas, 16 KB: the leader", "replication", partial(_produce_16_kb, replicas=3), False, nodes=3),
    Row("three replicas, 16 KB: a follower", "replication", partial(_produce_16_kb, replicas=3), False, 3, 2),
)
