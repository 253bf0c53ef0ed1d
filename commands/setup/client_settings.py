"""Builds an application's settings in the format of each client library. The functions do no I/O.

The settings speed up failover. With its defaults, a library whose leader stops responding waits for a request to time
out before it looks for a new leader. That takes up to a minute. So the generated settings refresh the metadata often,
and use shorter timeouts.

A producer gets a short request timeout only if it is idempotent. Any other producer could duplicate records when it
retries a write that has timed out.
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from client.addresses import Address
from client.settings import REGISTRY_URL
from commands.setup.node_settings import build_login, build_trust
from protocol.sasl.scram import SCRAM_SHA_512

_REFRESH_MS: Final = 5000
_CONNECT_TIMEOUT_MS: Final = 5000
_JAVA_CONNECT_TIMEOUT_MS: Final = 2000
"""The connection setup timeout for Java clients.

It can be shorter than librdkafka's, because Java clients double the timeout after each failure.
"""
_REQUEST_TIMEOUT_MS: Final = 10_000

_JAVA: Final = {
    "metadata.max.age.ms": str(_REFRESH_MS),
    "socket.connection.setup.timeout.ms": str(_JAVA_CONNECT_TIMEOUT_MS),
    "request.timeout.ms": str(_REQUEST_TIMEOUT_MS),  # Java's producer is idempotent by default.
    # A client that is connecting to a silent node asks no other node for metadata. By default, it connects again
    # before retry.backoff.ms allows that request, and may keep doing so for minutes.
    "reconnect.backoff.ms": "500",
    "reconnect.backoff.max.ms": "2000",
    # The kernel sizes them. Java's own sizes allow only about 100 KB per round trip.
    "receive.buffer.bytes": "-1",
    "send.buffer.bytes": "-1",
}
_FETCH_LIMIT: Final = {"fetch.max.bytes": str(3 << 20)}
"""The fetch.max.bytes for consumers.

With this limit, a consumer on a 10 Mbit/s link can receive responses from three brokers within the request timeout.

The limit has to be in the client's settings. A broker cannot make its responses smaller by itself, because it cannot
detect a slow link behind a proxy.
"""
_LIBRDKAFKA: Final = {
    "topic.metadata.refresh.interval.ms": str(_REFRESH_MS),
    "metadata.max.age.ms": "900000",  # Otherwise librdkafka forgets all leaders after three failed refreshes.
    "socket.connection.setup.timeout.ms": str(_CONNECT_TIMEOUT_MS),
}
_LIBRDKAFKA_SHARED: Final = {**_LIBRDKAFKA, "check.crcs": "true"}
_LIBRDKAFKA_CONSUMER: Final = {**_LIBRDKAFKA_SHARED, **_FETCH_LIMIT, "socket.timeout.ms": str(_REQUEST_TIMEOUT_MS)}
_LIBRDKAFKA_PRODUCER: Final = {
    **_LIBRDKAFKA,
    "socket.timeout.ms": str(_REQUEST_TIMEOUT_MS),
    "enable.idempotence": "true",
}
_PYTHON: Final = {"metadata_max_age_ms": _REFRESH_MS}
_PYTHON_PRODUCER: Final = {**_PYTHON, "request_timeout_ms": _REQUEST_TIMEOUT_MS, "enable_idempotence": True}

_SPRING_PREFIX: Final = "spring.kafka.properties."
_CONNECT_PREFIXES: Final = ("", "producer.", "consumer.", "admin.")
"""The prefixes under which each setting is repeated for Kafka Connect.

A worker does not pass its own settings to the producers, consumers and admin clients of its connectors.
"""


class ClusterAccess(NamedTuple):
    cluster_id: str
    ca: str
    brokers: Sequence[Address]
    registry_urls: Sequence[str]


class ClientFile(NamedTuple):
    purpose: str
    connection: Mapping[str, Any]
    """The file's connection settings: addresses, login and CA. Every run of `barnabas client` updates them."""
    defaults: Mapping[str, Any] = {}
    """Recommended settings, which the user may change or remove."""
    since_version: int = 1
    """The `client_files.VERSION` in which this file was added to a client's settings folder."""
    needs_group: bool = False
    """Whether a consumer with this file needs a group.id even if it joins no group."""


def build_client_files(
    access: ClusterAccess, user: str, password: str, ca_file: Path, version: int
) -> dict[str, ClientFile]:
    """Returns an application's settings files, by name. Where possible, a file contains the CA certificate itself
    rather than its path, so that the file can be moved.
    """
    return {
        **_build_java_files(access, user, password),
        **_build_librdkafka_files(access, user, password, ca_file, version),
        **_build_other_files(access, user, password, ca_file),
    }


