"""The storage of metrics that clients push: names, size limits and expiry."""

from __future__ import annotations

from broker.telemetry.otlp import Point
from broker.telemetry.pushed_metrics import LABELS_MAX, PREFIX, VALUE_MAX, PushedMetrics
from broker.web.metrics.table import METRICS
from protocol.ids import Uuid
from tests.support.clock import ManualClock

A, B = Uuid(b"a" * 16), Uuid(b"b" * 16)
MINUTE = 60_000


def shown(metrics: PushedMetrics) -> dict[str, float]:
    return {
        series.name + "".join(f" {name}={value}" for name, value in series.labels): value
        for series, value, _ in metrics
    }


def test_names_are_prefixed_and_have_only_valid_characters() -> None:
    metrics = PushedMetrics(ManualClock())
    points = [
        Point(
            "org.apache.kafka.producer.record.send.total", {"node-id": "1", "__name__": "up", "client_id": "fake"}, 1
        ),
        Point('up{a="b"} 1\n', {}, 2),
        Point("", {"": "x"}, 3),
    ]
    metrics.take(A, {"client_id": "c"}, points, MINUTE)
    assert shown(metrics) == {
        "kafka_client_producer_record_send_total client_id=c label_name__=up node_id=1": 1,
        "kafka_client_up_a__b___1_ client_id=c": 2,
        "kafka_client_ client_id=c label_=x": 3,
    }
    assert not any(name.startswith(PREFIX) for name in METRICS)


def test_a_push_takes_the_place_of_the_one_before() -> None:
    metrics = PushedMetrics(ManualClock())
    metrics.take(A, {}, [Point("a", {}, 1), Point("b", {}, 1)], MINUTE)
    metrics.take(A, {}, [Point("a", {}, 2)], MINUTE)
    assert shown(metrics) == {"kafka_client_a": 2}


def test_deltas_since_the_last_push_are_added_up() -> None:
    metrics = PushedMetrics(ManualClock())
    for _ in range(3):
        metrics.take(A, {}, [Point("a", {}, 5, is_counter=True, is_delta=True)], MINUTE)
    assert shown(metrics) == {"kafka_client_a": 15}


def test_silent_clients_are_forgotten() -> None:
    clock = ManualClock()
    metrics = PushedMetrics(clock)
    metrics.take(A, {"client_id": "a"}, [Point("a", {}, 1)], MINUTE)
    metrics.take(B, {"client_id": "b"}, [Point("a", {}, 1)], 2 * MINUTE)
    clock.now_s += 60
    assert list(shown(metrics)) == ["kafka_client_a client_id=b"]
    clock.now_s += 60
    assert shown(metrics) == {}
    assert metrics._size == 0


def test_the_stored_metrics_are_limited() -> None:
    metrics = PushedMetrics(ManualClock(), room=8000)
    many = [Point(f"m{number}", {}, 1) for number in range(100)]
    for number in range(20):
        metrics.take(Uuid(bytes([number]) * 16), {"client_id": str(number)}, many, MINUTE)
    assert metrics._size <= 8000
    assert len(shown(metrics)) + metrics.dropped == 2000
    metrics.take(A, {}, [Point("x", {str(number): "v" * 1000 for number in range(100)}, 1)], MINUTE)
    (series,) = (series for series, _, _ in pushed([Point("n" * 999, {"k" * 999: "v" * 999}, 1)]))
    assert len(series.name) == len(PREFIX) + VALUE_MAX
    assert [(len(name), len(value)) for name, value in series.labels] == [(VALUE_MAX, VALUE_MAX)]


def test_the_labels_of_a_series_are_limited() -> None:
    (series,) = (each for each, _, _ in pushed([Point("x", {f"l{number}": "v" for number in range(99)}, 1)]))
    assert len(series.labels) == LABELS_MAX


def pushed(points: list[Point]) -> PushedMetrics:
    metrics = PushedMetrics(ManualClock())
    metrics.take(A, {}, points, MINUTE)
    return metrics
