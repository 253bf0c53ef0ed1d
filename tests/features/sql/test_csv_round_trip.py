"""`consume -f csv` and then `produce -f csv` give the same records, or a warning names the field that changes."""

import json
import random

import pytest

from tests.support.librdkafka import create_topic, read_all

pytestmark = pytest.mark.extended

TEXTS = ["a", " b ", 'x,"y"', "one\r\ntwo", "one\ntwo\r", "é;|\t", "007", "NULL", "\\N", "[x"]
DOUBTFUL = ["", "5", "true", '{"a":1}']
ABSENT = object()
MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
NESTED = {"type": "record", "name": "N", "fields": [{"name": "s", "type": ["null", "string"]}]}
# For each field: its type, values that must survive, and values that may change with a warning.
FIELDS = {
    "AVRO": {
        "text": ("string", [*TEXTS, *DOUBTFUL], []),
        "optional": (["null", "string"], [None, *TEXTS], DOUBTFUL),
        "number": (["null", "double"], [None, 1.234, -0.5, 1e300, "NaN"], []),
        "either": (["long", "string"], [5, -(2**63), "", *TEXTS], DOUBTFUL),
        "named": (["null", "int", "long"], [None, 1, {"long": 1}], []),
        "money": (MONEY, ["1.10", "-12345678901234567890.01"], []),
        "at": ({"type": "long", "logicalType": "timestamp-micros"}, ["2026-01-31T12:00:00.000001Z"], [2**62]),
        "nested": (["null", NESTED], [None, {"s": None}, {"s": "\r\n"}], []),
        "data": ("bytes", ["", "\0\xff"], []),
    },
    "JSON": {
        "text": ({"type": "string"}, [ABSENT, *TEXTS], DOUBTFUL),
        "state": ({"type": "string", "enum": ["new", "NA"]}, [ABSENT, "new", "NA"], []),
        "nullable": ({"type": ["integer", "null"]}, [None, 10**30], [ABSENT]),
        "either": ({"type": ["number", "string", "boolean"]}, [ABSENT, 1.5, True, "a"], DOUBTFUL),
        "anything": ({}, [ABSENT, "a", {"a": [1]}, []], [5, None, False, *DOUBTFUL]),
        "clock": ({"type": "string", "format": "time"}, [ABSENT, "10:00:00.500+00:00"], ["noon"]),
        "map": ({"type": "object", "additionalProperties": {"type": "integer"}}, [ABSENT, {}, {"a": 1}], []),
    },
    "PROTOBUF": {
        "text": ("string", [*TEXTS, *DOUBTFUL], []),
        "maybe": ("optional string", [ABSENT, *TEXTS], [""]),
        "count": ("optional uint64", [ABSENT, "0", str(2**64 - 1)], []),
        "fields": ("google.protobuf.Struct", [ABSENT, {}, {"a": [1, None, "x"]}], []),
        "anything": ("google.protobuf.Value", [ABSENT, "a", {"a": 1}, [1]], [5, None, *DOUBTFUL]),
        "items": ("repeated string", [[], ["", "a,b"]], []),
        "wrapped": ("google.protobuf.BoolValue", [ABSENT, False], []),
    },
}


def write_schema(language):
    types = {name: each[0] for name, each in FIELDS[language].items()}
    if language == "AVRO":
        fields = [{"name": name, "type": each} for name, each in types.items()]
        return json.dumps({"type": "record", "name": "R", "fields": [{"name": "id", "type": "int"}, *fields]})
    if language == "JSON":
        return json.dumps({"type": "object", "properties": {"id": {"type": "integer"}, **types}})
    body = "".join(f"{each} {name} = {number};" for number, (name, each) in enumerate(types.items(), 2))
    imports = 'import "google/protobuf/struct.proto"; import "google/protobuf/wrappers.proto";'
    return f'syntax = "proto3"; {imports} message R {{ int32 id = 1; {body} }}'


