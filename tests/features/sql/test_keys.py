"""Keys that have a schema: their quotes, and their identity in `latest`."""

import json

import duckdb
import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.serialization import SerializationContext

from commands.sql.keys import DEFINE_UNQUOTE, find_quoted_keys
from commands.sql.syntax import Query
from tests.unit.schemas.support import record


def serialize_key(sql, topic, schema, key):
    serializer = AvroSerializer(SchemaRegistryClient({"url": sql.registry_url}), json.dumps(schema))
    return serializer(key, SerializationContext(topic, "key"))


@pytest.fixture(scope="module")
def db():
    with duckdb.connect() as db:
        db.execute(DEFINE_UNQUOTE)
        for table, key in {"typed": '"ann"', "other": '"ann"', "plain": "ann"}.items():
            db.execute(f"create table {table} as select '{key}' as _key, 'ann' as login")
        yield db


@pytest.mark.parametrize(
    "query",
    [
        *(
            f"from typed where {condition}"
            for key in ("_key", "unquote(_key)", "(_key->>'$')", "trim(_KEY, '\"')")
            for condition in (
                f"{key} = 'ann'",
                f"login = lower({key})",
                f"{key} in ('x', 'ann')",
                f"{key} in ['ann']",
                f"{key} between 'a' and 'b'",
                f"{key} like 'a%'",
                f"{key} ilike '%N%'",
                f"contains({key}, 'an')",
                f"regexp_matches({key}, '^a')",
                f"case {key} when 'ann' then true end",
                f"{key} in (select _key from plain)",
            )
        ),
        """from typed where _key = '"ann"'""",
        "from typed where _key = to_json(login)::text",
        "from typed join plain using (_key)",
        "from typed natural join plain",
        "from typed join other using (_key)",
        "from typed t join other o on t._key = o._key",
        "from typed t join plain p on t._key = p._key",
        "from typed t join plain p on unquote(t._key) = p._key where p._key = 'ann'",
        "from plain where _key in (select unquote(_key) from typed)",
        "from typed t where exists (from plain where _key = t._key)",
        "with c as (select _key as k from typed) from c where k = 'ann'",
        "with typed as (select * replace (unquote(_key) as _key) from typed) from typed where _key = 'ann'",
        "with recursive c(k) as (select _key from typed union select k from c) from c where k = 'ann'",
        "select _key from typed intersect select login from plain",
        "select _key from typed union all select login from plain",
    ],
)
def test_a_comparison_is_suspect_exactly_if_the_quotes_hide_its_match(db, query):
    suspects = find_quoted_keys(db, Query(db, query).nodes, ["typed", "other", "plain"])
    assert suspects == ([] if db.execute(query).fetchall() else ["typed"])


def test_the_error_names_the_expression_for_the_plain_string(sql):
    name = 'Zoë "Z" \\'
    with sql.producer("logins") as producer:
        producer.produce("logins", json.dumps({"login": name}), serialize_key(sql, "logins", "string", name))
        producer.produce("logins", json.dumps({"login": '"x'}), '"x')
    for query in """select _key from logins where _key = '"x' or _key = 'nobody'""", "from logins where _key != 'a'":
        assert sql.rows(query) and sql.errors == ""
    assert sql.partial_rows("select count(*) from latest.logins where _key = login") == [[1]]
    assert "logins: _key has JSON quotes" in sql.errors and "unquote(_key)" in sql.errors
    assert (sql.rows("select count(*) from logins where unquote(_key) = login"), sql.errors) == ([[2]], "")


def test_latest_identifies_keys_by_their_bytes(sql):
    old, new = (serialize_key(sql, "rekeyed", record(id=type_), {"id": 1}) for type_ in ("int", "long"))
    with sql.producer("rekeyed") as producer:
        for key, value in (old, "a"), (new, "b"), (new, "c"), ('{"id":1}', None), (b"\xff", "d"), (r"\xFF", None):
            producer.produce("rekeyed", value, key)
    assert sql.rows("select _value from latest.rekeyed order by 1") == [["a"], ["c"], ["d"]]
    assert "latest has several rows for 1 key" in sql.errors
