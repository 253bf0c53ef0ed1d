"""Recognizes common binary file formats by their first bytes, so that no command reads such a file as text."""

from __future__ import annotations

from typing import Final, NamedTuple

_TAR_OFFSET: Final = 257
_TAR_SIGNATURES: Final = (b"ustar\x0000", b"ustar  \0")
"""The signatures of POSIX and GNU. They follow the name and the attributes of the archive's first file."""
SIGNATURE_BYTES_MAX: Final = _TAR_OFFSET + len(_TAR_SIGNATURES[0])


class BinaryFormat(NamedTuple):
    name: str
    """Completes the sentence "The file is ..."."""
    remedy: str = ""
    """How to get the file's records as text."""


def _compressed(codec: str, command: str) -> BinaryFormat:
    return BinaryFormat(f"compressed with {codec}", f"Pipe it through `{command}`")


PARQUET_SIGNATURE: Final = b"PAR1\x15"
_UNPACK: Final = "Unpack it first"
# A signature includes enough bytes that no ordinary text begins with it.
_SIGNATURES: Final = {
    b"\x1f\x8b": _compressed("gzip", "gunzip"),
    **{b"BZh%d1AY&SY" % level: _compressed("bzip2", "bunzip2") for level in range(1, 10)},
    b"\xfd7zXZ": _compressed("xz", "unxz"),
    b"\x28\xb5\x2f\xfd": _compressed("zstd", "unzstd"),
    b"\x04\x22\x4d\x18": _compressed("lz4", "lz4 -dc"),
    b"PK\x03\x04": BinaryFormat("a ZIP archive, a workbook or a document", "Unpack it, or save the sheet as CSV"),
    b"7z\xbc\xaf": BinaryFormat("a 7-Zip archive", _UNPACK),
    b"Rar!\x1a\x07": BinaryFormat("a RAR archive", _UNPACK),
    b"\xd0\xcf\x11\xe0": BinaryFormat("an Excel workbook or a Word document", "Save the sheet as CSV"),
    PARQUET_SIGNATURE: BinaryFormat("a Parquet file", "`barnabas produce TOPIC --file FILE.parquet` loads its rows"),
    b"Obj\x01": BinaryFormat("an Avro data file", "Pipe it through `avro-tools tojson -`"),
    b"ARROW1\0\0": BinaryFormat("an Arrow file", "Export its rows as CSV or JSON"),
    b"SQLite format 3\0": BinaryFormat("an SQLite database", "Export a table with `sqlite3 -json`"),
    b"%PDF-": BinaryFormat("a PDF document"),
    b"\x89PNG\r\n": BinaryFormat("a PNG image"),
    b"\xff\xd8\xff": BinaryFormat("a JPEG image"),
}


def find_binary_format(start: bytes) -> BinaryFormat | None:
    """Returns the format of a file that begins with `start`, or None if it has no known signature."""
    if start.startswith(_TAR_SIGNATURES, _TAR_OFFSET):
        return BinaryFormat("a tar archive", _UNPACK)
    return next((each for signature, each in _SIGNATURES.items() if start.startswith(signature)), None)
