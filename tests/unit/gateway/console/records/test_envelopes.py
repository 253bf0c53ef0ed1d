"""Rows show the content of envelopes, and the opened record folds."""

import html
import json
import re

import pytest

from gateway.console.markup import foldable
from gateway.console.records.shown import row_of, shown
from protocol.records.record import Record
from tests.support.connect_json import CONVERTED, PAYLOAD, ROW, envelope

SCHEMA = {"type": "struct", "fields": [{"type": "string", "field": "name"}] * 50}
OLD, NEW = {"id": 1, "name": "Ada"}, {"id": 1, "name": "Grace"}
EVENT = {"specversion": "1.0", "id": "1", "source": "/shop", "type": "order.paid"}


def connect(payload):
    return {"schema": SCHEMA, "payload": payload}


def change(operation, **rows):
    return {**rows, "source": {"connector": "postgresql"}, "op": operation}


CASES = [
    (connect(NEW), "payload", NEW),
    (connect(None), "payload", None),
    (connect(change("u", before=OLD, after=NEW)), "update", NEW),
    (connect(change("d", before=OLD, after=None)), "delete", OLD),
    (change("c", after=NEW), "insert", NEW),
    (change("r", after=json.dumps(NEW)), "snapshot", NEW),
    (change("d"), "delete", change("d")),
    (EVENT | {"data": NEW}, "order.paid", NEW),
    (EVENT | {"data_base64": "AA=="}, "order.paid", "AA=="),
    (EVENT | {"data": connect(change("d", before=OLD))}, "order.paid delete", OLD),
    (EVENT | {"iodebeziumop": "u", "data": {"before": OLD, "after": NEW}}, "order.paid update", NEW),
    (EVENT | {"iodebeziumop": "d", "data": connect({"before": OLD})}, "order.paid delete", OLD),
    (EVENT | {"iodebeziumop": "c", "data": "AA=="}, "order.paid insert", "AA=="),
    (EVENT | {"iodebeziumop": "?", "data": NEW}, "order.paid", NEW),
    (EVENT, "order.paid", EVENT),
    *((each, "", each) for each in ({"schema": "v1", "payload": 1}, {"op": "c", "after": 1}, {"op": []}, [NEW], 5)),
]


@pytest.mark.parametrize(("value", "label", "content"), CASES)
def test_a_row_shows_the_content(value, label, content):
    key, data = json.dumps(connect({"id": 1})).encode(), json.dumps(value).encode()
    row = row_of(0, Record(0, 0, key, data))
    assert (row.key.text, row.value.label, json.loads(row.value.text)) == ('{"id": 1}', label, content)
    assert row.size == len(key) + len(data)


def test_numbers_keep_their_digits_and_headers_name_a_binary_cloud_event():
    headers = [("ce_specversion", b"1.0"), ("ce_type", b"order.paid")]
    row = row_of(0, Record(0, 0, None, b'{"schema":null,"payload":[1.10,123456789012345678901234]}', headers))
    assert (row.value.label, row.value.text) == ("order.paid", "[1.10,123456789012345678901234]")
    deletion = Record(0, 0, None, json.dumps(change("d", before=OLD)).encode(), headers)
    assert row_of(0, deletion).value.label == "order.paid delete"


def test_connects_decimals_dates_and_times_are_converted_in_the_row_and_its_columns():
    columns = [("payload", name) for name in CONVERTED]
    row = row_of(0, Record(0, 0, None, envelope(ROW, PAYLOAD)), columns)
    assert json.loads(row.value.text) == CONVERTED
    assert [each.text for each in row.cells[:2]] == ["7", "19.99"]


@pytest.mark.parametrize(
    ("schema", "payload"),
    [(ROW, {"price": "?"}), (ROW, {"day": "x"}), (ROW, {"other": 1}), (ROW, [1]), (ROW | {"fields": 5}, {"day": 1})],
)
def test_a_payload_that_contradicts_its_schema_is_shown_as_stored(schema, payload):
    assert row_of(0, Record(0, 0, None, envelope(schema, payload))).value.text == json.dumps(payload)


def test_folding_adds_no_text():
    text = shown(json.dumps(connect({"<b>{": ["}", "[", {}, [[]]]})).encode(), is_spread=True).text
    folded = str(foldable(text, "schema"))
    assert html.unescape(re.sub("<[^>]*>", "", folded)) == text
    assert folded.count("<span>") == folded.count("</span>") == 55
    assert folded.count('aria-expanded="false"') == 1
