"""How far a follower truncates, given its leader's answer."""

from types import SimpleNamespace

import pytest

from broker.replication.follower.state_machine import Truncation, _truncation_for


@pytest.mark.parametrize(
    ("leaders_end", "own_epoch", "own_end", "offset"),
    [
        (-1, 3, 15, 7),  # The leader knows no such epoch: only the high watermark is certain.
        (12, -1, -1, 12),
        (25, -1, -1, 20),
        (12, 2, 15, 15),  # The leader's end is that of another epoch.
        (25, 2, 22, 20),
        (12, 3, 15, 12),
        (18, 3, 15, 15),
        (25, 3, 22, 20),
    ],
)
def test_truncation_keeps_all_records_that_may_match_the_leader(leaders_end, own_epoch, own_end, offset):
    own = SimpleNamespace(epoch=own_epoch, offset=own_end)
    log = SimpleNamespace(high_watermark=7, log_end_offset=20, end_offset_for_epoch=lambda _: own)
    assert _truncation_for(log, 3, leaders_end) == Truncation(offset)
