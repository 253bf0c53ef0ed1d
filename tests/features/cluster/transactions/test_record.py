"""The known outcome of a transaction whose client has died, depending on how far it got."""

from __future__ import annotations

import pytest

from tests.faults.simulation.transaction_history import Op, Outcome, Poll, Read, Send
from tests.features.cluster.transactions.record import Account

pytestmark = pytest.mark.extended

PARTITIONS = 6
WORK = ["begin", "send t 1 11", "read 2 40 7", "send copies 2 12", "sent t 1 11 30"]
STEPS = (Send(1, 11, 30), Poll((Read(2, 40, 7),)), Send(PARTITIONS + 2, 12))


@pytest.mark.parametrize(
    ("said", "is_fenced", "outcome"),
    [
        ([*WORK, "ending", "ok"], False, Outcome.OK),
        ([*WORK, "fail"], False, Outcome.FAIL),
        (WORK, False, Outcome.FAIL),
        ([*WORK, "ending"], False, Outcome.INFO),
        ([*WORK, "ending", "gone _FENCED"], False, Outcome.INFO),
        ([*WORK, "ending", "gone _FENCED"], True, Outcome.FAIL),
    ],
)
def test_the_outcome_depends_on_the_clients_last_line(said: list[str], is_fenced: bool, outcome: Outcome) -> None:
    account = Account(3, PARTITIONS)
    told = [op for line in said if (op := account.hear(line)) is not None]
    left = account.close(is_fenced=is_fenced)
    assert [*told, *([left] if left else [])] == [Op(3, outcome, STEPS, is_transaction=True)]


def test_a_client_between_transactions_leaves_nothing_open() -> None:
    account = Account(3, PARTITIONS)
    assert account.hear("ready") is None
    assert account.close(is_fenced=False) is None
