"""Logs whose last offsets were removed by compaction, leaving an empty batch or nothing."""

from __future__ import annotations

from pathlib import Path

import pytest

from protocol.errors import ErrorCode
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from tests.support.waiting import until
from tests.unit.broker.mini_cluster import mini_cluster
from tests.unit.broker.mini_node import batch, connected, fetch, produce

LOG = "00000000000000000000.log"
ACTIVE = "00000000000000000004.log"
EMPTY = build_batch((), base_offset=3, last_offset=3, max_timestamp=-1, partition_leader_epoch=0)


def compact(directory: Path, *rest: bytes) -> None:
    """Leaves two batches of four, and `rest` of the others, in a segment that is not the active one."""
    kept = [bytes(each.buffer) for each in iter_batches((directory / LOG).read_bytes())][:2]
    for file in directory.glob("0000*"):
        file.unlink()
    (directory / LOG).write_bytes(b"".join([*kept, *rest]))
    (directory / ACTIVE).touch()


@pytest.mark.parametrize("rest", [[EMPTY], []], ids=["emptied", "gone"])
@pytest.mark.parametrize("is_clean", [True, False])
async def test_all_replicas_reach_the_log_end(tmp_path: Path, rest: list[bytes], is_clean: bool) -> None:
    """The third broker has lost all of its log."""
    async with mini_cluster(tmp_path, properties={"replica.fetch.wait.max.ms": "100"}) as cluster:
        await cluster.create_topic("t", configs={"min.insync.replicas": "3", "cleanup.policy": "compact"})
        async with connected(cluster.nodes[1]) as client:
            for _ in range(4):
                assert (await produce(client, "t", batch(b"x"))).error_code == ErrorCode.NONE
        for node_id in (1, 2, 3):
            await cluster.stop_node(node_id)
            data = tmp_path / f"node-{node_id}"
            compact(data / "t-0", *rest)
            if node_id == 3:
                for file in (data / "t-0").glob("0000*"):
                    file.unlink()
                (data / "recovery-point-offset-checkpoint").unlink()  # Otherwise the log waits for a repair.
            if not is_clean:
                (data / ".kafka_cleanshutdown").unlink()
        for node_id in (1, 2, 3):
            await cluster.restart(node_id)
        leader = cluster.replica(1, "t")
        await until(lambda: leader.log.high_watermark == 4, "all have all there is")
        assert cluster.ends("t") == {1: 4, 2: 4, 3: 4}
        async with connected(cluster.nodes[1]) as client:
            found = (await fetch(client, "t", 2)).records
            assert isinstance(found, memoryview)
            assert [(each.next_offset, each.is_control) for each in iter_batches(found)] == [(4, True)]
            answer = await produce(client, "t", batch(b"more"))
            assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, 4)
        assert cluster.ends("t") == {1: 5, 2: 5, 3: 5}
