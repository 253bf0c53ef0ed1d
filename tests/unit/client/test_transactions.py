"""The list of transactions, and the detection of hanging ones."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from client.addresses import Address
from client.client import Node
from client.transactions import Listing, OpenTransaction, Transaction, hanging, list_transactions
from protocol.ids import TopicPartition

HERE = TopicPartition("orders", 0)
OPEN = OpenTransaction(HERE, start_offset=5, producer_id=7, producer_epoch=3, coordinator_epoch=0, last_ms=0)
KNOWN = Transaction("shop", "Ongoing", Node(1, Address("a", 1)), 7, 3, 60_000, 0, [HERE])


@pytest.mark.parametrize(
    ("known", "hangs"),
    [
        (KNOWN, False),
        (KNOWN._replace(state="PrepareAbort", producer_epoch=4), False),
        (KNOWN._replace(state="CompleteCommit"), True),
        (KNOWN._replace(partitions=[TopicPartition("orders", 1)]), True),
        (KNOWN._replace(producer_epoch=2), True),
        (KNOWN._replace(producer_id=8), True),
    ],
)
def test_a_transaction_hangs_that_its_coordinator_will_not_end(known: Transaction, hangs: bool) -> None:
    assert hanging([OPEN], {known.producer_id: known}) == ([OPEN] if hangs else [])


def test_an_id_that_two_coordinators_list_is_returned_once() -> None:
    bank, shop = Listing("bank", "Empty", 8, 2), Listing("shop", "Ongoing", 7, 1)
    client = Mock(retry=lambda attempt: attempt())
    client.map.return_value = [[shop._replace(state="Empty", coordinator=2), bank], [shop]]
    assert list_transactions(client) == [bank, shop]
