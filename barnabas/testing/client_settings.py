"""The settings with which Python clients connect to a secure test broker."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class ClientSettings:
    """The settings that `barnabas client` writes. Each property returns a new dictionary, from the file of its name."""

    folder: Path
    """The folder with all files, for an application that loads them itself. It is removed with the broker."""

    @property
    def confluent_kafka(self) -> dict[str, Any]:
        """For any client of confluent-kafka."""
        return self._read("confluent-kafka.json")

    @property
    def confluent_kafka_producer(self) -> dict[str, Any]:
        return self._read("confluent-kafka-producer.json")

    @property
    def confluent_kafka_consumer(self) -> dict[str, Any]:
        return self._read("confluent-kafka-consumer.json")

    @property
    def python(self) -> dict[str, Any]:
        """The keyword arguments for any client of kafka-python or aiokafka."""
        return self._read_with_ca("python.json")

    @property
    def python_producer(self) -> dict[str, Any]:
        return self._read_with_ca("python-producer.json")

    def _read(self, name: str) -> dict[str, Any]:
        settings: dict[str, Any] = json.loads((self.folder / name).read_text())
        return settings

    def _read_with_ca(self, name: str) -> dict[str, Any]:
        import ssl  # Only these clients need it, and gevent must be able to patch it first.

        return {**self._read(name), "ssl_context": ssl.create_default_context(cafile=self.folder / "ca.pem")}
