"""Flink's exactly-once sink: the next process commits the transactions that a killed one had only prepared."""

from __future__ import annotations

from pathlib import Path

import pytest

from protocol.messages.end_txn import EndTxnRequest
from tests.kafka.ecosystem.flink.job import DEADLINE_S
from tests.kafka.ecosystem.flink.pipeline import PARTITIONS, TARGET, Pipeline
from tests.kafka.ecosystem.flink.releases import FLINK_1_18
from tests.support.cluster import COMBINED, Cluster
from tests.support.librdkafka import read_all
from tests.support.node_proxies import Side, frames
from tests.support.open_transactions import open_transactions
from tests.support.proxied_cluster import guarded_cluster

ONE_NODE = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


@pytest.mark.long
def test_the_transaction_of_a_complete_checkpoint_is_committed_after_a_kill(tmp_path: Path) -> None:
    with guarded_cluster(Cluster(tmp_path, [COMBINED], ONE_NODE)) as guarded:
        pipeline = Pipeline(guarded.bootstrap, 1)
        job = pipeline.job(FLINK_1_18, tmp_path / "job", {}, interval_ms=300)
        trap = guarded.proxies.trap(frames(Side.REQUEST, EndTxnRequest))
        try:
            pipeline.write()
            job.start()
            trap.wait(DEADLINE_S)
            job.kill()
            trap.lose()
            assert set(open_transactions(guarded.cluster).values()) == {"Ongoing"}
            prepared = read_all(guarded.bootstrap, TARGET, PARTITIONS)
            node = guarded.cluster.nodes[1]
            guarded.kill_node(node)
            guarded.start_node(node)
            job.start()
            job.until_checkpoint()
            pipeline.stop()
            pipeline.assert_copied()
        finally:
            job.kill()
        assert "Attempting to resume transaction" in job.log_text()
        committed = read_all(guarded.bootstrap, TARGET, PARTITIONS, "read_committed")
        assert set(prepared) & set(committed), "what the first process has written is committed, not written again"
