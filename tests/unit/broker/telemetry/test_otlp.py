"""Valid and invalid metrics pushed by clients."""

from __future__ import annotations

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.telemetry.otlp import Point, read_points
from protocol.errors import DecodeError
from tests.unit.broker.telemetry.messages import gauge, metrics_data, number, part, point, total

GOOD = metrics_data(
    gauge("g", point(1.5, a="x", b=True, c=-3, d=0.5), point(2)),
    total("s", point(7)),
    total("d", point(8.0), delta=True, monotonic=False),
    client_rack="r",
)


def test_gauges_and_sums_with_their_attributes() -> None:
    common = {"client_rack": "r"}
    assert read_points(GOOD, 100) == [
        Point("g", common | {"a": "x", "b": "true", "c": "-3", "d": "0.5"}, 1.5),
        Point("g", common, 2),
        Point("s", common, 7, is_counter=True),
        Point("d", common, 8.0, is_delta=True),
    ]


def test_no_more_points_are_read_than_asked_for() -> None:
    assert len(read_points(metrics_data(*[gauge("g", point(1))] * 50), 3)) == 3


def test_unknown_and_valueless_metrics_are_skipped() -> None:
    histogram = part(2, part(1, "h") + part(9, part(1, b"\x09" + bytes(8))))
    nothing = gauge("n", point(1) + number(8, 1))
    assert read_points(metrics_data(histogram, nothing, gauge("g", point(1))) + part(15, b"new"), 100) == [
        Point("g", {}, 1)
    ]
    assert read_points(b"", 100) == []


@pytest.mark.parametrize(
    "data",
    [
        b"\x0a",
        b"\x0a\x05ab",
        b"\xff" * 11,
        number(1, 5),
        b"\x0b",
        part(1, part(2, part(2, part(1, "g") + part(5, part(1, b"\x21\x00"))))),
        metrics_data(part(2, number(1, 3))),
    ],
)
def test_bad_data_is_refused(data: bytes) -> None:
    with pytest.raises(DecodeError):
        read_points(data, 100)


@given(st.binary(max_size=60), st.integers(0, len(GOOD)), st.integers(0, 8))
def test_anything_is_read_or_refused(noise: bytes, at: int, dropped: int) -> None:
    for data in (noise, GOOD[:at] + noise + GOOD[at + dropped :]):
        with contextlib.suppress(DecodeError):
            read_points(data, 100)
