"""A tiered read skips empty batches like a local one, across remote and local segments."""

from random import Random

import pytest

from protocol.records.batch import iter_batches
from tests.support.log_shapes import ROLL, first_for_consumer, random_shape, write_shape
from tests.unit.broker.tiering.tiered_cluster import TieredCluster


@pytest.mark.parametrize("is_all_remote", [True, False])
@pytest.mark.parametrize("seed", range(8))
def test_random_logs(seed, is_all_remote):
    cluster = TieredCluster()

    async def read_from_each_offset():
        await cluster.create({"local.retention.ms": "1" if is_all_remote else None})
        await cluster.until(cluster.leader)
        log, replica, now_ms = cluster.log, cluster.replica(), cluster.clock.wall_ms()
        parts = random_shape(Random(seed), now_ms)
        if parts[-1] is ROLL:
            parts.pop()
        write_shape(log, parts, now_ms)
        active_offset = log.active.base_offset
        replica.on_append()
        cluster.leader().node.broker.replicas.maybe_flush(replica)
        await cluster.until(lambda: log.local_start_offset == (log.log_end_offset if is_all_remote else active_offset))
        for offset in range(log.log_end_offset):
            data = await cluster.fetch(offset, isolation_level=offset % 2, max_wait_ms=5000)
            first = next(iter_batches(data.records, partial_tail=True))
            assert first.buffer == first_for_consumer(parts, offset, log.log_end_offset)
            if offset % 2 and first.has_producer_id:
                assert data.aborted_transactions[0].first_offset <= first.base_offset

    cluster.run(read_from_each_offset)
