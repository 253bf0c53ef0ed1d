"""Planted bugs of the handover from a node that half works."""

from unittest.mock import patch

from tests.faults.simulation.plan import IMPAIRED_PAUSE_MAX_S
from tests.faults.simulation.planting import Bug

CHANGES = {
    "has_replication_listener": True,
    "think_s": 1.5,
    "pause_max_s": IMPAIRED_PAUSE_MAX_S,
    "properties": {"replica.lag.time.max.ms": "30000"},
}


def _impairment_overlooked():
    return patch("broker.controller.impairment.Evidence.find_impairments", lambda *_: {})


IMPAIRMENT_BUGS = (
    Bug(
        "impairment-overlooked", "a node that cannot commit keeps leading", _impairment_overlooked,
        ("hang_syncs", "close_replication_port"), is_synced=True, changes=CHANGES,
    ),
)  # fmt: skip
