"""The steps of a transaction at which a process can be killed.

Each step is recognized by a request or a response, which a proxy holds back (`tests/support/node_proxies.py`).
"""

from __future__ import annotations

from typing import Final, NamedTuple

from protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest
from protocol.messages.end_txn import EndTxnRequest
from protocol.messages.init_producer_id import InitProducerIdRequest
from protocol.messages.produce import ProduceRequest
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest
from protocol.schema import Message
from tests.support.node_proxies import Side

MARKER_SENDER: Final = "-txn-marker-sender"
VERIFIER: Final = "AddPartitionsToTxnManager-"
"""Brokers identify themselves in their client ids: the coordinator, and a partition leader that queries it."""


class Step(NamedTuple):
    name: str
    side: Side
    request: type[Message]
    asker: str = ""
    """Part of the client id, if the request does not come from the client."""
    is_older: bool = False
    """Clients of transaction.version 2 never reach this step."""
    held: int = 1
    """How many such requests or answers."""


ASKED, ANSWERED = Side.REQUEST, Side.ANSWER
BEGINNING: Final = (
    Step("the client asks for its producer id", ASKED, InitProducerIdRequest),
    Step("the client has its producer id, and does not know", ANSWERED, InitProducerIdRequest),
)
STEPS: Final = (
    *BEGINNING,
    Step("partitions are to be added", ASKED, AddPartitionsToTxnRequest, is_older=True),
    Step("partitions are added", ANSWERED, AddPartitionsToTxnRequest, is_older=True),
    Step("a leader asks whether its partition takes part", ASKED, AddPartitionsToTxnRequest, VERIFIER),
    Step("a leader is to hear that its partition takes part", ANSWERED, AddPartitionsToTxnRequest, VERIFIER),
    Step("records are on their way", ASKED, ProduceRequest),
    Step("records are written", ANSWERED, ProduceRequest),
    Step("the group is to be added", ASKED, AddOffsetsToTxnRequest, is_older=True),
    Step("the group is added", ANSWERED, AddOffsetsToTxnRequest, is_older=True),
    Step("offsets are on their way", ASKED, TxnOffsetCommitRequest),
    Step("offsets are written", ANSWERED, TxnOffsetCommitRequest),
    Step("the end is asked for", ASKED, EndTxnRequest),
    Step("the end is decided, and the client does not know", ANSWERED, EndTxnRequest),
    Step("the end is decided, and another broker has no marker", ASKED, WriteTxnMarkersRequest, MARKER_SENDER),
    Step("one other broker has its markers", ANSWERED, WriteTxnMarkersRequest, MARKER_SENDER),
    Step(
        "all have their markers, and the end is not complete", ANSWERED, WriteTxnMarkersRequest, MARKER_SENDER, held=2
    ),
)
