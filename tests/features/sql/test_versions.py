"""Queries over many versions of a schema: their cost, and the changes about which other readers disagree."""

import json
import struct
from types import SimpleNamespace

import pytest

from commands.sql import shapes
from commands.sql.history import History
from commands.sql.lineage import Access
from commands.sql.resolution import Resolution
from commands.sql.usage import FieldUsage, Usage
from commands.sql.versions import SchemaVersions
from schemas import parse
from tests.support.work import calls_of
from tests.unit.schemas.support import record


def optional(**more):
    return "long", {"default": 0, **more}


def event_types(version):
    """Each version replaces a field of one type."""
    return [record(f"E{each}", id="long", **{f"f{(version + each) // 3}": optional()}) for each in range(3)]


HISTORIES = {
    "union": event_types,
    "nested union": lambda version: record(e=event_types(version)),
    "renamed": lambda n: (
        record(f"R{n}", id="long", **{f"f{n}": optional(aliases=[f"f{n - 1}"])}) | {"aliases": [f"R{n - 1}"]}
    ),
}


def count_calls_per_version(build_schema, count):
    """Resolves every version to the newest, as a query over records of all of them does."""
    schemas = {number: parse("AVRO", json.dumps(build_schema(number))) for number in range(1, count + 1)}
    registry = SimpleNamespace(
        schema=lambda id_, _: schemas[id_],
        places=lambda id_, subject: [(subject, id_)],
        versions=lambda _: list(schemas),
        version=lambda _, number: SimpleNamespace(id=number),
    )
    usage = Usage(has_all=True, accesses={Access("t", ("e", "E1", "id"))})
    versions, shape = SchemaVersions(registry, "t"), shapes.Shape()

    def resolve_all():
        for number in schemas:
            history = versions.find_history(number, None)
            assert history.newest is versions.find_history(count, None)
            shapes.add_schema(shape, Resolution(history, "AVRO", FieldUsage(usage, usage.accesses), set()), usage)

    return calls_of(resolve_all) / count


@pytest.mark.parametrize("history", HISTORIES)
def test_the_work_for_a_version_does_not_grow_with_their_number(history):
    few, some, many = (count_calls_per_version(HISTORIES[history], count) for count in (4, 40, 400))
    assert some < 1.5 * few
    assert many < 1.1 * some


def fill(sql, topic, first, values, *later):
    sql.fill_with_schemas(topic, "AVRO", [(json.dumps(first), values), *((json.dumps(each), []) for each in later)])


@pytest.mark.extended
def test_an_alias_is_applied_before_a_new_field_takes_the_name(sql):
    second = record(cents=optional(aliases=["amount"]), amount=("double", {"default": 0.5}), id="int")
    fill(sql, "reused_name", record(amount="int", id="int"), [{"amount": 250, "id": 1}], second)
    assert sql.rows("select cents, amount from reused_name") == [[250, 0.5]]
    assert "amount of older records is read as cents" in sql.errors
    assert (sql.rows("select id from reused_name"), sql.errors) == ([[1]], "")


@pytest.mark.extended
def test_a_name_that_returns_in_a_later_version_is_a_new_field(sql):
    later = [record(cents=optional(aliases=["amount"])), record(cents=optional(), amount=optional())]
    fill(sql, "returned_name", record(amount="int"), [{"amount": 250}], *later)
    assert sql.rows("select cents, amount from returned_name") == [[250, 0]]
    assert "fastavro" in sql.errors


@pytest.mark.extended
def test_the_alias_of_a_branch_is_applied_before_a_new_type_takes_the_name(sql):
    second = [record("Sale", id="int"), record("OldSale", id="int") | {"aliases": ["Sale"]}]
    fill(
        sql, "reused_type", record(e=[record("Sale", id="int"), "int"]), [{"e": {"id": 1}}], record(e=[*second, "int"])
    )
    assert sql.rows("select e.OldSale.id from reused_type") == [[1]]
    assert "the type Sale of older records is read as OldSale" in sql.errors


def resolve(value, *schemas):
    """For versions that a registry accepts only without its checks of compatibility."""
    history, warnings = None, set()
    for each in reversed(schemas):
        history = History(parse("AVRO", json.dumps(each)).value_type(), history)
    return Resolution(history, "AVRO", FieldUsage(Usage(has_all=True), set()), warnings).convert(value), warnings


def test_aliases_swap_two_fields():
    second = record(a=optional(aliases=["b"]), b=optional(aliases=["a"]))
    value, warnings = resolve({"a": 1, "b": 2}, record(a="long", b="long"), second)
    assert (value, len(warnings)) == ({"a": 2, "b": 1}, 2)


def test_an_alias_does_not_replace_a_field_that_was_written_under_the_new_name():
    value, [warning] = resolve({"a": 1, "b": 2}, record(a="long", b="long"), record(b=optional(aliases=["a"])))
    assert value == {"a": 1, "b": 2}
    assert "both b and its alias a" in warning


def decimal(scale):
    return {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale}


def timestamp(unit):
    return {"type": "long", "logicalType": f"timestamp-{unit}"}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("topic", "old", "new", "value", "expression", "expected", "warning"),
    [
        ("gained", "bytes", decimal(2), "\x07\xcf", "(x * 100)::int", 1999, "Older values are converted"),
        ("rescaled", decimal(2), decimal(3), "19.99", "(x * 100)::int", 1999, "to decimal(9,3). Older values are kept"),
        ("other_unit", timestamp("millis"), timestamp("micros"), 1500, "epoch(x)", 1.5, "Older values are kept"),
    ],
)
def test_a_change_of_the_logical_type_gets_a_warning(sql, topic, old, new, value, expression, expected, warning):
    fill(sql, topic, record(x=old, id="int"), [{"x": value, "id": 1}], record(x=new, id="int"))
    assert sql.rows(f"select {expression} from {topic}") == [[expected]]
    assert warning in sql.errors
    assert (sql.rows(f"select id from {topic}"), sql.errors) == ([[1]], "")


@pytest.mark.extended
def test_an_avro_duration_is_an_interval(sql):
    duration = {"type": "fixed", "name": "D", "size": 12, "logicalType": "duration"}
    values = [{"d": struct.pack("<III", *each).decode("latin-1")} for each in ((14, 200, 1500), (0, 0, 2**32 - 1))]
    fill(sql, "durations", record(d=["null", duration]), values)
    rows = sql.rows("select (timestamp '2020-01-01' + d)::text from durations")
    assert (rows, sql.errors) == ([["2021-09-17 00:00:01.5"], ["2020-02-19 17:02:47.295"]], "")
    assert sql.rows("select d from durations limit 1") == [["1 year 2 months 200 days 00:00:01.5"]]
