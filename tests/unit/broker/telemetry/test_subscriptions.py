"""The metrics that clients are asked to push, and when they may push them."""

from __future__ import annotations

import pytest

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, ConfigResourceType, MetadataImage, MetadataProvenance
from broker.metadata.publishers import LoaderManifest
from broker.telemetry import subscriptions as module
from broker.telemetry.subscriptions import ClientSubscription, PushRequest, Subscriptions
from protocol.errors import ApiError, ErrorCode
from protocol.ids import METADATA_TOPIC_ID, ZERO_UUID, Uuid
from protocol.metadata.configs import ConfigRecord
from tests.support.clock import ManualClock
from tests.support.controller import SeededRandom

ID = Uuid(b"i" * 16)
CLIENT = {"client_id": "c-1", "client_software_name": "apache-kafka-java", "client_software_version": "4.3.1"}


class Cluster:
    def __init__(self) -> None:
        self.clock = ManualClock()
        self.subscriptions = Subscriptions(1000, self.clock, SeededRandom())
        self.image: MetadataImage = EMPTY_IMAGE

    def subscribe(self, name: str, **settings: str | None) -> None:
        delta = MetadataDelta(self.image)
        for key, value in settings.items():
            delta.replay(
                ConfigRecord(
                    resource_type=ConfigResourceType.CLIENT_METRICS,
                    resource_name=name,
                    name=key.replace("_", "."),
                    value=value,
                )
            )
        self.image = delta.apply(MetadataProvenance())
        self.subscriptions.on_metadata(delta, self.image, LoaderManifest(is_snapshot=False))

    def ask(self) -> ClientSubscription:
        return self.subscriptions.ask(ID, CLIENT)[1]

    def push(self, subscription_id: int, *, compression: int = 0, size: int = 10, is_last: bool = False) -> ErrorCode:
        try:
            self.subscriptions.push(ID, PushRequest(subscription_id, compression, size, is_last), CLIENT)
        except ApiError as error:
            return error.code
        return ErrorCode.NONE


@pytest.fixture
def cluster() -> Cluster:
    made = Cluster()
    made.subscribe("s", metrics="org.apache.kafka.producer.", interval_ms="1000", match="client_id=c-.*")
    return made


def test_a_client_gets_the_subscriptions_that_match_it(cluster: Cluster) -> None:
    cluster.subscribe("t", metrics="a,org.apache.kafka.producer.", interval_ms="500")
    cluster.subscribe("u", metrics="*", match="client_id=c")
    cluster.subscribe("v", metrics="b", match="client_software_name=apache.*,client_software_version=3.*")
    assert cluster.ask()[1:] == (("a", "org.apache.kafka.producer."), 500)
    cluster.subscribe("u", match="client_id=c-1,client_instance_id=.{22}")
    assert cluster.ask()[1:] == (("*",), 500)
    for name in "stuv":
        cluster.subscribe(name, metrics=None, match=None, interval_ms=None)
    assert cluster.ask()[1:] == ((), 300_000)


def test_a_client_without_an_id_gets_one() -> None:
    subscriptions = Cluster().subscriptions
    first, second = (subscriptions.ask(ZERO_UUID, CLIENT)[0] for _ in range(2))
    assert ZERO_UUID not in (first, second)
    assert first != second
    assert len(subscriptions) == 2


def test_an_early_request_is_refused_unless_something_has_changed(cluster: Cluster) -> None:
    first = cluster.ask()
    with pytest.raises(ApiError) as refused:
        cluster.ask()
    assert refused.value.code == ErrorCode.THROTTLING_QUOTA_EXCEEDED
    cluster.subscribe("s", interval_ms="2000")
    assert cluster.ask().subscription_id != first.subscription_id
    cluster.clock.now_s += 2
    cluster.ask()


def test_a_client_pushes_after_it_has_asked_and_then_once_in_its_interval(cluster: Cluster) -> None:
    subscription_id = cluster.ask().subscription_id
    assert cluster.push(subscription_id) == ErrorCode.NONE
    cluster.clock.now_s += 0.5
    assert cluster.push(subscription_id) == ErrorCode.THROTTLING_QUOTA_EXCEEDED
    cluster.clock.now_s += 0.5
    assert cluster.push(subscription_id) == ErrorCode.NONE
    assert cluster.push(subscription_id, is_last=True) == ErrorCode.NONE, "the last push may come at any time"
    assert cluster.push(subscription_id, is_last=True) == ErrorCode.INVALID_REQUEST


def test_pushes_that_are_refused(cluster: Cluster) -> None:
    subscription_id = cluster.ask().subscription_id
    refused = []
    for compression, size in ((9, 10), (0, 1001), (4, 1000)):
        refused.append(cluster.push(subscription_id, compression=compression, size=size))
        cluster.clock.now_s += 1
    assert refused == [ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, ErrorCode.TELEMETRY_TOO_LARGE, ErrorCode.NONE]
    assert cluster.push(subscription_id + 1) == ErrorCode.UNKNOWN_SUBSCRIPTION_ID
    cluster.ask()  # at once, to learn the right one
    for reserved in (ZERO_UUID, METADATA_TOPIC_ID):
        with pytest.raises(ApiError):
            cluster.subscriptions.push(reserved, PushRequest(1, 0, 1), CLIENT)


def test_silent_and_excess_clients_are_forgotten(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster.ask()
    cluster.clock.now_s += 61
    cluster.subscriptions.ask(ZERO_UUID, CLIENT)
    assert len(cluster.subscriptions) == 1
    monkeypatch.setattr(module, "INSTANCES_MAX", 3)
    for _ in range(5):
        cluster.subscriptions.ask(ZERO_UUID, CLIENT)
    assert len(cluster.subscriptions) == 3


def test_a_pattern_that_only_java_can_read_is_left_out(cluster: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    cluster.subscribe("java", metrics="b", match=r"client_id=\p{Alpha}+")
    assert cluster.ask().metrics == ("org.apache.kafka.producer.",)
    assert "subscription java" in caplog.text


def test_a_last_push_that_is_refused_can_be_repeated(cluster: Cluster) -> None:
    subscription_id = cluster.ask().subscription_id
    assert cluster.push(subscription_id + 1, is_last=True) == ErrorCode.UNKNOWN_SUBSCRIPTION_ID
    assert cluster.push(subscription_id, is_last=True) == ErrorCode.NONE


def test_a_reserved_id_gets_no_subscription(cluster: Cluster) -> None:
    with pytest.raises(ApiError) as refusal:
        cluster.subscriptions.ask(METADATA_TOPIC_ID, CLIENT)
    assert refusal.value.code == ErrorCode.INVALID_REQUEST
