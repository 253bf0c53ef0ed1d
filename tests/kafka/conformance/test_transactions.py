"""Transactional producers and their transactions: each state, each error that a single node can return."""

from __future__ import annotations

from typing import Any

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, Case, Cases
from tests.kafka.conformance.client import Answer, Client
from tests.kafka.conformance.transactions import completed, ends, partitions_to_add, producer, transaction

pytestmark = pytest.mark.extended

cases = Cases()


def init(b: Client, v: int, transactional_id: str, **values: Any) -> Answer:
    asked = {"transactional_id": transactional_id, "transaction_timeout_ms": 60000, **values}
    return b.ask("InitProducerId", v, **asked)


def end(b: Client, v: int, who: dict[str, Any], *, committed: bool = True, **values: Any) -> Answer:
    return b.ask("EndTxn", v, **{**who, "committed": committed, **values})


def described(b: Client, transactional_id: str) -> None:
    completed(b, transactional_id)
    b.ask("DescribeTransactions", 0, transactional_ids=[transactional_id])


# ---- InitProducerId


@cases("InitProducerId", ALL)
def epochs_of_a_transactional_id(b: Client, v: int) -> None:
    name = b.name("x")
    who = producer(b, name)
    for _ in range(3):
        init(b, v, name)
    described(b, name)
    for producer_id, epoch in (
        (who["producer_id"], 3),
        (who["producer_id"], 3),
        (who["producer_id"], 2),
        (who["producer_id"], 9),
        (who["producer_id"] + 100_000, 4),
        (-1, 4),
        (who["producer_id"], -1),
    ):
        init(b, v, name, producer_id=producer_id, producer_epoch=epoch)


@cases("InitProducerId", ALL)
def timeouts_of_transactions(b: Client, v: int) -> None:
    name = b.name("x")
    producer(b, name)
    for timeout_ms in (0, -1, 900_001, 2**31 - 1, 900_000, 1):
        init(b, v, name, transaction_timeout_ms=timeout_ms)


@cases("InitProducerId", ALL)
def what_is_ongoing_is_aborted_first(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create()
    transaction(b, v, name, (topic, 0))
    init(b, v, name)
    described(b, name)
    init(b, v, name)
    described(b, name)


@cases("InitProducerId", [3, 4, 5])
def what_is_ongoing_is_aborted_for_its_own_producer(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create()
    who = transaction(b, v, name, (topic, 0))
    init(b, v, name, producer_id=who["producer_id"] + 100_000, producer_epoch=0)
    init(b, v, name, producer_id=who["producer_id"], producer_epoch=who["producer_epoch"])
    described(b, name)
    init(b, v, name, producer_id=who["producer_id"], producer_epoch=0)
    init(b, v, name, producer_id=who["producer_id"], producer_epoch=1)


@cases("InitProducerId", [3, 4, 5])
def a_new_id_for_who_has_one_already(b: Client, v: int) -> None:
    name = b.name("x")
    producer(b, b.name("warm"))
    init(b, v, name, producer_id=1234, producer_epoch=3)
    init(b, v, name, producer_id=1234, producer_epoch=3)


# ---- AddPartitionsToTxn, AddOffsetsToTxn


@cases("AddPartitionsToTxn", ALL)
def partitions(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create(partitions=2)
    who = producer(b, name)
    for number in (0, 0, 1):
        b.ask("AddPartitionsToTxn", v, **partitions_to_add(who, (topic, number)))
    for change in ({"producer_epoch": 5}, {"producer_id": 987_654}, {"transactional_id": b.name("unknown")}):
        b.ask("AddPartitionsToTxn", v, **partitions_to_add({**who, **change}, (topic, 0)))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add({**who, "transactional_id": ""}, (topic, 0)))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add(who, (topic, 0), (topic, 2)))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add(who, ("nobody.knows", 0)))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add(who))


@cases("AddPartitionsToTxn", [4, 5])
def verification(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create(partitions=2)
    who = producer(b, name)
    b.ask("AddPartitionsToTxn", v, **partitions_to_add(who, (topic, 0), verify_only=True))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add(who, (topic, 0)))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add(who, (topic, 0), verify_only=True))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add(who, (topic, 1), verify_only=True))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add(who, ("nobody.knows", 1), verify_only=True))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add({**who, "producer_epoch": 3}, (topic, 0), verify_only=True))
    b.ask("AddPartitionsToTxn", v, **partitions_to_add({**who, "producer_id": 3}, (topic, 0), verify_only=True))
    described(b, name)