def _build_java_files(access: ClusterAccess, user: str, password: str) -> dict[str, ClientFile]:
    servers = ",".join(map(str, access.brokers))
    security = build_login(user, password) | build_trust(access.ca)
    java = {
        **security,
        REGISTRY_URL: ",".join(access.registry_urls),
        "basic.auth.credentials.source": "USER_INFO",
        "basic.auth.user.info": f"{user}:{password}",
        **_add_prefixes(build_trust(access.ca), "schema.registry."),
    }
    return {
        "java.properties": ClientFile(
            "Java, Kafka Streams, Flink, and `barnabas ... --command-config`",
            {"bootstrap.servers": servers, **java},
            _JAVA | _FETCH_LIMIT,
        ),
        "spring.properties": ClientFile(
            "Spring Boot",
            {"spring.kafka.bootstrap-servers": servers, **_add_prefixes(java, _SPRING_PREFIX)},
            _add_prefixes(_JAVA | _FETCH_LIMIT, _SPRING_PREFIX),
        ),
        "connect.properties": ClientFile(
            "Kafka Connect and MirrorMaker 2",
            {"bootstrap.servers": servers, **_add_prefixes(security, *_CONNECT_PREFIXES)},
            {
                **_add_prefixes(_JAVA, *_CONNECT_PREFIXES),
                **_add_prefixes(_FETCH_LIMIT, "consumer."),
                "producer.enable.idempotence": "true",
            },
            since_version=2,
        ),
    }


def _build_librdkafka_files(
    access: ClusterAccess, user: str, password: str, ca_file: Path, version: int
) -> dict[str, ClientFile]:
    login = {
        "bootstrap.servers": ",".join(map(str, access.brokers)),
        "security.protocol": "SASL_SSL" if version == 1 else "sasl_ssl",  # FastStream takes only lower case.
        "sasl.mechanism": SCRAM_SHA_512.name,
        "sasl.username": user,
        "sasl.password": password,
    }
    embedded = {**login, "ssl.ca.pem": access.ca}
    with_path = {**login, "ssl.ca.location": str(ca_file)}
    return {
        "confluent-kafka.json": ClientFile(
            "confluent-kafka for Python, and other libraries on librdkafka",
            embedded,
            _LIBRDKAFKA_SHARED,
            needs_group=True,
        ),
        "confluent-kafka-producer.json": ClientFile(
            "  for their producers: idempotent, with a faster failover", embedded, _LIBRDKAFKA_PRODUCER, since_version=2
        ),
        "confluent-kafka-consumer.json": ClientFile(
            "  for their consumers: with a faster failover",
            embedded,
            _LIBRDKAFKA_CONSUMER,
            since_version=2,
            needs_group=True,
        ),
        "librdkafka.properties": ClientFile("kcat -F", with_path, _select_for_kcat(_LIBRDKAFKA_SHARED)),
        "librdkafka-producer.properties": ClientFile(
            "kcat -P -F", with_path, _select_for_kcat(_LIBRDKAFKA_PRODUCER), since_version=2
        ),
    }


def _select_for_kcat(settings: Mapping[str, str]) -> dict[str, str]:
    """Returns the librdkafka settings for kcat: `settings` without socket.connection.setup.timeout.ms.

    kcat's container image has librdkafka 1.8.2, which rejects that setting.
    """
    return {key: value for key, value in settings.items() if key != "socket.connection.setup.timeout.ms"}


def _build_other_files(access: ClusterAccess, user: str, password: str, ca_file: Path) -> dict[str, ClientFile]:
    brokers = [str(each) for each in access.brokers]
    mechanism = SCRAM_SHA_512.name
    registry_url = ",".join(access.registry_urls)
    python = {
        "bootstrap_servers": brokers,
        "security_protocol": "SASL_SSL",
        "sasl_mechanism": mechanism,
        "sasl_plain_username": user,
        "sasl_plain_password": password,
    }
    go = {"brokers": brokers, "username": user, "password": password, "ca": access.ca}
    kafkajs = {
        "brokers": brokers,
        "ssl": {"ca": access.ca},
        "sasl": {"mechanism": mechanism.lower(), "username": user, "password": password},
    }
    registry = {"url": registry_url, "basic.auth.user.info": f"{user}:{password}", "ssl.ca.location": str(ca_file)}
    # No value needs quotes or a line break, which Docker, systemd and shells would each read differently.
    environment = {
        "KAFKA_BOOTSTRAP_SERVERS": ",".join(brokers),
        "KAFKA_SECURITY_PROTOCOL": "SASL_SSL",
        "KAFKA_SASL_MECHANISM": mechanism,
        "KAFKA_SASL_USERNAME": user,
        "KAFKA_SASL_PASSWORD": password,
        "KAFKA_SSL_CA_BASE64": b64encode(access.ca.encode()).decode(),
        "SCHEMA_REGISTRY_URL": registry_url,
    }
    return {
        "python.json": ClientFile(f"kafka-python and aiokafka, with {ca_file.name}", python, _PYTHON),
        "python-producer.json": ClientFile(
            "  for their producers: idempotent, with a faster failover", python, _PYTHON_PRODUCER, since_version=2
        ),
        "go.json": ClientFile("franz-go, Sarama and kafka-go", go),
        "kafkajs.json": ClientFile("KafkaJS", kafkajs),
        "schema-registry.json": ClientFile("confluent-kafka's SchemaRegistryClient", registry),
        "kafka.env": ClientFile("environment variables for Docker, systemd or a shell", environment, since_version=2),
    }


def _add_prefixes(settings: Mapping[str, str], *prefixes: str) -> dict[str, str]:
    return {prefix + key: value for prefix in prefixes for key, value in settings.items()}
