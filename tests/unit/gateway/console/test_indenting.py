"""Indented JSON is never many times larger than its source."""

import json

import pytest

from gateway.console.indenting import indent_json


@pytest.mark.parametrize(
    "text", ["[" * 8000 + "]" * 8000, "[" * 30 + "1," * 20_000 + "1" + "]" * 30, "]" * 9 + "[" * 9]
)
def test_deep_nesting_is_not_indented(text):
    assert indent_json(text) is None


@pytest.mark.parametrize("value", [{"a": ["[" * 8000, '"{' * 8000]}, [{"id": each} for each in range(20_000)]])
def test_ordinary_values_are_indented(value):
    assert indent_json(json.dumps(value)) == json.dumps(value, indent=2)
