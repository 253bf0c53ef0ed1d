"""Reads a schema from a file. The file may have any text encoding.

Instead of a plain schema, the file may hold a registry's JSON response, or the output of `barnabas schema show`.
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

import msgspec

from client.errors import ClientError
from client.schemas.languages import language_of
from client.schemas.registry import AVRO, JSON, PROTOBUF, Definition
from config.definition import ConfigError
from config.text_file import decode_unicode

BYTES_MAX: Final = 8 << 20
STANDARD_INPUT: Final = "-"
_ENDINGS: Final = {".avsc": AVRO, ".proto": PROTOBUF, ".schema.json": JSON, ".jsonschema": JSON}
_CONTAINER: Final = b"Obj\x01"


def read_schema(file: str, schema_type: str | None = None) -> Definition:
    """Reads a schema from a file, or from standard input for `-`. Raises ClientError if that fails.

    The schema's type is `schema_type`, or else is detected from the text or the file extension.
    """
    text = _text_of(file)
    printed = _unwrap_schema(text)
    if printed is not None:
        return msgspec.structs.replace(printed, schema_type=schema_type or printed.schema_type)
    of_name = next((language for ending, language in _ENDINGS.items() if file.lower().endswith(ending)), None)
    language = schema_type or language_of(text) or of_name
    if language is None:
        raise ClientError(
            f"{file}: cannot detect the schema type; give --type, or a name that ends in {', '.join(_ENDINGS)}"
        )
    return Definition(text, language)


def _text_of(file: str) -> str:
    try:
        with sys.stdin.buffer if file == STANDARD_INPUT else Path(file).open("rb") as source:
            data = source.read(BYTES_MAX + 1)
        if data.startswith(_CONTAINER) or file.lower().endswith((".avdl", ".avpr")):
            raise ConfigError("this is Avro's data, IDL or protocol, not a schema: `avro-tools` writes its .avsc")
        if len(data) > BYTES_MAX:
            raise ConfigError(f"it has more than {BYTES_MAX >> 20} MB, too large for a schema")
        text = decode_unicode(data, "schema")
    except OSError as error:
        raise ClientError(f"{file} cannot be read: {error.strerror}") from None
    except ConfigError as error:
        raise ClientError(f"{file}: {error}") from None
    # Editors of DOS end a file with Ctrl-Z.
    text = text.replace("\r\n", "\n").replace("\r", "\n").lstrip("\ufeff").rstrip().removesuffix("\x1a")
    if not text.strip():
        raise ClientError(f"{file} is empty")
    return text


def _unwrap_schema(text: str) -> Definition | None:
    """Returns the schema inside a registry response of the form `{"schema": "..."}`, or None for any other text.

    Text that is recognizably Avro, JSON Schema or Protobuf never counts as such a response, even if it has a `schema`
    field.
    """
    try:
        return None if language_of(text) else msgspec.json.decode(text, type=Definition)
    except msgspec.DecodeError, RecursionError:
        return None
