from __future__ import annotations

from confluent_kafka import KafkaError

from commands.records.delivery_report import DeliveryReport


class Message:
    def __init__(self, partition: int, offset: int | None) -> None:
        self._where, self._offset = partition, offset

    def topic(self) -> str:
        return "orders"

    def partition(self) -> int:
        return self._where

    def offset(self) -> int | None:
        return self._offset

    def timestamp(self) -> tuple[int, int]:
        return 1, 1000

    def key(self) -> bytes | None:
        return None


def test_records_are_counted_where_they_went() -> None:
    tally = DeliveryReport()
    for partition, offset in ((1, 4), (0, 9), (1, 5), (2, -1), (2, None)):
        tally.count(None, Message(partition, offset))
    assert [tuple(row.values()) for row in tally.rows()] == [
        ("orders", 0, 1, 9, 9),
        ("orders", 1, 2, 4, 5),
        ("orders", 2, 2, None, None),
    ]
    assert tally.failed == 0


def test_the_first_failure_is_reported() -> None:
    tally = DeliveryReport()
    tally.count(KafkaError(KafkaError.MSG_SIZE_TOO_LARGE, "too large"), Message(0, None))
    tally.count(KafkaError(KafkaError._PURGE_QUEUE, "purged"), Message(0, None))
    assert (tally.failed, tally.cause, list(tally.rows())) == (2, "too large", [])


def test_a_compacted_topic_reports_that_a_record_needs_a_key() -> None:
    tally = DeliveryReport()
    tally.count(KafkaError(KafkaError.INVALID_RECORD, "invalid"), Message(0, None))
    assert tally.cause == "invalid; it has no key, and a compacted topic requires one"


def test_a_record_that_ran_out_of_time_leads_to_the_doctor() -> None:
    tally = DeliveryReport()
    tally.count(KafkaError(KafkaError._MSG_TIMED_OUT, "timed out"), Message(0, None))
    assert tally.cause == "timed out; `barnabas doctor` can help to find the cause"


def test_only_a_rejected_record_has_a_known_outcome() -> None:
    for has_acks, expected in (
        (True, "1 record was acknowledged, and 3 have"),
        (False, "0 records were acknowledged, and 4 have"),
    ):
        tally = DeliveryReport(has_acks=has_acks)
        tally.count(KafkaError(KafkaError.MSG_SIZE_TOO_LARGE, "too large"), Message(0, None))
        assert tally.describe_progress(0) is None
        tally.count(None, Message(0, 0))
        for code in (KafkaError._MSG_TIMED_OUT, KafkaError.NOT_ENOUGH_REPLICAS_AFTER_APPEND):
            tally.count(KafkaError(code, "failed"), Message(0, None))
        assert tally.describe_progress(1).startswith(expected)
