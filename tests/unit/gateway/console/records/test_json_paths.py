"""JSON fields as columns."""

import pytest

from client.errors import ClientError
from gateway.console.records.json_paths import parse_columns, text_at

ORDER = b' {"total": 1.10, "id": 12345678901234567890, "a.b": "x\\ty", "items": [{"qty": 1}, 7, {"qty": 2}], "n": null}'


def test_a_cell_has_the_digits_of_the_record():
    columns = parse_columns('total, id,["a.b"], items[2].qty, items.0, items[*].qty, n, items[3], total.x,')
    assert [text_at(ORDER, path) for path in columns.values()] == [
        *("1.10", "12345678901234567890", "x\ty", "2", '{"qty": 1}', "1, 2", "null", None, None)
    ]


@pytest.mark.parametrize("data", [None, b"", b"text", b"{broken", b'{"a": "\xff"}', b"[" * 100_000])
def test_other_data_has_no_cells(data):
    assert text_at(data, ("a",)) is None


@pytest.mark.parametrize("text", ["a,,b", "a[", "a=1", ",".join("abcdefghijklm")])
def test_bad_columns_are_refused(text):
    with pytest.raises(ClientError):
        parse_columns(text)


def test_an_index_of_thousands_of_digits_has_no_cell():
    assert text_at(ORDER, ("items", "9" * 5000)) is None
