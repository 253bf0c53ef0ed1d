"""The headers of Spring, Kafka Connect and Kafka Streams, and how they are shown."""

import pytest

from admin.columns import FetchedRecords
from admin.dead_letters.headers import Failure, read_binary_number, read_failure, remove_framework_headers
from admin.dead_letters.topic_replay import matches_reason
from commands.records.printer import table_printer
from protocol.ids import TopicPartition
from tests.support.dead_letters import TIMEOUT, spring_headers, streams_headers

SPRING = spring_headers("orders", 2, 300, 1_800_000_000_000)
RETRY = [(name.replace("dlt-", "") if "group" not in name else name, value) for name, value in SPRING]
CONNECT = [
    ("__connect.errors.topic", b"orders"),
    ("__connect.errors.partition", b"2"),
    ("__connect.errors.offset", b"300"),
    ("__connect.errors.connector.name", b"files"),
    ("__connect.errors.class.name", b"JsonConverter"),
    ("__connect.errors.exception.class.name", TIMEOUT.encode()),
]
SOURCE = TopicPartition("orders", 2)
OF_SPRING = Failure(SOURCE, 300, 1_800_000_000_000, TIMEOUT, "billing")


@pytest.mark.parametrize(
    ("headers", "failure"),
    [
        (SPRING, OF_SPRING),
        ([*RETRY, ("retry_topic-attempts", b"\0\0\0\3")], OF_SPRING),
        (CONNECT, Failure(SOURCE, 300, None, TIMEOUT, "connect-files")),
        (streams_headers("orders", 2, 300), Failure(SOURCE, 300, None, TIMEOUT)),
        ([*spring_headers("older", 0, 1, 2, "Other", "others"), *SPRING], OF_SPRING),
        ([*CONNECT, *SPRING], OF_SPRING),
        ([*SPRING, *streams_headers("clicks", 0, 1, "Late")], Failure(TopicPartition("clicks", 0), 1, None, "Late")),
        ([*SPRING, *streams_headers("", -1, -1)], Failure(reason=TIMEOUT)),
        (streams_headers("no topic", 0, 0), Failure(reason=TIMEOUT)),
        ([*SPRING, ("kafka_dlt-original-partition", b"\0\1")], Failure(reason=TIMEOUT)),
        ([*SPRING, ("kafka_dlt-original-topic", None)], Failure(reason=TIMEOUT)),
        ([("kafka_dlt-key-exception-fqcn", b"BadKey")], Failure(reason="BadKey")),
        ([], Failure()),
    ],
)
def test_the_last_failure_counts_and_its_headers_are_removed(headers, failure):
    assert read_failure([("trace", b"7"), *headers]) == failure
    assert remove_framework_headers([("trace", b"7"), *headers, ("trace", None)]) == [("trace", b"7"), ("trace", None)]


@pytest.mark.parametrize(
    ("name", "data", "number"),
    [
        ("kafka_original-timestamp", b"\xff" * 8, -1),
        ("retry_topic-backoff-timestamp", (1_800_000_000_000).to_bytes(6), 1_800_000_000_000),
        ("retry_topic-attempts", b"\3", 3),
        ("kafka_dlt-original-partition", b"1000", None),
        ("kafka_dlt-original-offset", b"\0\0\0\1", None),
        ("kafka_dlt-original-offset", None, None),
        ("count", b"\0\0\0\1", None),
    ],
)
def test_only_springs_binary_numbers_are_numbers(name, data, number):
    assert read_binary_number(name, data) == number


@pytest.mark.parametrize("is_raw", [False, True])
def test_the_table_of_consume_shows_the_numbers_unless_it_is_raw(is_raw):
    _, print_rows = table_printer(has_topic=False, is_raw=is_raw)
    table = print_rows(FetchedRecords(SOURCE, 0, [(0, 0, None, b"order", SPRING)]))
    assert (b"partition=2, kafka_dlt-original-offset=300," in table) is not is_raw


def test_a_reason_is_a_whole_class_name_or_a_pattern():
    assert all(matches_reason(TIMEOUT, each) for each in (TIMEOUT, "SocketTimeoutException", "*Timeout*", "java.net.*"))
    assert matches_reason("shop.Billing$Declined", "Declined")
    assert not matches_reason(TIMEOUT, "TimeoutException")
