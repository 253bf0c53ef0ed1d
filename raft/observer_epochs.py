"""Lets an observer rejoin a quorum whose epoch has decreased because most voters were restored from old disks.

After such a restore, an observer may know epoch 20 while the new leader is in epoch 12. The leader rejects the
observer's fetches, because they carry a later epoch than the leader's. A voter in this situation would start an
election. An observer cannot, and would wait silently until the quorum happens to reach epoch 20.

So the observer sends its epoch in a tagged field. The leader steps down and moves to that epoch, which Raft always
allows. The next leader accepts the observer's fetches, and the two logs are compared as usual (`committed_records.py`).

Stepping down is also harmless if no disk was restored. An observer learns its epochs from voters. So if the observer is
ahead of the leader, some voter is ahead too, and the leader is already out of date.

Observers that run Apache Kafka do not send the field, and so keep waiting. Waiting is
safer for those observers, because they lack the check in `committed_records.py`. If they rejoined, they would truncate
their logs to match the restored leader's log.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from protocol.extensions.tags import Tag, read_tag, set_tag
from protocol.messages.fetch import FetchRequest
from raft.checks import EPOCH_MAX

if TYPE_CHECKING:
    from raft.quorum import Quorum

logger = logging.getLogger(__name__)


def add_observer_epoch(quorum: Quorum, request: FetchRequest) -> None:
    is_leader_silent = quorum.now.ms - quorum.leader_heard_ms > quorum.config.fetch_timeout_ms
    if is_leader_silent and not quorum.may_start_election and quorum.outline.end_offset > 0:
        set_tag(request, Tag.OBSERVER_EPOCH, quorum.epoch.to_bytes(4))


def catch_up_with_observer(quorum: Quorum, request: FetchRequest) -> None:
    """Makes the leader step down and adopt an observer's epoch, if the observer's fetch reports a later epoch than the
    leader's.

    The caller must have checked the request's cluster id.
    """
    epoch = int.from_bytes(read_tag(request, Tag.OBSERVER_EPOCH) or b"")
    if quorum.is_leader and quorum.epoch < epoch <= EPOCH_MAX:
        logger.warning("a node without a vote has already seen epoch %d, so epoch %d ends", epoch, quorum.epoch)
        quorum.transition_to_unattached(epoch)
