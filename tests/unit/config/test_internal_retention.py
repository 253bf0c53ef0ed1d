"""Which changes let an internal topic lose entries."""

import pytest

from config.internal_retention import find_losing_changes, list_keeping_settings

POLICY, MS, BYTES, UNCLEAN = "cleanup.policy", "retention.ms", "retention.bytes", "unclean.leader.election.enable"


@pytest.mark.parametrize(
    ("is_compacted", "own", "changes", "losing"),
    [
        (True, {}, {POLICY: "compact, delete"}, [POLICY]),
        (True, {}, {POLICY: "delete", MS: "-1"}, [POLICY]),
        (True, {}, {POLICY: None}, [POLICY]),
        (True, {}, {POLICY: "compact", MS: "1", BYTES: None, "delete.retention.ms": "0"}, []),
        (True, {MS: "1"}, {MS: None}, []),
        (True, {POLICY: "compact,delete"}, {MS: "1"}, [MS]),
        (True, {POLICY: "delete"}, {POLICY: "compact"}, []),
        (True, {}, {UNCLEAN: " True"}, [UNCLEAN]),
        (True, {UNCLEAN: "true"}, {UNCLEAN: "false"}, []),
        (False, {}, {MS: "31536000000", BYTES: "0"}, [MS, BYTES]),
        (False, {}, {MS: None}, [MS]),
        (False, {}, {MS: "soon"}, []),
        (False, {}, {POLICY: "compact"}, [POLICY]),
        (False, {MS: "5"}, {MS: "6"}, []),
        (False, {MS: "unreadable"}, {MS: "6"}, [MS]),
        (False, {POLICY: ""}, {POLICY: "delete"}, []),
        (False, {POLICY: "", MS: "5"}, {POLICY: "delete"}, [POLICY]),
    ],
)
def test_the_losing_changes(is_compacted, own, changes, losing):
    own = list_keeping_settings(is_compacted=is_compacted) | own
    assert find_losing_changes(own, changes, is_compacted=is_compacted) == losing


@pytest.mark.parametrize("is_compacted", [False, True])
def test_a_topic_that_inherits_everything_can_get_the_keeping_settings(is_compacted):
    keeping = list_keeping_settings(is_compacted=is_compacted)
    assert find_losing_changes({}, keeping, is_compacted=is_compacted) == []
    assert find_losing_changes({}, {MS: "1"}, is_compacted=is_compacted) == [MS]
