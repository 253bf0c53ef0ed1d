"""The pure parts of the REST proxy."""

from __future__ import annotations

import json
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.errors import ClientError
from gateway.http.api import ApiError
from gateway.rest.settings import ProxySettings, proxy_settings
from gateway.rest.v3.records import Splitter

TEXTS = st.text('{}"\\ä\n', max_size=5)
OBJECTS = st.dictionaries(TEXTS, TEXTS | st.dictionaries(TEXTS, TEXTS, max_size=2), max_size=3)


@given(st.lists(OBJECTS, max_size=4), st.sampled_from(["", "\r\n "]), st.sets(st.integers(0, 200)))
def test_objects_are_found_wherever_the_stream_is_cut(objects: list[Any], between: str, cuts: set[int]) -> None:
    data = between.join(json.dumps(each, ensure_ascii=False) for each in objects).encode()
    splitter = Splitter(1000)
    pieces = [data[start:end] for start, end in pairwise(sorted({0, *cuts, len(data)}))]
    assert [json.loads(found) for piece in pieces for found in splitter.objects(piece)] == objects
    assert splitter.held_bytes == 0


def test_an_object_without_end_is_refused() -> None:
    splitter = Splitter(100)
    assert list(splitter.objects(b'\xef\xbb\xbf{}{"a": "')) == [b"{}"]
    with pytest.raises(ApiError, match="can have 100 bytes"):
        list(splitter.objects(b"a" * 100))


def test_settings_are_read_in_any_case_and_with_whitespace() -> None:
    properties = {"consumer.auto.offset.reset": " Smallest", "producer.compression.type": "LZ4", "fetch.min.bytes": " "}
    assert proxy_settings(properties) == ProxySettings(auto_offset_reset="earliest", compression=3)


@pytest.mark.parametrize(
    ("key", "text"),
    [("consumer.instance.timeout.ms", "0"), ("fetch.min.bytes", "1k"), ("consumer.isolation.level", "high")],
)
def test_a_bad_setting_is_named(key: str, text: str) -> None:
    with pytest.raises(ClientError, match=f"{key} = {text}: must be"):
        proxy_settings({key: text})