@cases("AddPartitionsToTxn", [4, 5])
def of_no_transaction_at_all(b: Client, v: int) -> None:
    b.start("AddPartitionsToTxn", v, transactions=[]).never()


@cases("AddOffsetsToTxn", ALL)
def offsets(b: Client, v: int) -> None:
    who, group = producer(b, b.name("x")), b.name("group")
    b.ask("AddOffsetsToTxn", v, **who, group_id=group)
    for change in ({"producer_epoch": 5}, {"producer_id": 987_654}, {"transactional_id": ""}):
        b.ask("AddOffsetsToTxn", v, **{**who, **change}, group_id=group)
    b.ask("AddOffsetsToTxn", v, **who, group_id="")


# ---- EndTxn


@cases("EndTxn", ALL)
def ends_of_what_never_began(b: Client, v: int) -> None:
    who = producer(b, b.name("x"))
    end(b, v, who)
    end(b, v, who, producer_epoch=7)
    end(b, v, who, producer_id=987_654)
    end(b, v, who, transactional_id=b.name("unknown"))
    end(b, v, who, transactional_id="")
    end(b, v, who, committed=False)
    described(b, b.name("x"))


def _ends(b: Client, v: int, *, committed: bool) -> None:
    name, (topic, _) = b.name("x"), b.create()
    who = transaction(b, v, name, (topic, 0))
    end(b, v, who, committed=committed, producer_epoch=who["producer_epoch"] + 1)
    end(b, v, who, committed=committed)
    described(b, name)
    end(b, v, who, committed=committed)
    end(b, v, who, committed=not committed)
    bumped = {**who, "producer_epoch": who["producer_epoch"] + 1}
    end(b, v, bumped, committed=True)
    end(b, v, bumped, committed=False)
    described(b, name)


@cases("EndTxn", ALL)
def commits(b: Client, v: int) -> None:
    _ends(b, v, committed=True)


@cases("EndTxn", ALL)
def aborts(b: Client, v: int) -> None:
    _ends(b, v, committed=False)


@cases("EndTxn", ALL)
def a_fenced_producer(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create()
    who = transaction(b, v, name, (topic, 0))
    producer(b, name)
    end(b, v, who)
    b.ask("AddPartitionsToTxn", 3, **partitions_to_add(who, (topic, 0)))


@cases("EndTxn", [5])
def replaced_by_an_older_client(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create()
    who = producer(b, name)
    ends(b, 4, transaction(b, 4, name, (topic, 0)), committed=True)
    end(b, v, who)


@cases("InitProducerId", [4])
def a_replaced_producer_during_a_transaction(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create()
    replaced = producer(b, name)
    transaction(b, 4, name, (topic, 0))
    b.ask("InitProducerId", v, transaction_timeout_ms=60_000, **replaced)


# ---- listing and describing


@cases("DescribeTransactions")
def descriptions(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create()
    producer(b, name)
    b.ask("DescribeTransactions", v, transactional_ids=[name, b.name("unknown"), ""])
    transaction(b, 5, name, (topic, 0))
    b.ask("DescribeTransactions", v, transactional_ids=[name])


@cases("ListTransactions", ALL)
def lists(b: Client, v: int) -> None:
    name, (topic, _) = b.name("x"), b.create()
    who = transaction(b, 5, name, (topic, 0))
    ids = [who["producer_id"]]
    for filters in (
        {},
        {"state_filters": ["Ongoing"]},
        {"state_filters": ["Empty", "Dead", "PrepareEpochFence", "ongoing", "Strange"]},
        {"duration_filter": 0},
        {"duration_filter": 3_600_000},
        {"transactional_id_pattern": ".*x"},
        {"transactional_id_pattern": "x"},
        {"transactional_id_pattern": ""},
    ):
        b.ask("ListTransactions", v, producer_id_filters=ids, **filters)
    b.ask("ListTransactions", v, producer_id_filters=[987_654])
    b.ask("ListTransactions", v, producer_id_filters=ids, transactional_id_pattern="(")


# ---- FindCoordinator


@cases("FindCoordinator", ALL, since=1)
def of_transactions(b: Client, v: int) -> None:
    b.ask("FindCoordinator", v, key_type=1, key=b.name("x"), coordinator_keys=[b.name("x"), b.name("y")])
    b.ask("FindCoordinator", v, key_type=1, key="", coordinator_keys=[""])


@cases.parametrize()
def test_transactions(case: Case, pair: Pair) -> None:
    pair.compare(case)
