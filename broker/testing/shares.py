"""The progress of a share group, from the state that this node's share coordinator has stored.

Kafka's protocol cannot say which records after the start offset are complete.
"""

from __future__ import annotations

from typing import Final

from barnabas.node_messages import Share
from broker.node.node import Node
from broker.web.metrics.share_samples import stored_states

_DONE: Final = (2, 4)
"""The delivery states acknowledged and archived."""


def shares(node: Node, group: str) -> list[Share]:
    found = []
    for group_id, topic, partition, state in stored_states(node):
        if group_id == group:
            share = Share(topic, partition, state.start_offset, [])
            for batch in (each for each in state.combined_batches() if each.delivery_state in _DONE):
                if batch.first_offset == share.start_offset:
                    share.start_offset = batch.last_offset + 1
                else:
                    share.done.append((batch.first_offset, batch.last_offset))
            found.append(share)
    return found
