"""One table of encodings, against the library call that detects them and against every reader of users' text."""

import io

import pytest

from admin.diagnosis.bundle import _end_of_log
from client.errors import ClientError
from commands.cluster_file.document import read_document
from commands.cluster_file.for_node import _possible_keys
from commands.connecting import profiles, target
from commands.kafka.partition_files import read_json
from commands.offset_file import read_offsets
from commands.records.text_input import as_utf8
from commands.schemas.files import read_schema
from commands.secret_files import read_password
from commands.setup.environment_file import read_variables
from commands.setup.file_changes import encode_settings
from commands.sql.files import _File
from common.text_encoding import decode_bytes
from config.property_file import read_properties
from credentials.bearer_source import BearerSource
from credentials.errors import CredentialsError
from credentials.jaas import OAUTHBEARER, parse_file, text_of_file
from credentials.sasl_properties import SaslProperties
from gateway.http.api import ApiError, decode_json
from zookeeper.migration.login import _read_digest

MARK = "\ufeff"
ENCODINGS = [
    # the mark, how the text is saved, and what is detected
    ("", "utf-8", "utf-8"),
    (MARK, "utf-8", "utf-8-sig"),
    (MARK, "utf-16-le", "utf-16"),
    (MARK, "utf-16-be", "utf-16"),
    (MARK, "utf-32-le", "utf-32"),
    (MARK, "utf-32-be", "utf-32"),
    ("", "utf-16-le", "utf-16-le"),
    ("", "utf-16-be", "utf-16-be"),
    ("", "utf-32-le", "utf-32-le"),
    ("", "utf-32-be", "utf-32-be"),
    ("", "latin-1", "latin-1"),
]


def read_stream(file, charset=None, *, is_text=True):
    with _File(io.FileIO(file)) as stream:
        return as_utf8(stream, charset, is_text=is_text).exactly(100)


def read_token(file):
    url = "file:///token"
    properties = {
        "sasl.jaas.config": f"{OAUTHBEARER} required;",
        "sasl.oauthbearer.token.endpoint.url": url,
        "org.apache.kafka.sasl.oauthbearer.allowed.urls": url,
    }
    return BearerSource(SaslProperties(properties, lambda _: file.read_bytes()), lambda: 0).token()


READERS = {
    "properties": ("a=Zoë", lambda file: read_properties(file)[0].value, "Zoë"),
    "variables": ("A=Zoë", read_variables, {"A": "Zoë"}),
    "password": ("Zoë", read_password, "Zoë"),
    "digest": ("a:Zoë", _read_digest, "a:Zoë"),
    "JAAS": (
        f'KafkaClient {{ {OAUTHBEARER} required a="Zoë"; }};',
        lambda file: parse_file(text_of_file(file.read_bytes()))["KafkaClient"][0].options,
        {"a": "Zoë"},
    ),
    "token": ("a.b\r\n", read_token, "a.b"),
    "current profile": ("Zoë\n", lambda _: profiles.current_profile(), "Zoë"),
    "offsets": ("Zoë,a,0,5", lambda file: read_offsets(str(file))[0].group, "Zoë"),
    "partitions": ('["Zoë"]', lambda file: read_json(str(file), list), ["Zoë"]),
    "schema": ('{"type":"int","doc":"Zoë"}', lambda file: "Zoë" in read_schema(str(file)).schema, True),
    "log": ("Zoë", _end_of_log, "Zoë"),
    "invalid cluster file": ("orders: [Zoë", lambda file: _possible_keys(str(file)), ["orders"]),
    "cluster file": ("Zoë", lambda file: read_document(str(file)).content, "Zoë"),
    "HTTP body": ('"Zoë"', lambda file: decode_json(file.read_bytes(), str), "Zoë"),
    "CSV and JSON records": ("Zoë", read_stream, "Zoë".encode()),
}


@pytest.mark.parametrize(("mark", "encoding", "detected"), ENCODINGS)
def test_every_reader_understands_every_encoding(tmp_path, monkeypatch, mark, encoding, detected):
    assert decode_bytes(f"{mark}Zoë".encode(encoding)) == ("Zoë", detected)
    monkeypatch.setattr(profiles, "_folder", lambda: tmp_path)
    file = tmp_path / "current-profile"
    for name, (text, read, expected) in READERS.items():
        file.write_bytes((mark + text).encode(encoding))
        if encoding == "latin-1" and name in ("cluster file", "HTTP body"):
            with pytest.raises((ClientError, ApiError), match="UTF-8"):  # YAML and JSON are Unicode.
                read(file)
        elif encoding == "latin-1" and name in ("password", "digest", "offsets", "schema"):
            with pytest.raises((ClientError, CredentialsError), match="not UTF-8 text; save it as UTF-8"):
                read(file)
        elif encoding == "latin-1" and read is read_stream:
            assert read_stream(file, "latin-1") == expected
        else:
            assert read(file) == expected, name


@pytest.mark.parametrize(("mark", "encoding"), [each[:2] for each in ENCODINGS])
def test_generated_settings_are_found_and_only_latin_1_is_kept_by_an_edit(tmp_path, monkeypatch, mark, encoding):
    monkeypatch.setattr(target, "SYSTEM_DIRECTORY", tmp_path)
    file = tmp_path / target.ADMIN_FILE
    file.write_bytes(f"{mark}{target.GENERATED_HEADER}\nbootstrap.servers=a.invalid:1\n# Zoë\n".encode(encoding))
    assert target._system_file().config == str(file)
    assert encode_settings(file, "Zoë") == "Zoë".encode("latin-1" if encoding == "latin-1" else "utf-8")


@pytest.mark.parametrize(("mark", "encoding"), [each[:2] for each in ENCODINGS])
def test_plain_lines_may_be_binary_so_only_a_mark_converts_them(tmp_path, mark, encoding):
    data = f"{mark}Zoë".encode(encoding)
    (tmp_path / "lines").write_bytes(data)
    is_converted = mark and encoding != "utf-32-be"  # That mark begins with zero bytes.
    assert read_stream(tmp_path / "lines", is_text=False) == ("Zoë".encode() if is_converted else data)
