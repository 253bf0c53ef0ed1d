"""On three nodes, a transaction that directly follows another is never told to retry."""

import pytest

from broker.coordinator.transactions.transaction_shard import TransactionShard
from protocol.errors import ErrorCode
from tests.faults.simulation.power_cluster import WITHOUT_SYNCS, PowerCluster
from tests.faults.simulation.transaction_history import Outcome
from tests.faults.simulation.transactional_producer import NEWER, OLDER

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("may_wait", [True, False])
@pytest.mark.parametrize("dialect", [OLDER, NEWER], ids=["reused epoch", "own epoch"])
def test_only_a_transaction_that_may_not_wait_is_refused(monkeypatch, dialect, may_wait):
    cluster, replies, add = PowerCluster(3, WITHOUT_SYNCS), set(), TransactionShard.add_partitions

    def adding(*arguments):
        result = add(*arguments)
        replies.add(result.reply)
        return result

    monkeypatch.setattr(TransactionShard, "add_partitions", adding)
    if not may_wait:
        monkeypatch.setattr("broker.coordinator.transactions.transaction_coordinator.MARKER_WAITERS_MAX", 0)

    async def test():
        producer = await cluster.transactional_producer(dialect)
        for _ in range(10):
            for partition in (0, 1):
                await producer.send(partition, [b"v"])
            assert await producer.end(is_commit=True) is Outcome.OK
        assert await cluster.read_ledger() == [[b"v"] * 10] * 2

    cluster.run(test)
    assert (ErrorCode.CONCURRENT_TRANSACTIONS in replies) is not may_wait
