"""The result rule on random topics: a command's result equals that of a plain model, or its exit code is not 0."""

import json
import random
import threading
import time
from contextlib import ExitStack
from typing import NamedTuple

import pytest

from tests.features.values.tools import new_name
from tests.features.values.topics import send
from tests.support.seeds import SEED
from tests.support.waiting import DEADLINE_S, NEVER_S

pytestmark = pytest.mark.long
DAY_MS = 86_400_000


class Written(NamedTuple):
    value: int
    timestamp: int
    is_committed: bool
    is_held: bool
    """Whether the record lies behind the first record of an open transaction."""


def fill_randomly(tools, stack, topic, rng, now_ms):
    """Writes plain records and committed, aborted and open transactions, with timestamps in any order."""
    plain, finishing, unfinished = (
        stack.enter_context(tools.stock_producer(is_transactional=each)) for each in (False, True, True)
    )
    unfinished.begin_transaction()
    stack.callback(unfinished.abort_transaction, DEADLINE_S)
    written, is_held = [], False
    for value in range(rng.randint(1, 8)):
        kind = rng.choice(["plain", "plain", "committed", "aborted", "open"])
        timestamp = now_ms - rng.choice([1, 3, 5, 8, 9]) * DAY_MS
        record = [{"value": str(value), "timestamp": timestamp}]
        if kind in ("plain", "open"):
            send(plain if kind == "plain" else unfinished, topic, record)
        else:
            finishing.begin_transaction()
            send(finishing, topic, record)
            (finishing.commit_transaction if kind == "committed" else finishing.abort_transaction)(DEADLINE_S)
            tools.await_markers(topic, open_count=int(is_held))
        is_held |= kind == "open"
        written.append(Written(value, timestamp, kind in ("plain", "committed"), is_held))
    return [each for each in written if each.is_committed]


@pytest.mark.parametrize("seed", range(SEED, SEED + 6))
def test_a_result_is_whole_or_the_command_fails(tools, seed):
    rng, topic, now_ms = random.Random(seed), tools.new_topic(), int(time.time() * 1000)
    since_ms, until_ms, no_wait = now_ms - 6 * DAY_MS, now_ms - 2 * DAY_MS, ("--transaction-wait", "0s")
    with ExitStack() as stack:
        committed = fill_randomly(tools, stack, topic, rng, now_ms)
        in_range = [each for each in committed if since_ms <= each.timestamp < until_ms]
        for options, expected in (
            (["-e"], committed),
            (["-e", "-n", 100], committed),
            (["-e", "-o", -2], committed[-2:]),
            (["-o", f"@{since_ms}", "-u", f"@{until_ms}"], in_range),
        ):
            if any(each.is_held for each in expected):
                tools.run("consume", topic, *options, *no_wait, code=1)
            else:
                assert tools.consume_values(topic, *options, *no_wait) == [each.value for each in expected]

        is_held = any(each.is_held for each in committed)
        out = tools.run("sql", f"select count(*) n from {topic}", *no_wait, code=int(is_held))
        assert is_held or json.loads(out) == {"n": len(committed)}

        visible = [each for each in committed if not each.is_held]
        lines = tools.run("consume", topic, "-e", "-g", group := new_name(), *no_wait)
        copy = tools.new_topic(config={"retention.ms": str(7 * DAY_MS)})
        has_expired = bool(visible) and all(each.timestamp < now_ms - 7 * DAY_MS for each in visible)
        tools.produce_lines(copy, lines, code=int(has_expired))
        assert tools.consume_values(copy, "-e") == [each.value for each in visible]
    rest = tools.consume_values(topic, "-e", "-g", group, "--transaction-wait", f"{NEVER_S}s")
    assert rest == [each.value for each in committed if each.is_held]


def test_a_busy_topic_whose_transactions_last_a_second_never_fails(tools):
    topic, is_over, acknowledged = tools.new_topic(2), threading.Event(), []

    def transact(client, pause_s):
        is_over.wait(pause_s)
        while not is_over.is_set():
            client.begin_transaction()
            send(client, topic, [{"value": "-1", "partition": each} for each in (0, 1)])
            is_over.wait(1)
            client.commit_transaction(DEADLINE_S)

    with ExitStack() as stack:
        plain = stack.enter_context(tools.stock_producer())
        for pause_s in (0, 0.5):
            client = stack.enter_context(tools.stock_producer(is_transactional=True))
            thread = threading.Thread(target=transact, args=(client, pause_s))
            thread.start()
            stack.callback(thread.join)
            stack.callback(is_over.set)
        for number in range(4):
            send(plain, topic, [{"value": str(number), "partition": number % 2}])
            acknowledged.append(number)
            for options in (["-e"], ["-u", "@0s"], ["-e", "-g", new_name()]):
                values = tools.consume_values(topic, *options)
                assert (sorted(each for each in values if each >= 0), tools.warnings) == (acknowledged, "")
            out = tools.run("sql", f"select count(*) n from {topic} where _value::varchar != '-1'")
            assert json.loads(out) == {"n": len(acknowledged)}
