"""Bad input hits a limit that the error names. Realistic large input stays below the limits."""

from __future__ import annotations

import json
import subprocess
import sys
import tracemalloc
from collections.abc import Callable
from typing import Any

import pytest

from schemas import InvalidSchemaError, InvalidValueError, Schema, parse
from schemas.json_schema import backtracking, patterns
from tests.unit.schemas.support import avro, error_types, json_schema, proto, record

pytestmark = pytest.mark.extended


def avro_circle(count: int, leaf: str = "int") -> Any:
    """Each record holds the one before it, in a text that is flat; the first holds the outermost."""
    chain = {f"f{n}": record(f"T{n}", a=["null", f"T{n - 1}"], b=["null", f"T{n - 1}"]) for n in range(1, count)}
    return record(f0=record("T0", top=["null", "R"], leaf=leaf), **chain)


def json_circle(count: int, leaf: str = "integer") -> Any:
    def holding(n: int) -> Any:
        return {"properties": {name: {"$ref": f"#/definitions/{(n + 1) % count}"} for name in "ab"}}

    definitions = {str(n): holding(n) for n in range(count)}
    definitions[str(count - 1)]["properties"]["leaf"] = {"type": leaf}
    return {"$ref": "#/definitions/0", "definitions": definitions}


def proto_circle(count: int, leaf: str = "int32") -> str:
    messages = [f"message T{n} {{ T{n + 1} a = 1; T{n + 1} b = 2; }}" for n in range(count - 1)]
    return f"{' '.join(messages)} message T{count - 1} {{ T0 a = 1; {leaf} leaf = 2; }}"


def chain_of_references(count: int) -> Schema:
    schema = json_schema(True)
    for n in range(count):
        # Made without `parse`, which would walk the whole chain each time.
        link = json_schema(True)
        link.references = {str(n): schema}
        schema = link
    return json_schema(True, {"last": schema})


REFUSED: dict[str, tuple[Callable[[], object], str]] = {
    "10 MB of Avro": (lambda: avro(record() | {"doc": "x" * 10**7}), "2,097,152 characters"),
    "10 MB of Protobuf": (lambda: proto(" " * 10**7), "2,097,152 characters"),
    "deep Avro": (lambda: parse("AVRO", '{"type":"array","items":' * 1000 + '"int"' + "}" * 1000), "200 levels"),
    "deep JSON": (lambda: parse("JSON", '{"not":' * 1000 + "{}" + "}" * 1000), "200 levels"),
    "open brackets": (lambda: parse("JSON", "[" * 100_000), "200 levels"),
    "deep messages": (lambda: proto("message M {" * 1000 + "}" * 1000), "50 levels"),
    "a deep option": (lambda: proto("option (a) = " + "{a:" * 1000 + "1" + "}" * 1000 + ";"), "50 levels"),
    "many objects": (lambda: parse("JSON", '{"enum":[' + "{}," * 60_000 + "1]}"), "50,000 objects and arrays"),
    "many Avro types": (lambda: avro([record(f"T{n}") for n in range(10_000)]), "5,000 definitions"),
    "many JSON definitions": (lambda: json_schema(json_circle(10_000)), "5,000 definitions"),
    "many messages": (lambda: proto("".join(f"message T{n} {{}}" for n in range(10_000))), "5,000 definitions"),
    "many tokens": (lambda: proto(";" * 500_000), "400,000 tokens"),
    "many references": (lambda: chain_of_references(1_001), "1,000 references"),
    "a long namespace": (lambda: avro(record("a" * 1000 + ".R")), "500 characters"),
    "a long package": (lambda: proto(f"package {'a' * 1000};"), "500 characters"),
    "a pattern that unfolds": (lambda: json_schema({"pattern": "((a{1000}){1000}){1000}"}), "100,000 parts"),
    "a pattern that doubles": (lambda: json_schema({"pattern": "(" * 40 + "a" + ")+" * 40}), "100,000 parts"),
    "a print that nests": (
        lambda: avro([record(f"T{n}", a=f"T{(n + 1) % 300}") for n in range(300)]),
        "200 levels",
    ),
    "a print that grows": (
        lambda: proto(
            f"package {'a' * 490}; message M {{ {''.join(f'M f{n} = {n};' for n in range(1, 5000))} }}"
        ).normalized(),
        "2,097,152 characters",
    ),
    "an option in many parts": (
        lambda: proto("".join(f'option (confluent.file_meta).tags = "{n}";' for n in range(2000))).normalized(),
        "300,000 steps",
    ),
    "names in many scopes": (
        lambda: proto(
            f"package {'a.' * 200}a; message M {{ {''.join(f'M f{n} = {n} [(x) = 1];' for n in range(1, 2000))} }}"
        ).normalized(),
        "300,000 steps",
    ),
    "a default without end": (lambda: avro(record(a=("R", {"default": {}}))), "200 levels"),
}


