"""Each form in which users save a properties file reads like the clean one, or is refused with the cause."""

from __future__ import annotations

import gzip
import io
import zipfile
from pathlib import Path

import pytest

from config.definition import ConfigError
from config.property_file import read_properties

TEXT = "# a comment\nnode.id=7\nlog.dirs=/data/a,/data/b\nbroker.rack=Málaga\n"
CLEAN = {"node.id": "7", "log.dirs": "/data/a,/data/b", "broker.rack": "Málaga"}


def read(file: Path, data: bytes) -> dict[str, str]:
    file.write_bytes(data)
    return {entry.key: entry.value for entry in read_properties(file)}


@pytest.mark.parametrize(
    "data",
    [
        TEXT.encode(),
        TEXT.encode("utf-8-sig"),
        TEXT.encode("latin-1"),
        TEXT.encode("utf-16"),
        TEXT.encode("utf-16-le"),
        TEXT.encode("utf-16-be"),
        "\ufeff".encode("utf-16-be") + TEXT.encode("utf-16-be"),
        TEXT.encode("utf-32"),
        TEXT.replace("\n", "\r\n").encode("utf-16"),
        TEXT.replace("\n", "\r\n").encode(),
        TEXT.replace("\n", "\r").encode(),
        TEXT.rstrip("\n").encode(),
        TEXT.replace("#", "\u00a0#").replace("=", "\u00a0=\u00a0").encode(),
        TEXT.replace("=", " = ").replace("\n", "\u00a0\n").replace(",", ",\u3000").encode(),
        TEXT.replace("\n", "\n\u200b\u00a0\n").encode(),
    ],
    ids=range(15),
)
def test_reads_as_the_clean_one(tmp_path: Path, data: bytes) -> None:
    assert read(tmp_path / "server.properties", data) == CLEAN


def zipped(text: str) -> bytes:
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as file:
        file.writestr("server.properties", text)
    return archive.getvalue()


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (zipped(TEXT), "a ZIP archive"),
        (gzip.compress(TEXT.encode(), mtime=0), "gzip"),
        (b'\n{"node.id": 7}', "JSON"),
        (b"<?xml version='1.0'?><a/>", "XML"),
        (b"node.id=7\nlog.dirs=/da\0ta\n", "line 2 has NUL"),
        (TEXT.encode("utf-16")[:-1], "UTF-16-LE"),
    ],
)
def test_an_invalid_properties_file_is_refused_with_the_cause(tmp_path: Path, data: bytes, cause: str) -> None:
    file = tmp_path / "server.properties"
    with pytest.raises(ConfigError, match=f"server.properties: .*{cause}"):
        read(file, data)


def test_a_file_that_cannot_be_opened_is_named(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="Is a directory"):
        read_properties(tmp_path)


def test_knows_how_apache_kafka_decodes_the_same_bytes(tmp_path: Path) -> None:
    file = tmp_path / "server.properties"
    file.write_bytes(TEXT.encode())
    assert [entry.as_latin_1 for entry in read_properties(file)] == [None, None, "MÃ¡laga"]
    file.write_bytes(TEXT.encode("latin-1"))
    assert [entry.as_latin_1 for entry in read_properties(file)] == [None, None, None]
