"""Each branch of a union is typed and resolved like a record."""

import json

import pytest

from tests.unit.schemas.support import record

pytestmark = pytest.mark.extended

INSTANT = {"type": "long", "logicalType": "timestamp-millis"}
TAGS = {"type": "array", "items": "string"}
OTHERS = [record("shop.Voided", reason="string"), record("shop.Lost", reason="string")]
FIRST = record("shop.Sale", cents="int", sold=INSTANT, tags=TAGS)
SECOND = record(
    "shop.Sold", total=("long", {"aliases": ["cents"]}), sold=INSTANT, tags=TAGS, unit=("string", {"default": "EUR"})
) | {"aliases": ["Sale"]}
VERSIONS = [
    (FIRST, [{"cents": 100, "sold": "2026-03-02T08:00:00Z", "tags": ["a", "b"]}]),
    ([FIRST, *OTHERS], [{"cents": 200, "sold": "2026-03-02T09:00:00Z", "tags": []}, {"Lost": {"reason": "rain"}}]),
    ([*OTHERS, SECOND], [{"total": 4, "sold": "2026-03-02T15:00:00Z", "tags": []}]),
    ([*OTHERS, SECOND, record("shop.Unused", fee="int")], []),
]
PLACES = {
    "in_root": (lambda type_: type_, lambda value: value),
    "in_field": (lambda type_: record(e=type_), lambda value: {"e": value}),
    "in_list": (lambda type_: record(l={"type": "array", "items": type_}), lambda value: {"l": [value]}),
    "in_map": (lambda type_: record(m={"type": "map", "values": type_}), lambda value: {"m": {"k": value}}),
    "in_union": (lambda type_: record(u=["int", record("U", e=type_)]), lambda value: {"u": {"e": value}}),
}


@pytest.fixture(scope="module")
def filled():
    return set()


@pytest.fixture
def events(sql, filled):
    for topic in PLACES.keys() - filled:
        wrap_type, wrap_value = PLACES[topic]
        versions = [(json.dumps(wrap_type(type_)), map(wrap_value, values)) for type_, values in VERSIONS]
        sql.fill_with_schemas(topic, "AVRO", versions)
        filled.add(topic)
    return sql


@pytest.mark.parametrize(
    ("event", "source"),
    [
        ("t", "in_root t"),
        ("e", "in_field"),
        ("t", "(select e.* from in_field) t"),
        ("x", "(with c(x) as (select t.e from in_field t) from c)"),
        ("l[1]", "in_list"),
        ("x", "(select unnest(l) as x from in_list)"),
        ("x", "in_list, unnest(l) t(x)"),
        ("m['k']", "in_map"),
        ("u.e", "in_union"),
    ],
)
def test_branches_have_defaults_aliases_and_logical_types(events, event, source):
    columns = "sum(@.total), count(@.unit), count_if(@.sold > '2026-03-02 12:00'), max(@.reason), sum(@.fee)"
    found = events.rows(f"select {columns}, max(list_extract(@.tags, 1)) from {source}".replace("@", event))
    assert (found, events.errors) == ([[304, 3, 1, "rain", None, "a"]], "")


def test_a_branch_is_selected_by_its_name(events):
    found = events.rows('select sum(e.Sold.total), count(e.voided), max(e."shop.Lost".reason) from in_field')
    assert (found, events.errors) == ([[304, 0, "rain"]], "")
    assert events.rows("select sum(list_sum([x.Sold.total for x in l])) from in_list") == [[304]]
    schema = json.dumps(record(u=["null", "string", INSTANT, TAGS]))
    events.fill_with_schemas("scalars", "AVRO", [(schema, [{"u": each} for each in (None, "x", 1500, ["y"])])])
    assert events.rows("select max(u.string), epoch(max(u.long)), max(u.array[1]) from scalars") == [["x", 1.5, "y"]]


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("select e from in_field where _offset = 2", {"shop.Lost": {"reason": "rain"}}),
        ("select m.k from in_map where _offset = 2", {"shop.Lost": {"reason": "rain"}}),
        ("select json_keys(e)[1] from in_field where _offset = 2", "shop.Lost"),
        ("select max(e->'shop.Lost'->>'reason') from in_field", "rain"),
        ("select sum((e->>'$.cents')::int) from in_field", 300),
        ("select sum(e.cents::int) from in_field", 300),
        ("select max(e->>'sold') from in_field", "2026-03-02T15:00:00.000Z"),
        ("""select count(e.sold) from in_field where e::text like '%"tags":[]%'""", 2),
        ("""select count(*) from in_field where e.sold = '"2026-03-02T15:00:00.000Z"'""", 1),
    ],
)
def test_queries_that_treat_a_union_as_json_keep_their_answers(events, query, expected):
    assert events.rows(query) == [[expected]]


