"""Which groups rebalance after a topic has lost records. tests/faults/power has the corrections of their offsets."""

import pytest

from protocol.errors import ErrorCode
from protocol.extensions.log_recovery import Loss
from protocol.ids import TopicPartition
from tests.unit.broker.coordinator.groups.bench import T0, started
from tests.unit.broker.coordinator.groups.test_stale_commits import join


@pytest.mark.parametrize(
    ("version", "commits", "expected"),
    [
        (3, 0, ErrorCode.NONE),
        (3, 2, ErrorCode.NONE),
        (3, 3, ErrorCode.REBALANCE_IN_PROGRESS),
        (2, 0, ErrorCode.REBALANCE_IN_PROGRESS),
    ],
)
async def test_members_that_lack_an_offset_keep_the_positions_that_they_validate(version, commits, expected):
    bench = await started()
    member = join(bench, "t", version=version)
    for index in range(commits):
        bench.commit({("t", index): 9}, *member)
    bench.losses.by_topic["t"] = {0: (Loss(leader_epoch=1, end_offset=5, time_ms=bench.time.wall_ms()),)}
    for listener in bench.losses.listeners:
        listener({TopicPartition(*T0)})
    bench.time.pass_ms(0)
    assert bench.heartbeat(*member) == expected
