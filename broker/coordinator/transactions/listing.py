"""The filter of ListTransactions. Counterpart: TransactionStateManager.listTransactionStates."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import NamedTuple

from broker.coordinator.transactions.transaction import (
    STATES_BY_TITLE,
    TITLES_NEVER_SEEN,
    Transaction,
    TransactionState,
)


class ListFilter(NamedTuple):
    """The filters of a ListTransactions request. A transaction is listed only if it matches every filter.

    A filter that is None is not applied. Neither is a negative `duration_ms`.
    """

    states: frozenset[TransactionState] | None = None
    producer_ids: frozenset[int] | None = None
    duration_ms: int = -1
    """The minimum age of a listed transaction. A transactional id that never began a transaction counts as very old, as
    in Kafka.
    """
    matches: Callable[[str], bool] | None = None
    """A function that says whether a transactional id matches the request's pattern. None matches all ids."""

    def includes(self, transaction: Transaction, now_ms: int) -> bool:
        if self.producer_ids is not None and transaction.producer_id not in self.producer_ids:
            return False
        if self.states is not None and transaction.state not in self.states:
            return False
        if self.duration_ms >= 0 and now_ms - transaction.start_ms <= self.duration_ms:
            return False
        return self.matches is None or self.matches(transaction.transactional_id)


def states_of(titles: Collection[str]) -> tuple[frozenset[TransactionState] | None, list[str]]:
    """Parses the state filter of ListTransactions. Returns (states, unknown names).

    `states` is None if `titles` is empty, which means that all states match.
    """
    states = frozenset(STATES_BY_TITLE[title] for title in titles if title in STATES_BY_TITLE)
    unknown = [title for title in titles if title not in STATES_BY_TITLE and title not in TITLES_NEVER_SEEN]
    return (states if titles else None), list(dict.fromkeys(unknown))