@pytest.mark.parametrize("case", REFUSED)
def test_a_schema_beyond_a_limit_is_refused(case: str) -> None:
    action, limit = REFUSED[case]
    with pytest.raises(InvalidSchemaError, match=f"the limit of {limit}"):
        action()


@pytest.mark.parametrize(
    "make",
    [
        lambda leaf: avro(avro_circle(1200, leaf)),
        lambda leaf: json_schema(json_circle(1200, leaf.replace("int", "integer"))),
        lambda leaf: proto(
            'import "a"; message M { T0 a = 1; }', {"a": proto(proto_circle(1200, leaf.replace("int", "int32")))}
        ),
    ],
    ids=["AVRO", "JSON", "PROTOBUF"],
)
def test_a_circle_that_is_longer_than_the_stack_and_doubles_at_each_step_is_compared(
    make: Callable[[str], Schema],
) -> None:
    ints = make("int")
    assert make("int").incompatibilities(ints) == []
    faults = make("string").incompatibilities(ints)
    assert 0 < len(faults) <= 100
    assert "leaf" in faults[0].sentence


def test_a_comparison_that_explodes_is_incompatible_and_names_the_limit() -> None:
    old, new = (json_schema({"anyOf": [{"const": n + shift} for n in range(2000)]}) for shift in (0, 2000))
    [fault] = new.incompatibilities(old)
    assert (fault.error_type, fault.sentence) == (
        "LIMIT_EXCEEDED",
        "The comparison takes more than the limit of 300,000 steps.",
    )


def test_thousands_of_branches_may_get_one_more() -> None:
    records, constants = [record(f"T{n}") for n in range(2000)], [{"const": n} for n in range(2000)]
    assert error_types(avro(["null", *records]), avro(records)) == []
    assert error_types(json_schema({"oneOf": [{"type": "null"}, *constants]}), json_schema({"oneOf": constants})) == []


def test_the_deepest_schemas_that_are_allowed_work() -> None:
    value = json.loads("[" * 199 + "]" * 199)
    for kind in ("AVRO", "JSON"):
        text = '{"type":"array","items":' * 199 + '{"type":"null"}' + "}" * 199
        schema = parse(kind, text)
        assert parse(kind, schema.normalized()).incompatibilities(schema) == []
        assert schema.decode(schema.encode(value)) == value
    nested = proto("message M {" * 50 + "}" * 50)
    assert parse("PROTOBUF", nested.formatted("serialized")).encode({}) == b"\0"


def nested(depth: int) -> Any:
    value: Any = {}
    for _ in range(depth):
        value = {"a": value}
    return value


def fanned_out() -> Schema:
    """Each of 30 levels asks twice for the next."""
    levels = {str(n): {"allOf": [{"$ref": f"#/definitions/{n + 1}"}] * 2} for n in range(30)}
    return json_schema({"$ref": "#/definitions/0", "definitions": levels | {"30": {}}})


def wide() -> Schema:
    return proto(f"message M {{ repeated M a = 1; {''.join(f'int64 f{n} = {n};' for n in range(2, 2000))} }}")


