"""Keeps loaded rows in temporary Parquet files.

The rows are split over many files to limit DuckDB's memory use. DuckDB reads up to 2,048 rows at a time, regardless of
their size, so large rows could exhaust its memory. But a single read never spans several files. Keeping the files small
therefore keeps each read small.
"""

from __future__ import annotations

import tempfile
from array import array
from itertools import accumulate
from pathlib import Path
from typing import Any, Final, NamedTuple

import duckdb
import nanoarrow

from admin.columns import Data
from commands.sql.syntax import quote

DUCKDB_SETTINGS: Final[dict[str, Any]] = {
    "autoinstall_known_extensions": False,
    "autoload_known_extensions": False,
    "python_enable_replacements": False,
    "enable_external_file_cache": False,
}
CHUNK_ROWS: Final = 120_000
CHUNK_BYTES_MAX: Final = 16 << 20
_CHUNKS_IN_MEMORY: Final = 64
"""DuckDB's memory limit is divided by this number to get the maximum size of a chunk. A chunk is the set of loaded rows
that go into one temporary Parquet file.

Chunks must be small, because each thread of a query holds several copies of a chunk.
"""
_TEXT: Final = "coalesce(try(decode({0})), {0}::text)"
_INTEGERS: Final = {
    "_partition": "_partition::int",
    "_offset": "_offset",
    "_time": "if(_time < 0, null, try(make_timestamptz(_time * 1000)))",
    "is_object": "is_object = 1 and try(decode(_value)) is not null",
    "key_lookup_failed": "key_lookup_failed = 1",
    "value_lookup_failed": "value_lookup_failed = 1",
}
_STORED: Final = {
    **_INTEGERS,
    "_key": _TEXT.format("_key"),
    "key_bytes": "key_bytes",
    "_value": _TEXT.format("_value"),
    "_headers": "decode(_headers)::json",
    "resolved": "decode(resolved)",
}
"""The SQL expression that computes each stored column from a record's raw integers and bytes, by column name."""
FIELDS: Final = "if(is_object, coalesce(resolved, _value), null)"
"""The SQL expression for a row's value as a JSON object. The expression gives NULL if the value is not an object.

The table's columns for the value's fields are extracted from this object.
"""


class Workspace(NamedTuple):
    db: duckdb.DuckDBPyConnection
    directory: Path
    memory_bytes: int


class RowStore:
    def __init__(self, workspace: Workspace, columns: list[str]) -> None:
        self._db = workspace.db
        self._directory = Path(tempfile.mkdtemp(dir=workspace.directory))
        self._chunk_bytes = min(workspace.memory_bytes // _CHUNKS_IN_MEMORY, CHUNK_BYTES_MAX)
        self._files: list[str] = []
        self._bytes = 0
        self.rows_per_chunk = CHUNK_ROWS
        """The number of rows that fit into one Parquet file, judging by the largest rows so far."""
        self._chunk: dict[str, list[Any]] = {name: [] for name in (*columns, "is_object", "resolved")}

    def add(self, columns: dict[str, list[Any]]) -> None:
        """Adds rows, given as a list of values for each column. The rows stay in memory until there are enough for a
        Parquet file, or until `flush`.
        """
        count = len(columns["_value"])
        size = sum(sum(map(len, filter(None, items))) for name, items in columns.items() if name not in _INTEGERS)
        if size > self._chunk_bytes and count > 1:  # A compressed batch may hold many large records.
            self.add({name: items[: count // 2] for name, items in columns.items()})
            self.add({name: items[count // 2 :] for name, items in columns.items()})
            return
        if self._bytes and (self._bytes + size > self._chunk_bytes or len(self._chunk["_value"]) >= CHUNK_ROWS):
            self.flush()
        for name, items in self._chunk.items():
            items += columns[name]
        self._bytes += size + count

    def flush(self) -> str:
        """Writes the rows that are still in memory to a Parquet file. Returns an SQL table expression that reads all
        stored rows.
        """
        if self._bytes or not self._files:
            self._write_chunk()
        return f"read_parquet([{', '.join(self._files)}], hive_partitioning = false)"

    def _write_chunk(self) -> None:
        arrays = {
            name: nanoarrow.c_array(array("q", items), nanoarrow.int64()) if name in _INTEGERS else _binary_array(items)
            for name, items in self._chunk.items()
        }
        kind = nanoarrow.struct({name: each.schema for name, each in arrays.items()})
        chunk = nanoarrow.c_array_from_buffers(kind, len(self._chunk["_value"]), [None], children=list(arrays.values()))
        file = quote(str(self._directory / f"{len(self._files)}.parquet"), "'")
        columns = ", ".join(f"{_STORED[name]} as {name}" for name in self._chunk)
        self._db.register("_chunk", nanoarrow.Array(chunk))
        self._db.execute(f"copy (select {columns} from _chunk) to {file} (compression lz4, dictionary_size_limit 0)")
        self._db.unregister("_chunk")
        self._files.append(file)
        if self._bytes:
            fitting = self._chunk_bytes * len(self._chunk["_value"]) // self._bytes
            self.rows_per_chunk = max(1, min(self.rows_per_chunk, fitting))
        self._chunk, self._bytes = {name: [] for name in self._chunk}, 0


def _binary_array(items: list[Data]) -> Any:
    if not any(items) and b"" not in items:
        buffers: list[Any] = [bytes(len(items) // 8 + 1), bytes(8 * len(items) + 8), b""]
        return nanoarrow.c_array_from_buffers(nanoarrow.large_binary(), len(items), buffers)
    validity = nanoarrow.c_buffer([each is not None for each in items], nanoarrow.bool_()) if None in items else None
    values: Any = items if validity is None else [each or b"" for each in items]
    buffers = [validity, array("q", accumulate(map(len, values), initial=0)), b"".join(values)]
    return nanoarrow.c_array_from_buffers(nanoarrow.large_binary(), len(items), buffers)