def copy(sql, tmp_path, topic, *options):
    """Returns the warnings of `consume`, and whether the copy has the same keys and values."""
    code, text = sql.command("consume", topic, "-e", "-f", "csv")
    warnings, file = sql.errors, tmp_path / f"{topic}.csv"
    assert code == 0, warnings
    file.write_bytes(text.encode())
    create_topic(sql.bootstrap, f"{topic}_copy", 1)
    if sql.command("produce", f"{topic}_copy", "-f", "csv", "--file", file, *options)[0]:
        return warnings, False
    original, copied = (
        [(each.key, each.value) for each in read_all(sql.bootstrap, name)] for name in (topic, f"{topic}_copy")
    )
    return warnings, original == copied


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, *(pytest.param(each, marks=pytest.mark.long) for each in range(2, 25))])
@pytest.mark.parametrize("has_doubtful_value", [False, True])
@pytest.mark.parametrize("language", FIELDS)
def test_random_records_survive_or_a_warning_names_the_field(sql, tmp_path, language, has_doubtful_value, seed):
    draw, topic = random.Random(seed), f"csv_{language}_{has_doubtful_value}_{seed}"
    fields = FIELDS[language]
    values = [{"id": n, **{name: draw.choice(each[1]) for name, each in fields.items()}} for n in range(60)]
    doubtful = draw.choice([name for name, each in fields.items() if each[2]])
    if has_doubtful_value:
        values[-1][doubtful] = draw.choice(fields[doubtful][2])
    values = [{name: each for name, each in value.items() if each is not ABSENT} for value in values]
    # JSON Schema stores the order of the fields, and the columns have the order in which they first occur.
    order = list(dict.fromkeys(name for value in values for name in value))
    values = [{name: value[name] for name in order if name in value} for value in values]
    sql.fill_with_schemas(topic, language, [(write_schema(language), values)])
    warnings, is_same = copy(sql, tmp_path, topic, "--subject", f"{topic}-value")
    assert is_same or has_doubtful_value, sql.errors
    assert [repr(doubtful) in line for line in warnings.splitlines() if "produce" in line] == [True] * (not is_same)


def test_a_tombstone_gets_a_warning_whose_option_works(sql, tmp_path):
    with sql.producer("deleted") as producer:
        for value in '{"name":"ann"}', None:
            producer.produce("deleted", value, "1")
    warnings, is_same = copy(sql, tmp_path, "deleted", "-Z")
    assert is_same and warnings.count("barnabas: warning:") == 1 and "-Z" in warnings


def test_keys_and_values_with_a_string_schema_gain_no_quotes(sql, tmp_path):
    (tmp_path / "s.avsc").write_text('"string"')
    schemas = "--schema", tmp_path / "s.avsc", "--key-schema", tmp_path / "s.avsc"
    assert sql.command("produce", "quoted", '"a \\"b\\""', '""', "-k", "k", *schemas)[0] == 0
    warnings, is_same = copy(sql, tmp_path, "quoted", *schemas)
    assert is_same and warnings.count("barnabas: warning:") == 1 and "--key-subject" in warnings


def test_formulas_are_escaped_by_default_and_come_back_unchanged(sql, tmp_path):
    cells = {"=a": "=1", "b": "-5", "c": " @x", "d": "+49 (30) 12-34", "e": "'=1", "f": "'x", "g": "-1+A1", "h": "'-5"}
    sql.fill("formulas", [json.dumps(cells, separators=(",", ":"))] * 2)
    export = ("consume", "formulas", "-e", "-f", "csv")
    escaped = "'=a,b,c,d,e,f,g,h\n" + "'=1,-5,' @x,+49 (30) 12-34,''=1,'x,'-1+A1,''-5\n" * 2
    assert sql.command(*export) == (0, escaped) and sql.errors.count("--no-escape-formulas") == 1
    assert (sql.command(*export, "--escape-formulas"), sql.errors) == ((0, escaped), "")
    plain = "=a,b,c,d,e,f,g,h\n" + """=1,-5," @x",+49 (30) 12-34,'=1,'x,-1+A1,'-5\n""" * 2
    assert (sql.command(*export, "--no-escape-formulas"), sql.errors) == ((0, plain), "")
    for topic, text, options in (("unescaped", escaped, []), ("untouched", plain, ["--no-escape-formulas"])):
        (tmp_path / "a.csv").write_text(text)
        assert sql.command("produce", topic, "-f", "csv", "--file", tmp_path / "a.csv", *options)[0] == 0
        assert json.loads(sql.command("consume", topic, "-n", "1", "-f", "%v")[1]) == cells
