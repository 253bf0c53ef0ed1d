"""On random topics, a result equals that of a plain model or the exit code is not 0. Ordinary topics never fail."""

import json
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from typing import NamedTuple

import pytest
from confluent_kafka import Producer

from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

START_MS = 1_700_000_000_000
TROUBLES = ("open", "strings", "mixed", "long", "escapes", "quotes")
SEEDS = [1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 8))]


class Order(NamedTuple):
    key: str
    total: Decimal
    city: str
    time_ms: int


def draw_order(draw, troubles):
    """Returns an order with a timestamp in no particular order, and its key and value as they are written."""
    total = Decimal(draw.choice([-5, 9, 25, 100, 1000, draw.randrange(999)]))
    if "long" in troubles and draw.random() < 0.2:
        total += Decimal("12345678901234567.89")
    order = Order(f"k{draw.randrange(6)}", total, draw.choice(["Kraków", "Oslo"]), START_MS + draw.randrange(60_000))
    is_string = "strings" in troubles or ("mixed" in troubles and draw.random() < 0.5)
    total_json = f'"{total}"' if is_string else total
    city_json = json.dumps(order.city, ensure_ascii="escapes" in troubles and draw.random() < 0.5)
    key = json.dumps(order.key) if "quotes" in troubles else order.key
    return order, key, f'{{"total": {total_json}, "city": {city_json}}}'


def write_orders(producer, topic, draw, troubles):
    orders = []
    for _ in range(draw.randrange(4, 12)):
        order, key, value = draw_order(draw, troubles)
        producer.produce(topic, value, key, int(order.key[1:]) % 2, timestamp=order.time_ms)
        orders.append(order)
    assert producer.flush(DEADLINE_S) == 0
    return orders


def fill_topic(sql, transactional, topic, draw, troubles):
    """Returns the committed orders. With the trouble `open`, some of them lie behind an open transaction."""
    committed = []
    with sql.producer(topic, 2) as plain:
        for kind in draw.sample(["plain", "commit", "abort"], 3):
            if kind == "plain":
                committed += write_orders(plain, topic, draw, troubles)
                continue
            transactional.begin_transaction()
            orders = write_orders(transactional, topic, draw, TROUBLES if kind == "abort" else troubles)
            committed += orders if kind == "commit" else []
            getattr(transactional, f"{kind}_transaction")(DEADLINE_S)
        if "open" in troubles:
            transactional.begin_transaction()
            write_orders(transactional, topic, draw, troubles)
            committed += write_orders(plain, topic, draw, troubles)
    return committed


def model_results(topic, orders, draw):
    until_ms, key = START_MS + draw.randrange(60_000), draw.choice(orders).key
    latest = {each.key: each for each in orders}
    counts = {
        f"_time < make_timestamptz({until_ms * 1000})": sum(each.time_ms < until_ms for each in orders),
        f"_time >= make_timestamptz({until_ms * 1000})": sum(each.time_ms >= until_ms for each in orders),
        "total > '30'": sum(each.total > 30 for each in orders),
        "_value like '%ków%'": sum(each.city == "Kraków" for each in orders),
        f"_key = '{key}'": sum(each.key == key for each in orders),
    }
    return {
        **{f"select count(*) from {topic} where {condition}": [count] for condition, count in counts.items()},
        f"select max(total) from {topic}": [max(each.total for each in orders)],
        f"select total from {topic} order by total": sorted(each.total for each in orders),
        f"select total from latest.{topic} order by _key": [latest[each].total for each in sorted(latest)],
    }


def read_numbers(out):
    rows = (json.loads(line, parse_float=Decimal) for line in out.splitlines())
    return [Decimal(value) for row in rows for value in row.values()]


def start_transactional(sql, name):
    settings = {"transactional.id": name, "transaction.timeout.ms": 900_000}
    producer = Producer({"bootstrap.servers": sql.bootstrap, **settings})
    producer.init_transactions(DEADLINE_S)
    return producer


@pytest.mark.parametrize("seed", SEEDS)
def test_a_result_is_right_or_the_query_fails(sql, seed):
    draw, transactional = random.Random(seed), start_transactional(sql, f"troubled_{seed}")
    for trouble in TROUBLES:
        topic, troubles = f"troubled_{trouble}_{seed}", {trouble, draw.choice(TROUBLES[1:])}
        orders, failures = fill_topic(sql, transactional, topic, draw, troubles), 0
        for query, expected in model_results(topic, orders, draw).items():
            code, out = sql.run(query, *["--transaction-wait", "0s"] * ("open" in troubles))
            assert read_numbers(out) == ([] if code else expected), (query, troubles)
            assert not code or "--allow-partial" in sql.errors, (query, troubles)
            failures += code
        assert failures, f"the topic has none of its troubles: {troubles}"
        if "open" in troubles:
            transactional.abort_transaction(DEADLINE_S)


@pytest.mark.parametrize("seed", SEEDS)
def test_an_ordinary_topic_never_fails(sql, seed):
    draw, topic = random.Random(seed), f"ordinary_{seed}"
    transactional, is_done = start_transactional(sql, topic), threading.Event()
    orders = fill_topic(sql, transactional, topic, draw, ())
    for query, expected in model_results(topic, orders, draw).items():
        code, out = sql.run(query)
        assert (code, read_numbers(out), sql.errors) == (0, expected, ""), query

    def keep_busy():
        while not is_done.is_set():
            transactional.begin_transaction()
            transactional.produce(topic, '{"total": 1}', partition=0)
            transactional.flush(DEADLINE_S)
            is_done.wait(1)
            transactional.commit_transaction(DEADLINE_S)

    plain = Producer({"bootstrap.servers": sql.bootstrap})
    with ThreadPoolExecutor(1) as threads:
        busy = threads.submit(keep_busy)
        try:
            for _ in range(3):
                orders += write_orders(plain, topic, draw, ())
                found = sql.rows(f"select count(city) from {topic}", "--transaction-wait", f"{DEADLINE_S}s")
                assert (found, sql.errors) == ([[len(orders)]], "")
        finally:
            is_done.set()
        busy.result()


def test_an_open_transaction_fails_only_a_query_that_may_need_the_records_behind_it(sql):
    transactional = start_transactional(sql, "held")
    sql.fill("held", [json.dumps({"n": n}) for n in range(3)])
    transactional.begin_transaction()
    transactional.produce("held", '{"n": -1}')
    assert transactional.flush(DEADLINE_S) == 0
    plain = Producer({"bootstrap.servers": sql.bootstrap})
    plain.produce("held", '{"n": 3}')
    assert plain.flush(DEADLINE_S) == 0
    no_wait = ("--transaction-wait", "0s")
    assert sql.rows("describe held", *no_wait)[0][0] == "n" and "open transaction" in sql.errors
    for order in "_offset", "_partition, _offset":
        assert (sql.rows(f"select n from held order by {order} limit 2", *no_wait), sql.errors) == ([[0], [1]], "")
    for rest in "_offset limit 4", "_offset limit 2 offset 2", "_offset desc limit 2", "n limit 2":
        assert sql.run(f"select n from held order by {rest}", *no_wait) == (1, "") and "open transaction" in sql.errors
    transactional.abort_transaction(DEADLINE_S)
