"""A restored log has segments that retention can delete as timely as the original's."""

from __future__ import annotations

import pytest

from tests.unit.restore.backups import START_MS, BackupBuilder, open_log, records_of, restore_node

MINUTES = (0, 59, 61, 30, 100, 500)


@pytest.mark.parametrize(("policy", "base_offsets"), [("delete", [0, 2, 5, 6]), ("compact", [0, 6])])
def test_no_segment_of_a_log_with_retention_spans_more_than_segment_ms(policy, base_offsets):
    backup = BackupBuilder()
    backup.topic("visits", config={"segment.ms": "3600000", "cleanup.policy": policy})
    for minutes in MINUTES:
        backup.append("visits", [(b"key", b"%d" % minutes)], max_timestamp=START_MS + minutes * 60_000)
    backup.point()
    files, _ = restore_node(backup.store, force=True)
    log = open_log(files, "visits")
    assert [each.base_offset for each in log.segments] == base_offsets
    assert tuple(int(each.value) for each in records_of(log)) == MINUTES
