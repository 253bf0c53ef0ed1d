"""Protobuf: prints, descriptors, refusals, compatibility and values."""

from __future__ import annotations

import base64
import re
from textwrap import dedent
from typing import Any

import pytest
from google.protobuf import descriptor_pb2, struct_pb2, timestamp_pb2

from schemas import InvalidSchemaError, InvalidValueError, MissingReferenceError, parse
from schemas.protobuf.elements import SCALARS
from tests.unit.schemas.support import error_types, proto

PROTO2 = 'syntax = "proto2";'
UNTIDY = """syntax = 'proto2'; // A comment.
option java_package = "a" 'b\\x41\\n'; import "google/protobuf/timestamp.proto"; package p;
import "confluent/meta.proto";
enum E { B = 0x1; option allow_alias = true; A = 0; reserved 5 to max; };
message M { /* Another. */
  message N {}
  oneof o { N n = 4; E e = 3; }
  optional int32 b = 2 [json_name = "B", default = 0x10, (confluent.field_meta).tags = "x",
    (confluent.field_meta).doc = "d"];
  map<string,google.protobuf.Timestamp> a = 1;
  reserved "x", 9, 7 to 8;
  extensions 100 to max;
}
extend M { repeated M.N more = 100; }
service S { rpc Get(M) returns (stream M.N) {} }
"""


def test_the_print_has_confluents_layout() -> None:
    assert parse("PROTOBUF", UNTIDY).text == dedent("""\
        syntax = "proto2";
        package p;

        import "google/protobuf/timestamp.proto";
        import "confluent/meta.proto";

        option java_package = "abA\\n";

        message M {
          reserved "x", 9, 7 to 8;

          optional int32 b = 2 [
            (confluent.field_meta).tags = "x",
            (confluent.field_meta).doc = "d",
            default = 0x10,
            json_name = "B"
          ];
          map<string, google.protobuf.Timestamp> a = 1;

          oneof o {
            N n = 4;
            E e = 3;
          }

          extensions 100 to max;

          message N {}
        }
        enum E {
          reserved 5 to max;
          option allow_alias = true;
          B = 1;
          A = 0;
        }

        extend M {
          repeated M.N more = 100;
        }

        service S {
          rpc Get (M) returns (stream M.N);
        }
        """)


def test_normalizing_sorts_and_makes_names_full() -> None:
    assert parse("PROTOBUF", UNTIDY).normalized() == dedent("""\
        package p;

        import "confluent/meta.proto";
        import "google/protobuf/timestamp.proto";

        option java_package = "abA\\n";

        message M {
          reserved 7 to 8;
          reserved 9;
          reserved "x";

          map<string, .google.protobuf.Timestamp> a = 1;
          optional int32 b = 2 [
            (confluent.field_meta) = {
              doc: "d",
              tags: "x"
            },
            default = 16,
            json_name = "B"
          ];

          oneof o {
            .p.E e = 3;
            .p.M.N n = 4;
          }

          extensions 100 to max;

          message N {}
        }
        enum E {
          reserved 5 to max;
          option allow_alias = true;
          A = 0;
          B = 1;
        }

        extend .p.M {
          repeated .p.M.N more = 100;
        }

        service S {
          rpc Get (.p.M) returns (stream .p.M.N);
        }
        """)


def test_the_order_of_messages_counts_also_when_normalized() -> None:
    assert proto("message A {} message B {}").normalized() != proto("message B {} message A {}").normalized()


def test_a_schema_and_its_descriptor_are_the_same_when_normalized() -> None:
    schema = parse("PROTOBUF", UNTIDY)
    assert parse("PROTOBUF", schema.formatted("serialized")).normalized() == schema.normalized()


def test_a_descriptor_of_protoc_is_printed_as_text_and_comes_back() -> None:
    given = descriptor_pb2.FileDescriptorProto.FromString(struct_pb2.DESCRIPTOR.serialized_pb)
    schema = parse("PROTOBUF", base64.b64encode(struct_pb2.DESCRIPTOR.serialized_pb).decode())
    assert "  repeated .google.protobuf.Struct.FieldsEntry fields = 1" in schema.text
    assert "  map<string, .google.protobuf.Value> fields = 1" in schema.normalized()
    back = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema.formatted("serialized")))
    given.name = "default"
    assert back == given