HUGE = b"\xfe" + b"\xff" * 7 + b"\x7f"
LIST = record(a=(["null", "R"], {"default": None}))
VALUES: dict[str, tuple[Callable[[], object], str]] = {
    "a huge string": (lambda: avro("string").decode(HUGE), "claims 4,611,686,018,427,387,903 bytes, but 0 are left"),
    "a huge array of nothing": (lambda: avro({"type": "array", "items": "null"}).decode(HUGE), "1,000,000 parts"),
    "a record without end": (lambda: avro(record(a="R")).decode(b""), "200 levels"),
    "deep Avro bytes": (lambda: avro(LIST).decode(b"\x02" * 1000), "200 levels"),
    "a deep Avro value": (lambda: avro(LIST).encode(nested(1000)), "200 levels"),
    "deep JSON bytes": (lambda: json_schema(True).decode(b"[" * 1000), "200 levels"),
    "a deep JSON value": (lambda: json_schema(True).encode(nested(1000)), "deeper than the limit"),
    "validation without end": (lambda: json_schema({"allOf": [{"$ref": "#"}]}).encode(1), "deeper than the limit"),
    "validation that doubles": (lambda: fanned_out().encode(1), "1,000,000 parts"),
    "a huge field": (lambda: proto("message M { M a = 1; }").decode(b"\x00\x0a" + HUGE), "the field 1 claims"),
    "many indexes": (lambda: proto("message M {}").decode(HUGE), "does not begin with the indexes"),
    "deep groups": (lambda: proto("message M {}").decode(b"\x00" + b"\x0b" * 1000), "100 messages"),
    "a deep message": (lambda: proto("message M { M a = 1; }").encode(nested(1000)), "100 messages"),
    "bytes of wide messages": (lambda: wide().decode(b"\x00" + b"\x0a\x00" * 100_000), "1,000,000 parts"),
    "wide messages": (lambda: wide().encode({"a": [{}] * 100_000}), "1,000,000 parts"),
}


@pytest.mark.parametrize("case", VALUES)
def test_a_value_beyond_a_limit_is_refused(case: str) -> None:
    action, cause = VALUES[case]
    with pytest.raises(InvalidValueError, match=cause):
        action()


def test_a_pattern_that_never_ends_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(patterns, "MAX_MATCH_SECONDS", 0.05)
    endless, text = "^(a|aa)+$", "a" * 100 + "b"
    with pytest.raises(InvalidValueError, match=r"The pattern .* takes more than the limit of 0\.05 second"):
        json_schema({"pattern": endless}).encode(text)
    old, new = json_schema({"patternProperties": {endless: {}}}), json_schema({"properties": {text: {}}})
    assert error_types(new, old) == ["LIMIT_EXCEEDED"]


@pytest.mark.parametrize(
    "pattern",
    [
        "^(a|b)*$",
        "^(?:[a-z]{4})+$",
        "^(a?b?c?d?){1,}$",
        "^((((a))))*$",
        "^(?:(?:(?:a)*?)*?)*?$",
        "^(?:(|x){20}a)*$",
        "^(?:(?=(a)).)*" + "(x)?" * 50,
        "^(?:(?>a|bc))*" + "(x)?" * 50,
        "^(?:(a){1}+)*" + "(x)?" * 50,
        "^(?:(?=(a)*).)*$",
        r"^\X*$",
        r"^(a)\1*$",
    ],
    ids=lambda each: each[:24],
)
def test_a_pattern_takes_no_string_that_needs_much_memory(monkeypatch: pytest.MonkeyPatch, pattern: str) -> None:
    monkeypatch.setattr(backtracking, "MAX_POINTS", 20_000)
    monkeypatch.setattr(patterns, "MAX_MATCH_SECONDS", 100)
    compiled = patterns.Pattern(pattern, patterns.pattern_budget())
    longest = "a" * int(compiled.longest_text)
    tracemalloc.start()
    try:
        assert patterns.Matcher().finds(compiled, longest)
        assert tracemalloc.get_traced_memory()[1] <= 120 * backtracking.MAX_POINTS
    finally:
        tracemalloc.stop()
    with pytest.raises(InvalidValueError, match=f"repeats a group, so it has a limit of {len(longest):,} characters"):
        json_schema({"pattern": pattern}).encode(longest + "a")


def test_usual_patterns_take_long_strings() -> None:
    base64 = "^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$"
    for pattern, length in (("^[a-z]+?$", 4 << 20), (r"^(?!test-)(?=.*a)\w*(x|y)?$", 4 << 20), (base64, 1 << 20)):
        assert len(json_schema({"pattern": pattern}).encode("a" * length)) == length + 2
    assert json_schema({"pattern": "^(a){,2}{e<=1}$"}).encode("a{,2}{e<=1}")


def test_libraries_are_imported_only_when_a_schema_needs_them() -> None:
    program = """
import sys, schemas, schemas.levels
schemas.parse("AVRO", '"int"').encode(1)
schemas.parse("JSON", "{}").encode(1)
schemas.parse("PROTOBUF", "message M {}").normalized()
print([name for name in ("regex", "google.protobuf", "fastavro", "jsonschema") if name in sys.modules])
"""
    assert subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout == "[]\n"
