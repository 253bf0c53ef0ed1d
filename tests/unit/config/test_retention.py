"""The rule that says whether new settings keep less than old ones."""

import pytest

from config.keys import TOPIC_KEYS
from config.retention import DELETING_KEYS, find_reductions

DEFAULTS = {key: TOPIC_KEYS[key].default for key in DELETING_KEYS}
COMPACTED = {"cleanup.policy": "compact"}


@pytest.mark.parametrize(
    ("before", "after", "reduced"),
    [
        ({}, DEFAULTS, []),
        ({}, {"retention.ms": "360000"}, ["retention.ms"]),
        ({}, {"retention.ms": -1, "retention.bytes": 0}, ["retention.bytes"]),
        ({"retention.ms": "-1"}, {"retention.ms": 2**63 - 1}, ["retention.ms"]),
        ({}, {"delete.retention.ms": "0", "local.retention.ms": "1", "segment.ms": "1"}, []),
        ({}, {"cleanup.policy": ""}, []),
        ({}, {"cleanup.policy": ["compact", "delete"]}, ["cleanup.policy"]),
        ({"cleanup.policy": "compact, delete"}, COMPACTED, []),
        (COMPACTED, {"retention.ms": "1"}, []),
        (COMPACTED, {"delete.retention.ms": "0"}, ["delete.retention.ms"]),
        (COMPACTED, {"cleanup.policy": "delete", "retention.ms": "1"}, ["cleanup.policy", "retention.ms"]),
        ({"remote.storage.enable": True}, {"remote.storage.enable": " False"}, ["remote.storage.enable"]),
        ({}, {"unclean.leader.election.enable": True}, ["unclean.leader.election.enable"]),
        ({"retention.ms": None}, {"retention.ms": "1000"}, ["retention.ms"]),
        ({}, {"retention.ms": None}, ["retention.ms"]),
    ],
)
def test_the_settings_that_keep_less_are_found(before, after, reduced):
    assert find_reductions(DEFAULTS | before, after) == reduced
