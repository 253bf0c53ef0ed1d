"""Searching JSON whose writer has escaped characters."""

import json


def test_unescape_finds_the_text_and_a_warning_points_to_it(sql):
    plain = json.dumps({"city": "Kraków/😀"})
    values = [plain, plain.replace("/", r"\/"), json.dumps({"body": plain}), '{"city": "Kraków/😀"}']
    sql.fill("escaped", [*values, r"C:\\x \ud83d \q", None])
    assert sql.rows("select _value from escaped where unescape(_value) ilike '%kraków/😀%'") == [
        [each] for each in values
    ]
    assert "unescape" not in sql.errors
    assert sql.rows("select unescape(_value) from escaped where _offset > 3") == [[r"C:\x \ud83d \q"], [None]]
    assert sql.rows("select _offset from escaped where _value like '%Kraków%'") == [[3]]
    assert "search in unescape(_value)" in sql.errors
    assert len(sql.rows("select _offset from escaped where _value like '%Krak%'")) == 4
    assert "unescape" not in sql.errors
