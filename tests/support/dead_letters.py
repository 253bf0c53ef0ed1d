"""The headers that frameworks add to a dead letter."""

from __future__ import annotations

from protocol.records.record import Header

TIMEOUT = "java.net.SocketTimeoutException"


def spring_headers(
    topic: str, partition: int, offset: int, timestamp: int, reason: str = TIMEOUT, group: str = "billing"
) -> list[Header]:
    return [
        ("kafka_dlt-exception-fqcn", b"org.springframework.kafka.listener.ListenerExecutionFailedException"),
        ("kafka_dlt-exception-cause-fqcn", reason.encode()),
        ("kafka_dlt-original-topic", topic.encode()),
        ("kafka_dlt-original-partition", partition.to_bytes(4)),
        ("kafka_dlt-original-offset", offset.to_bytes(8)),
        ("kafka_dlt-original-timestamp", timestamp.to_bytes(8)),
        ("kafka_dlt-original-consumer-group", group.encode()),
    ]


def streams_headers(topic: str, partition: int, offset: int, reason: str = TIMEOUT) -> list[Header]:
    values = {"exception": reason, "topic": topic, "partition": partition, "offset": offset}
    return [(f"__streams.errors.{name}", str(value).encode()) for name, value in values.items()]
