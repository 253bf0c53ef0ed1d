"""Share groups, which Apache Kafka has left in the log."""

from __future__ import annotations

import pytest

from protocol.coordinator.share_group import ShareGroupMetadataKey, ShareGroupMetadataValue
from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups.bench import T0, WEEK_MS, now
from tests.unit.broker.coordinator.groups.left_logs import started, written


async def test_share_groups_are_kept_as_they_are(caplog: pytest.LogCaptureFixture) -> None:
    bench, count = await started((ShareGroupMetadataKey(group_id="share"), ShareGroupMetadataValue(), 0))
    assert "holds the share group share: it is kept, but not served" in caplog.text
    response = now(bench.join(group_id="share"))
    assert (response.error_code, response.member_id) == (ErrorCode.INCONSISTENT_GROUP_PROTOCOL, "")
    assert bench.commit_error({T0: 9}, group_id="share") == ErrorCode.GROUP_ID_NOT_FOUND
    assert now(bench.delete_offsets({"t": [0]}, group_id="share")).error_code == ErrorCode.GROUP_ID_NOT_FOUND
    assert bench.delete("share") == {"share": ErrorCode.UNSUPPORTED_VERSION}
    assert now(bench.fetch({"t": [0]}, group_id="share")).topics[0].partitions[0].committed_offset == -1
    (described,) = now(bench.describe("share"))
    assert (described.error_code, described.error_message) == (69, "Group share is not a classic group.")
    bench.time.pass_ms(2 * WEEK_MS)
    assert await bench.list(types=["Share"]) == [("share", "share", "Empty", "share")]
    assert written(bench, count) == []