def read_first(sql, query):
    return sql.rows(query)[0][0]


@pytest.mark.parametrize(
    "query",
    [
        "select e.tags[1] from in_field",
        "select e.tags[_offset + 1] from in_field",
        "select x[1] from (select _offset, e.tags x from in_field)",
        "select l[1].tags[1] from in_list",
        "select m['k'].tags[1] from in_map",
        "select u.e.tags[1] from in_union",
        "select tags[1] from in_root",
        "select e.Sold.tags[1] from in_field",
    ],
)
def test_a_subscript_in_a_union_counts_from_1(events, query):
    assert read_first(events, f"{query} order by _offset") == "a"


def test_a_subscript_counts_from_1_in_other_nested_values(sql):
    tagged = {"tags": ["a", "b"]}
    tree = record("Tree", tags=TAGS, kids={"type": "array", "items": "Tree"})
    either = {
        "oneOf": [
            {"type": "integer"},
            {"type": "object", "properties": {"tags": {"type": "array", "items": {"type": "string"}}}},
        ]
    }
    events = [record("A", e=["int", record("B", tags=TAGS)]), *OTHERS]
    for topic, language, schema, value, expected in (
        (
            "recursive",
            "AVRO",
            tree,
            {**tagged, "kids": [{**tagged, "kids": []}]},
            {"kids[1].tags[1]": "a", "tags[1]": "a"},
        ),
        ("json", "JSON", {"properties": {"e": either}}, {"e": tagged}, {"e['tags'][1]": "a", "e.tags[1]": "a"}),
        ("root", "AVRO", events, {"e": tagged}, {"e.tags[1]": "a"}),
    ):
        sql.fill_with_schemas(f"subscript_{topic}", language, [(json.dumps(schema), [value])])
        assert {each: read_first(sql, f"select {each} from subscript_{topic}") for each in expected} == expected


def test_a_query_that_needs_a_time_as_text_must_cast_it(events):
    values = [{"cents": 1, "sold": "2026-03-02T08:00:00Z", "tags": []}]
    events.fill_with_schemas("as_text", "AVRO", [(json.dumps([FIRST, *OTHERS]), values)])
    assert events.run("select count(*) from as_text where sold like '2026-03-02%'")[0] == 1
    assert "TIMESTAMP" in events.errors
    assert events.rows("select count(*) from as_text where sold::text like '2026-03-02%'") == [[1]]
    assert events.run("select sum(sold) from as_text")[0] == 1 and "sum(TIMESTAMP" in events.errors
    assert events.run("select e.totl from in_field")[0] == 1 and "did you mean total?" in events.errors


def test_a_recursive_union_is_typed_as_far_as_the_query_names_it(sql):
    schema = record("Sum", a=[record("Leaf", n="long"), "Sum"], b=["Leaf", "Sum"])
    sql.fill_with_schemas(
        "tree", "AVRO", [(json.dumps(schema), [{"a": {"a": {"n": 1}, "b": {"n": 2}}, "b": {"n": 3}}])]
    )
    assert sql.rows("select a.b.n + b.n, a.a from tree") == [[5, {"n": 1}]]


def test_the_branches_of_a_json_schema_keep_their_nested_formats(sql):
    def event(name, day_format):
        data = {"properties": {name: {"type": "string", "format": "date-time"}}, "required": [name]}
        return {"properties": {"data": data, "due": {"type": "string", "format": day_format}}}

    schema = json.dumps({"oneOf": [event("sold", "date"), event("lost", "date-time")]})
    values = [{"data": {name: "2026-03-02T08:00:00+02:00"}} for name in ("sold", "lost")]
    sql.fill_with_schemas("one_of", "JSON", [(schema, values)])
    assert (sql.rows("select hour(max(data.sold)), hour(max(data.lost)) from one_of"), sql.errors) == ([[6, 6]], "")
    assert sql.run("select hour(due) from one_of")[0] == 1 and "due has mixed types (DATE, TIMESTAMPTZ)" in sql.errors
    assert sql.rows("select max(due) from one_of") == [[None]] and sql.errors == ""
    days = [{**values[0], "due": "2026-03-02"}, {**values[1], "due": "2026-03-02T01:00:00+09:00"}]
    sql.fill_with_schemas("due_days", "JSON", [(schema, days)])
    assert sql.partial_rows("select max(due) from due_days") and "due has times of several types" in sql.errors
