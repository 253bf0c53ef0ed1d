"""Our parser accepts the files that protoc accepts, and gives them the same meaning."""

import base64
from random import Random

import pytest

from schemas import InvalidSchemaError, parse
from schemas.protobuf.tokens import Tokens
from tests.unit.schemas import protoc, random_schemas

P2, P3 = 'syntax = "proto2";', 'syntax = "proto3";'
OPTIONS = f"""{P2} package p; import "google/protobuf/descriptor.proto";
message O {{ optional int32 n = 1; repeated O more = 2; optional double d = 3; repeated string s = 4;
  optional google.protobuf.Any any = 5; extensions 9; }} import "google/protobuf/any.proto";
extend O {{ optional O x = 9; }} extend google.protobuf.FileOptions {{ optional O o = 50000; }}"""
FILES = {
    "a wrapped name": f"{P3} package a . b; message M {{ a\n.b\n.M m = 1; . a . b . M n = 2;"
    f"map<int32, a .b.M> o = 3; }}",
    "no space before a full name": f"{P3} message M {{ repeated.M a = 1; optional.M b = 2; }}"
    "service S { rpc R(stream.M) returns (stream.M); }",
    "keywords as names": f"{P3} message message {{ int32 option = 1; string message = 2; .message enum = 3;"
    f"map map = 4; }}"
    "message map {} enum E { max = 0; to = 1; }",
    "a package named like a label": f"{P3} package optionals.x; message M {{ optionals.x.M a = 1; }}",
    "octal and hexadecimal": f"{P2} message M {{ optional int32 a = 010 [default = -0x10]; reserved 011 to 0x10; }}"
    "enum E { A = -010; B = 0X7fffffff; }",
    "a sign apart": f"{P2} enum E {{ A = - 1; reserved - 5 to -3, 9 to max; }}"
    "message M { optional int32 a = 1 [default = - 5]; optional double b = 2 [default = - inf]; }",
    "floats": f"{P2} message M {{ optional float a = 1 [default = .5]; optional double b = 2 [default = 1.e+3];"
    "optional double c = 3 [default = nan]; optional double d = 4 [default = -1E-3]; }",
    "strings": P2
    + r"""message M { optional string a = 1 [default = "\t" 'é\'\x41\101\?'];
    optional bytes c = 3 [default = "ab"]; optional int32 d = 4 [json_name = "D" "d"]; }""",
    "groups": f"{P2} message M {{ repeated group G = 1 [deprecated = true] {{ optional group H = 2 {{}} }}"
    "oneof o { group I = 3 { required int32 n = 1; } } extensions 9 to max; } extend M { optional group J = 9 {} }",
    "maps and oneofs": f"{P3} message M {{ map<string, M> a_b_1c = 1; oneof o {{ int32 b = 2; }} optional int32 _c = 3;"
    "repeated int32 d = 4 [packed = false]; }",
    "scopes": f"{P3} package a.b; message T {{}} message M {{ message T {{}} T x = 1; b.T y = 2; M.T z = 3; }}",
    "empty statements": f"{P3} ;; message M {{ ; }}; enum E {{ ; A = 0;; }}"
    f"service S {{ ; rpc R(M) returns (M) {{ ; }}; }}",
    "no syntax": "message M { optional int32 a = 1; } // no line end",
    "options in angle brackets": f"{OPTIONS} option (o) = {{ more < n: 1 > more: < n: - 2 > d: 1.5 }};",
    "lists of options": f"{OPTIONS} option (o) = {{ more [{{ n: 1 }}, <n: 2>]; s: [] s: ['a' 'b'], [p.x] {{}} }};",
    "an Any in an option": f"{OPTIONS} option (o) = {{ any {{ [type.googleapis.com/p.O] {{ n: 1 }} }} }};",
    "paths of options": f"{OPTIONS} option (.p.o) . (p . x) . n = 1; option (o).d = -inf;",
    "a byte order mark": f"\ufeff{P3}\r\nmessage M {{\f\v}}",
}


def compare(text, folder):
    (folder / "m.proto").write_text(text)
    theirs = protoc.compiled("m.proto", [folder], folder / "out")[-1]
    ours = protoc.parsed("m.proto", [folder])
    assert protoc.facts(protoc.descriptor_of(ours)) == protoc.facts(theirs)
    for text in (ours.text, base64.b64encode(theirs.SerializeToString()).decode()):
        assert protoc.facts(protoc.descriptor_of(parse("PROTOBUF", text))) == protoc.facts(theirs)


@pytest.mark.parametrize("name", FILES)
def test_a_file_means_the_same_as_for_protoc(name, tmp_path):
    compare(FILES[name], tmp_path)


@pytest.mark.parametrize("seed", range(20))
def test_random_files_with_any_layout_mean_the_same_as_for_protoc(seed, tmp_path):
    random = Random(seed)
    tokens, text = Tokens(random_schemas.draw_proto(random).text()), ""
    while tokens.kind != "end":
        for piece in tokens.take().replace(".", " . ").split():
            text += piece + random.choice([" ", "\n", "\t", "/* ; */", " // }\r\n"])
    compare(text, tmp_path)


def test_editions_are_refused_as_text_and_as_a_descriptor(tmp_path):
    text = 'edition = "2023"; message M { int32 a = 1; }'
    (tmp_path / "m.proto").write_text(text)
    [descriptor] = protoc.compiled("m.proto", [tmp_path], tmp_path / "out")
    for each in (text, base64.b64encode(descriptor.SerializeToString()).decode()):
        with pytest.raises(InvalidSchemaError, match="editions are not supported"):
            parse("PROTOBUF", each)
