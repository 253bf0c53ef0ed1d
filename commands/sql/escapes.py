"""Helps a query to search JSON text in which the producer has escaped characters, such as non-ASCII letters.

The column `_value` keeps the stored text, because queries may export it. The SQL function `unescape` replaces the
escapes with the characters that they stand for. If escapes could make a search miss a match, a warning suggests that
function.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import duckdb

from admin.json_escapes import escape_pattern
from commands.sql.syntax import Query, literal_of, quote
from commands.sql.usage import Usage

# JSON inside a JSON string has several backslashes before each escape.
DEFINE_UNESCAPE: Final = r"""
create macro unescape(data) as case when contains(data::text, '\') then array_to_string(list_transform(
    regexp_extract_all(data::text, '(?:\\+u[0-9a-fA-F]{4})+|\\+["/]|\\[\\bfnrt]?|[^\\]+'),
    lambda part: case
        when part = '\\' then '\'
        when part[1] = '\' then coalesce(try(('"' || regexp_replace(part, '\\+', '\\', 'g') || '"') ->> '$'), part)
        else part
    end
), '') else data::text end
"""


def describe_hidden_matches(db: duckdb.DuckDBPyConnection, query: Query, usage: Usage, topic: str) -> Iterator[str]:
    """Yields a warning for each column that the query searches as text, if JSON escapes in the column's values may hide
    a match.
    """
    literals = "".join(map(literal_of, query.nodes))
    for column in sorted(usage.matched & {"_key", "_value", "_headers"}) if literals else ():
        search = f"select 1 from main.{quote(topic)} where regexp_matches({column}::text, ?) limit 1"
        if db.execute(search, [escape_pattern(literals).pattern.decode()]).fetchall():
            yield f"{column} has JSON escapes, which may hide a match: search in unescape({column})"