def test_ignore_extensions_leaves_out_custom_options_and_extensions() -> None:
    schema = proto(f"{PROTO2} option (own) = 1; message M {{ extensions 5; }} extend M {{ optional int32 a = 5; }}")
    assert schema.formatted("ignore_extensions") == proto(f"{PROTO2} message M {{}}").text


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("message M {\n int32 a = 1 }", "The schema is not valid in line 2: expected ';', but found '}'."),
        ("message M { int32 a; }", "expected '=', but found ';'"),
        ("message M { int32 a = b; }", "expected the number of the field 'a', but found 'b'"),
        ("message M {", "expected '}', but found the end"),
        ("garbage!", "expected a message, enum, service, extend, import or option, but found 'garbage'"),
        ("message M {} /* open", "a comment has no end"),
        ('import "open;', "a string has no end"),
        ('syntax = "proto4";', "the syntax 'proto4' is neither proto2 nor proto3"),
        ("message M { required int32 a = 1; }", "the field 'a' is required, which proto3 does not allow"),
        (f"{PROTO2} message M {{ int32 a = 1; }}", "the field 'a' must be optional, required or repeated"),
        ("message M { oneof o { repeated int32 a = 1; } }", "is in a oneof, so it cannot be repeated"),
        ("message M { map<float, M> a = 1; }", "has keys of type 'float'"),
        ("message M {\n\n N a = 1; }", "The field 'a' of 'M' in line 3 uses the type 'N', which is not defined."),
        ("message M { int32 a = 1; int32 b = 1; }", "The field 'b' of 'M' in line 1 has the number 1, as 'a' has."),
        ("message M { int32 a = 1; int32 a = 2; }", "The field 'a' of 'M' in line 1 is defined twice."),
        ("message M { int32 a = 0; }", "has the number 0, not one of 1 to 536,870,911"),
        ("message M {} enum M {}", "The type 'M' is defined twice."),
        ("service S { rpc Get (A) returns (A); }", "The rpc 'Get' uses the type 'A'"),
    ],
)
def test_invalid_schemas_are_refused(text: str, sentence: str) -> None:
    with pytest.raises(InvalidSchemaError, match=re.escape(sentence)):
        proto(text)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (" ", "is empty"),
        ("garbage", "neither a .proto file nor a FileDescriptorProto"),
        ('edition = "2023";', "editions are not supported"),
        (base64.b64encode(b"\x22\x05\x0a\x03a{}").decode(), "has 'a{}' in the place of a name"),
    ],
)
def test_texts_that_are_no_schema(text: str, cause: str) -> None:
    with pytest.raises(InvalidSchemaError, match=cause):
        parse("PROTOBUF", text)


def test_a_type_of_an_import_needs_its_reference() -> None:
    text = 'import "google/type/date.proto"; import "a.proto"; message M { a.A a = 1; }'
    with pytest.raises(MissingReferenceError, match=r"the import 'a\.proto' has no reference"):
        proto(text)
    inner = proto("package b; message B { int32 n = 1; }")
    schema = proto(
        text, {"a.proto": proto('package a; import "b.proto"; message A { b.B b = 1; }', {"b.proto": inner})}
    )
    assert schema.imports == ("a.proto",)
    assert schema.encode({"a": {"b": {"n": 1}}}) == b"\x00\x0a\x04\x0a\x02\x08\x01"
    assert proto('import public "b.proto";', {"b.proto": inner}).decode(b"\x00\x08\x01") == {"n": 1}


