"""Schema files, and the connection to the registry."""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest

from client.errors import ClientError
from client.schemas.registry import Definition, Verdict
from commands.client.main import build_parser
from commands.client.schema import LEVELS
from commands.connecting.target import SCHEMA_REGISTRY
from commands.schemas.files import read_schema
from commands.schemas.locator import registry_of, usual_url
from schemas.levels import Level

TEXT = '{\n  "type": "enum", "name": "E", "doc": "Größe",\n  "symbols": ["A"]\n}'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("line_end", ["\r\n", "\r"])
def test_a_file_reads_alike_in_every_form(tmp_path: Path, encoding: str, line_end: str) -> None:
    (tmp_path / "e").write_bytes(f"{TEXT}\n\n".replace("\n", line_end).encode(encoding))
    assert read_schema(str(tmp_path / "e")) == Definition(TEXT, "AVRO")


@pytest.mark.parametrize(
    ("name", "text", "language"),
    [
        ("a.json", '{"type": "record", "name": "R", "fields": []}', "AVRO"),
        ("a.json", '["null", "int"]', "AVRO"),
        ("a.json", '{"type": "array", "items": "int"}', "AVRO"),
        ("a.json", '{"type": "record", "fields": [', "AVRO"),
        ("a.AVSC", '{"type": "string"}', "AVRO"),
        ("a.json", '{"type": "string", "maxLength": 3}', "JSON"),
        ("a.json", '{"type": "array", "items": {"type": "integer"}}', "JSON"),
        ("a.schema.json", "{}", "JSON"),
        ("a.avsc", '{"type": "object"}', "JSON"),
        ("a.txt", '// A {"fields"}\n/* b */ syntax = "proto3";', "PROTOBUF"),
        ("a.proto", "mesage A {}", "PROTOBUF"),
        ("a.json", json.dumps({"id": 1, "schemaType": "PROTOBUF", "schema": "message A {}"}), "PROTOBUF"),
    ],
)
def test_the_language_is_found(tmp_path: Path, name: str, text: str, language: str) -> None:
    (tmp_path / name).write_text(text)
    assert read_schema(str(tmp_path / name)).schema_type == language


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b'{"type": "string"}', "give --type"),
        (b" \r\n", "is empty"),
        (gzip.compress(b"{}", mtime=0), "compressed with gzip"),
        (b"Obj\x01\x04", "Avro's data"),
        (None, "cannot be read: No such file"),
    ],
)
def test_a_file_that_cannot_be_used_is_named_with_the_cause(tmp_path: Path, data: bytes | None, cause: str) -> None:
    if data is not None:
        (tmp_path / "a.json").write_bytes(data)
    with pytest.raises(ClientError, match=f"a.json.*{cause}"):
        read_schema(str(tmp_path / "a.json"))


def test_only_a_plain_local_node_has_a_usual_registry() -> None:
    assert [usual_url(each) for each in ("localhost:9092", "a:1,[::1]:9092", "localhost:9093", "other:9092")] == [
        *("http://localhost:8081", "http://[::1]:8081", None, None)
    ]


def test_the_option_wins_over_the_variable_and_that_over_the_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def url(*words: str) -> str:
        return registry_of(
            build_parser("schema").parse_args(["list", "--command-config", str(tmp_path / "c"), *words])
        ).url

    (tmp_path / "c").write_text("schema.registry.url = http://127.0.0.1:1/\n")
    assert url() == "http://127.0.0.1:1"
    monkeypatch.setenv(SCHEMA_REGISTRY, "127.0.0.1:2")
    assert (url(), url("--schema-registry", "https://127.0.0.1:3")) == ("http://127.0.0.1:2", "https://127.0.0.1:3")


def test_reasons_are_the_sentences_of_any_registry() -> None:
    messages = [
        "{errorType:'A', description:'The field 'a' is new', additionalInfo:'a'}",
        "{errorType:\"B\", description:\"A property 'b' is new'}",
        "plain words",
        "{oldSchemaVersion: 1}",
    ]
    assert Verdict(False, messages).reasons == ["The field 'a' is new", "A property 'b' is new", "plain words"]


def test_the_command_offers_all_levels() -> None:
    assert set(LEVELS) == set(Level)
