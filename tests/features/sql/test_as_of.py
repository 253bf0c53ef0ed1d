"""`--as-of` gives the topics as they were, or says what is missing."""

import json
import time

import pytest
from confluent_kafka import Producer

from tests.support.librdkafka import create_topic
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.extended

NOON = 1_769_860_800_000
AS_OF = ("--as-of", "2026-01-31T12:00Z")
COMPACTED = {"cleanup.policy": "compact"}


def write(producer, topic, key, number, after_ms):
    value = None if number is None else json.dumps({"n": number})
    producer.produce(topic, value, key, timestamp=NOON + after_ms)


def change(sql, *words):
    """Runs a command that has no option for the registry."""
    url, sql.registry_url = sql.registry_url, None
    assert sql.command(*words)[0] == 0, sql.errors
    sql.registry_url = url


def test_latest_chooses_among_the_records_up_to_the_time(sql):
    history = [("a", 1, -9), ("b", 2, -8), ("c", 3, -7), ("c", None, -6), ("a", 4, 1), ("b", None, 2), ("d", 5, 0)]
    with sql.producer("features") as producer:
        for each in history:
            write(producer, "features", *each)
    assert sql.rows("select _key, n from latest.features order by 1", *AS_OF) == [["a", 1], ["b", 2], ["d", 5]]
    assert (sql.rows("select count(*) from features", *AS_OF), sql.errors) == ([[5]], "")
    assert sql.rows("select n from features", "--as-of", "2020-01-01T00:00Z") == []

    change(sql, "topic", "trim", "features", "--before", "1", "-y")
    assert sql.rows("select count(*) from features", *AS_OF) == [[4]]
    assert "the first records of features-0 have been deleted" in sql.errors


def test_markers_and_aborted_records_are_no_sign_of_compaction(sql):
    create_topic(sql.bootstrap, "decided", 1, COMPACTED)
    producer = Producer({"bootstrap.servers": sql.bootstrap, "transactional.id": "decided"})
    producer.init_transactions(DEADLINE_S)
    for number, end in enumerate(
        [producer.commit_transaction, producer.abort_transaction, producer.commit_transaction]
    ):
        producer.begin_transaction()
        write(producer, "decided", f"k{number}", number, -1)
        producer.flush(DEADLINE_S)
        end(DEADLINE_S)
    assert (sql.rows("select n from latest.decided order by 1", *AS_OF), sql.errors) == ([[0], [2]], "")


def test_a_compacted_topic_is_refused_unless_the_time_is_within_its_lag(sql):
    create_topic(sql.bootstrap, "cleaned", 1, COMPACTED | {"segment.ms": "1", "min.cleanable.dirty.ratio": "0"})
    producer = Producer({"bootstrap.servers": sql.bootstrap})
    for each in ("a", 1, -10), ("a", 2, 10), ("b", 3, 20):
        write(producer, "cleaned", *each)
        producer.flush(DEADLINE_S)
    wait_until(lambda: sql.rows("select count(*) from cleaned") == [[2]], "the first record is compacted")

    for query in "from latest.cleaned", "from latest.cleaned where _time > '2026-01-01'":
        assert sql.run(query, *AS_OF) == (1, "")
        assert "compaction has removed records of cleaned-0" in sql.errors
    assert sql.rows("select n from latest.cleaned", *AS_OF, "--allow-partial") == []

    change(sql, "config", "set", "topic", "cleaned", "min.compaction.lag.ms=86400000", "-y")
    recently = f"@{round(time.time() * 1000) - 60_000}"
    assert sql.rows("select n from latest.cleaned order by 1", "--as-of", recently) == [[2], [3]]
    assert "is wrong if min.compaction.lag.ms was shorter then" in sql.errors
    assert sql.run("from latest.cleaned", *AS_OF)[0] == 1