@pytest.mark.parametrize(
    ("file", "name", "value"),
    [
        ("google/protobuf/timestamp", "google.protobuf.Timestamp", "2026-01-31T12:00:00Z"),
        ("google/protobuf/struct", "google.protobuf.Struct", {"a": [None, "b"]}),
        ("google/protobuf/any", "google.protobuf.Any", {"@type": "type.googleapis.com/M"}),
        ("google/type/money", "google.type.Money", {"currency_code": "EUR", "units": "1", "nanos": 0}),
        ("confluent/type/decimal", "confluent.type.Decimal", {"value": "AQ==", "precision": 2, "scale": 1}),
    ],
)
def test_well_known_imports_need_no_reference(file: str, name: str, value: Any) -> None:
    schema = proto(f'import "{file}.proto"; message M {{ {name} a = 1; }}')
    assert schema.imports == ()
    assert schema.decode(schema.encode({"a": value})) == {"a": value}


def test_a_well_known_file_may_be_a_reference_too() -> None:
    path = "google/protobuf/timestamp.proto"
    given = parse("PROTOBUF", base64.b64encode(timestamp_pb2.DESCRIPTOR.serialized_pb).decode())
    text = f'import "{path}"; message M {{ google.protobuf.Timestamp a = 1; }}'
    assert proto(text, {path: given}).decode(b"\x00\x0a\x00") == {"a": "1970-01-01T00:00:00Z"}
    assert error_types(proto(text, {path: given}), proto(text)) == []


def test_a_scalar_may_change_within_its_group() -> None:
    groups = [
        "int32 int64 uint32 uint64 bool E",
        "sint32 sint64",
        "fixed32 sfixed32",
        "fixed64 sfixed64",
        "string bytes",
    ]
    schemas = {name: proto(f"enum E {{ A = 0; }} message M {{ {name} a = 1; }}") for name in [*SCALARS, "E"]}
    for old in schemas:
        for new in schemas:
            together = old == new or any({old, new} <= set(group.split()) for group in groups)
            assert error_types(schemas[new], schemas[old]) == ([] if together else ["FIELD_SCALAR_KIND_CHANGED"])


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("int32 a = 1;", "int32 b = 1; string c = 2;", ""),
        ("int32 a = 1;", "", ""),
        ("int32 a = 1;", "int32 a = 2;", ""),
        ("enum E { A = 0; B = 1; }", "enum F { C = 0; }", ""),
        ("string a = 1;", "M a = 1;", "FIELD_KIND_CHANGED"),
        ("M a = 1;", "N a = 1; message N {}", "FIELD_NAMED_TYPE_CHANGED"),
        ("M a = 1;", ".M a = 1;", ""),
        ("message N {}", "", "MESSAGE_REMOVED"),
        ("message N { int32 a = 1; }", "message N { float a = 1; }", "FIELD_SCALAR_KIND_CHANGED"),
        ("optional string a = 1; optional M b = 2;", "repeated string a = 1; repeated M b = 2;", ""),
        ("optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("int32 a = 1;", "repeated int32 a = 1;", ""),
        ("int32 a = 1;", "optional int32 a = 1;", ""),
        ("map<int32, M> a = 1;", "map<int64, M> a = 1;", ""),
        ("map<int32, M> a = 1;", "map<string, M> a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("map<int32, M> a = 1;", "repeated M a = 1;", "FIELD_KIND_CHANGED"),
        ("M a = 1;", "oneof o { M a = 1; M b = 2; }", ""),
        ("M a = 1; M b = 2;", "oneof o { M a = 1; M b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        ("oneof o { M a = 1; } M b = 2;", "oneof o { M a = 1; M b = 2; }", "FIELD_MOVED_TO_EXISTING_ONEOF"),
        ("oneof o { M a = 1; M b = 2; }", "oneof o { M a = 1; }", "ONEOF_FIELD_REMOVED"),
        ("oneof o { M a = 1; M b = 2; }", "oneof p { M a = 1; M b = 2; }", ""),
        ("oneof o { M a = 1; M b = 2; }", "M a = 1; M b = 2;", ""),
        ("oneof o { M a = 1; M b = 2; }", "", ""),
    ],
)
def test_changes_of_a_message(old: str, new: str, expected: str) -> None:
    assert error_types(proto(f"message M {{ {new} }}"), proto(f"message M {{ {old} }}")) == expected.split()


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("package a;", "package b;", "PACKAGE_CHANGED"),
        ("message A {} message B {}", "message C {} message B {} message A {}", ""),
        ("message A {} message B {}", "message A {}", "MESSAGE_REMOVED"),
        ("message A {}", "message A { required int32 a = 1; }", "REQUIRED_FIELD_ADDED"),
        ("message A { required int32 a = 1; }", "message A {}", "REQUIRED_FIELD_REMOVED"),
    ],
)
def test_changes_of_a_file(old: str, new: str, expected: str) -> None:
    assert error_types(proto(PROTO2 + new), proto(PROTO2 + old)) == expected.split()


