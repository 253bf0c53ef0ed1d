"""How the application and the checks reach the cluster."""

from __future__ import annotations

import base64
import json
import ssl
import time
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from tests.support.secured_cluster import MECHANISM

USER = "app"
READ_DEADLINE_S = 240.0


@dataclass(frozen=True)
class Access:
    directory: Path
    bootstrap: str
    registries: list[str]

    def password(self, user: str = USER) -> str:
        return (self.directory / f"{user}.password").read_text()

    def settings(self, client_id: str) -> dict[str, Any]:
        return {
            "bootstrap.servers": self.bootstrap,
            "client.id": client_id,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.directory / "certificates/ca.pem"),
            "sasl.mechanism": MECHANISM,
            "sasl.username": USER,
            "sasl.password": self.password(),
            "topic.metadata.refresh.interval.ms": 30_000,
        }

    def consumer(self, group: str, extra: dict[str, Any] | None = None) -> Any:
        return Consumer(self.settings(group) | {"group.id": group, "auto.offset.reset": "earliest"} | (extra or {}))

    def read_all(self, topic: str) -> list[Any]:
        """Returns the committed records of a topic, in the order of each partition."""
        consumer = self.consumer(
            "app.reader", {"enable.auto.commit": False, "enable.partition.eof": True, "check.crcs": True}
        )
        try:
            left = set(consumer.list_topics(topic, 30).topics[topic].partitions)
            assert left, f"{topic} has no partitions"
            consumer.assign([TopicPartition(topic, each, OFFSET_BEGINNING) for each in left])
            deadline, messages = time.monotonic() + READ_DEADLINE_S, []
            while left:
                assert time.monotonic() < deadline, f"partitions {left} of {topic} cannot be read to their end"
                if (message := consumer.poll(0.5)) is None:
                    continue
                if not message.error():
                    messages.append(message)
                elif message.error().code() == KafkaError._PARTITION_EOF:
                    left.discard(message.partition())
            return messages
        finally:
            consumer.close()

    def ask_registry(self, url: str, body: object = None) -> Any:
        token = base64.b64encode(f"{USER}:{self.password()}".encode()).decode()
        headers = {"Authorization": f"Basic {token}", "Content-Type": "application/json"}
        request = urllib.request.Request(url, None if body is None else json.dumps(body).encode(), headers)
        context = ssl.create_default_context(cafile=self.directory / "certificates/ca.pem")
        with urllib.request.urlopen(request, timeout=60, context=context) as response:
            return json.load(response)
