"""Searching JSON whose writer has escaped characters."""

import json

import pytest


def test_unescape_finds_the_text_and_a_search_without_it_fails(sql):
    plain = json.dumps({"city": "Kraków/😀"})
    values = [plain, plain.replace("/", r"\/"), json.dumps({"body": plain}), '{"city": "Kraków/😀"}']
    sql.fill("escaped", [*values, r"C:\\x \ud83d \q", None])
    assert sql.rows("select _value from escaped where unescape(_value) ilike '%kraków/😀%'") == [
        [each] for each in values
    ]
    assert "unescape" not in sql.errors
    assert sql.rows("select unescape(_value) from escaped where _offset > 3") == [[r"C:\x \ud83d \q"], [None]]
    assert sql.partial_rows("select _offset from escaped where _value like '%Kraków%'") == [[3]]
    assert "Search in unescape(_value)" in sql.errors
    assert len(sql.rows("select _offset from escaped where _value like '%Krak%'")) == 4
    assert "unescape" not in sql.errors


@pytest.mark.extended
@pytest.mark.parametrize(
    ("condition", "count"),
    [
        ("_value not like '%ó%'", None),
        ("lower(_value) like '%kraków%'", None),
        ("contains(_value, city)", None),
        ("position('ó' in _value) > 0", None),
        (r"regexp_matches(_value, 'ó\w')", None),
        ("_headers::text like '%ó%'", None),
        ("regexp_extract(_value, 'Kraków') <> ''", None),
        ("len(regexp_extract_all(_value, 'Kraków')) > 0", None),
        ("regexp_extract(_value, 'Köln-ó') <> ''", 0),
        ("mixed like 'o%'", None),
        ("mixed = '5'", None),
        ("_value like '%Łódź%' and _offset > 0", 0),
        ("_value like '%Köln-ó%'", 0),
        ("_value like '%ó%' or city = 'Kraków'", 1),
        (r"_value like '%\u00f3%'", 1),
        ("(_value->>'city') = 'Kraków'", 1),
        ("(mixed->>'$') = '5'", 2),
    ],
)
def test_a_search_fails_only_if_a_hidden_match_changes_its_result(sql, condition, count):
    if sql.run("select 1 from hidden")[0]:
        with sql.producer("hidden") as producer:
            for city, mixed in ("Kraków", 5), ("Oslo", "5"), ("Rome", "ok"), ("Bern", 7):
                producer.produce("hidden", json.dumps({"city": city, "mixed": mixed}), headers={"city": city})
    query = f"with all_rows as (from hidden) select count(*) from all_rows where {condition}"
    if count is None:
        assert sql.run(query) == (1, "") and "hide a match" in sql.errors and "--allow-partial" in sql.errors
    else:
        assert (sql.rows(query), sql.errors) == ([[count]], "")


@pytest.mark.extended
def test_a_search_that_cannot_be_repeated_only_warns(sql):
    sql.fill("sampled", [json.dumps({"city": "Kraków"})])
    assert sql.rows("select random() from sampled where _value like '%ó%'") == [] and "hide a match" in sql.errors


@pytest.mark.extended
def test_a_selected_search_passes_and_a_replacement_only_warns(sql):
    sql.fill("replaced", [json.dumps({"city": "Kraków"})])
    assert (sql.rows("select _value like '%Köln-ó%' from replaced"), sql.errors) == ([[False]], "")
    assert sql.rows("select regexp_replace(_value, 'ó', 'o') from replaced") and "hide a match" in sql.errors
