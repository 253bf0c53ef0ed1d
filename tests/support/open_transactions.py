"""Queries a cluster's coordinators about transactions, with requests that any client version could send."""

from __future__ import annotations

from typing import Final

from protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse
from protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from tests.support import wire
from tests.support.cluster import Cluster

ENDED: Final = ("Empty", "CompleteCommit", "CompleteAbort")


def state_of(cluster: Cluster, transactional_id: str) -> str | None:
    """Returns None if no live node currently coordinates the transaction."""
    request = DescribeTransactionsRequest(transactional_ids=[transactional_id])
    for node in cluster.brokers:
        if node.process is not None:
            (state,) = wire.ask(node.bootstrap, request, 0, DescribeTransactionsResponse).transaction_states
            if state.error_code == 0:
                return state.transaction_state
    return None


def open_transactions(cluster: Cluster) -> dict[str, str]:
    """Their states by transactional id."""
    answers = [
        wire.ask(node.bootstrap, ListTransactionsRequest(), 0, ListTransactionsResponse) for node in cluster.brokers
    ]
    return {
        each.transactional_id: each.transaction_state
        for answer in answers
        for each in answer.transaction_states
        if each.transaction_state not in ENDED
    }