def test_imported_messages_are_compared_and_a_message_may_not_move_to_an_import() -> None:
    ints, floats = (
        proto('import "a"; message M { A a = 1; }', {"a": proto(f"message A {{ {kind} n = 1; }}")})
        for kind in ("int32", "float")
    )
    assert [each.sentence for each in floats.incompatibilities(ints)] == [
        "The field 'n' (number 1) of 'A' has the type float in the new schema and int32 in the old schema.",
        "The field 'a' (number 1) of 'M' has the type A, which has changed in its own file.",
    ]
    assert error_types(ints, proto("message M { A a = 1; } message A { int32 n = 1; }")) == ["MESSAGE_REMOVED"]


def test_confluents_rules_allow_a_repeated_number_to_lose_its_label_although_the_numbers_become_unknown() -> None:
    old, new = proto("message M { repeated int32 a = 1; }"), proto("message M { int32 a = 1; }")
    assert new.incompatibilities(old) == []
    assert new.decode(old.encode({"a": [1, 2]})) == {"a": 0, "@unknown": "CgIBAg=="}


def test_the_indexes_name_the_message() -> None:
    schema = proto("package p; message A {} message B { map<string, A> m = 1; message C { int32 the_n = 1; } }")
    assert (schema.name, schema.encode({}), schema.encode({}, "B")) == ("p.A", b"\x00", b"\x02\x02")
    data = b"\x04\x02\x00\x08\x07"
    assert schema.encode({"the_n": 7}, "p.B.C") == schema.encode({"theN": 7}, "B.C") == data
    assert (schema.decode(data), schema.decode(data, avro_json=True)) == ({"the_n": 7}, {"theN": 7})
    assert schema.decode(b"\x02\x00") == {}


def test_groups_defaults_and_extensions_of_proto2_have_values() -> None:
    schema = proto(
        f"{PROTO2} message M {{ optional group G = 1 {{ required int32 n = 2; }}"
        'optional bytes b = 3 [default = "\\0"]; extensions 9; } extend M { optional int32 x = 9; }'
    )
    assert parse("PROTOBUF", schema.text).encode({"g": {"n": 1}, "[x]": 2}) == b"\0\x0b\x10\x01\x0c\x48\x02"
    assert schema.decode(b"\0\x0b\x10\x01\x0c\x48\x02") == {"g": {"n": 1}, "[x]": 2}
    with pytest.raises(InvalidValueError, match=r"'g\.n' is required"):
        schema.encode({"g": {}})


def test_values_and_bytes_that_do_not_fit() -> None:
    schema = proto("message M { int32 a = 1; }")
    for value, cause in [
        ({"b": 1}, "The field 'b' is not in the message M"),
        ({"a": "x"}, "The field 'a' has 'x', which is not of type int32"),
        ([], "not an object"),
    ]:
        with pytest.raises(InvalidValueError, match=cause):
            schema.encode(value)
    with pytest.raises(InvalidValueError, match=re.escape("has no message 'N'; it has ['M']")):
        schema.encode({}, "N")
    for data, cause in [(b"", "indexes"), (b"\x02\x02", r"indexes \[1\]"), (b"\x00\x08", "is cut off")]:
        with pytest.raises(InvalidValueError, match=cause):
            schema.decode(data)
    with pytest.raises(InvalidValueError, match="The schema cannot be used for values"):
        proto("enum E { A = 1; } message M {}").encode({})
