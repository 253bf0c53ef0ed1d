"""Cluster files as people write them."""

import json

import jsonschema
import pytest
import yaml

from commands.client.apply import JSON_SCHEMA
from commands.cluster_file import declarations
from commands.cluster_file.declarations import read_declarations
from commands.cluster_file.document import FileError
from tests.support.node import ROOT

CLEAN = """\
x-compact: &compact {cleanup.policy: [compact, delete], retention.ms: 5}  # für alle
topics:
  no: {partitions: 010}
  1.10:
    config: {<<: *compact, retention.ms: 010}
"""


@pytest.fixture
def read(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def read(text):
        (tmp_path / "f.yaml").write_bytes(text.encode() if isinstance(text, str) else text)
        return read_declarations("f.yaml")

    return read


@pytest.mark.parametrize(
    "data",
    [
        *(CLEAN.encode(encoding) for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-be", "cp1252")),
        CLEAN.replace("\n", "\r\n"),
        CLEAN.replace("\n", "\r"),
        f"---\n{CLEAN}---\n",
    ],
)
def test_values_stay_as_typed_however_the_file_is_saved(data, read):
    topics = read(data).topics
    assert (list(topics), topics["no"].partitions) == (["no", "1.10"], 10)
    assert topics["1.10"].config == {"cleanup.policy": "compact,delete", "retention.ms": "010"}


def test_a_limit_without_a_unit_gets_a_warning(read):
    [warning] = read(b"topics:\n a: {config: {retention.ms: 30ms}}\n b: {config: {retention.ms: 30}}").warnings
    assert "f.yaml:3: retention.ms=30 means 30 milliseconds" in warning


ALIASES = "x-0: &a0 [a, a]\n" + "".join(f"x-{n + 1}: &a{n + 1} [*a{n}, *a{n}]\n" for n in range(40))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "f.yaml is empty"),
        ("topic: {}", "f.yaml:1: the file has an unknown key topic; did you mean topics?"),
        ("topics:\n  a:\n    partition: 3", "f.yaml:3: topic a has an unknown key partition; did you mean partitions?"),
        ("topics:\n  a:\n  a:", "f.yaml:3: the key a is repeated; it is also at f.yaml:2"),
        ("topics:\n\ta:", "f.yaml:2: YAML allows no tab here"),
        ("topics:\n a:\n  config:\n   retention.ms:\xa07d", "(line 4 has the character U+00A0, no-break space;"),
        ("topics:\n a:\n  partitions: 1\n  replicas:\xa01\n b:", "(line 4 has the character U+00A0"),
        ("topics:\n\xa0\xa0a:", "(line 2 has the character U+00A0"),
        ("topics:\n a:\n  partitions: \u200b3", "(line 3 has the character U+200B, zero width space;"),
        ("topics:\n a:\n  partitions:\xa0\n b:", "(line 3 has the character U+00A0"),
        ("acls:\n-\xa0allow: User:a read topic t", "(line 2 has the character U+00A0"),
        ("topics: [a]", "f.yaml:1: topics must be a mapping"),
        ("topics:\n  a: {partitions: 0}", "f.yaml:2: partitions must be a whole number"),
        ("topics:\n  a b:", "f.yaml:2:"),
        ("topics: {a.b: , a_b: }", "collide"),
        ("topics: {_schemas: }", "internal topic"),
        ("topics: {a: {config: {retention.mss: 1}}}", "no setting retention.mss; did you mean retention.ms?"),
        ("topics: {a: {config: {retention.ms: 6M}}}", "a duration such as"),
        ("topics: {a: {config: {preallocate: no}}}", "must be true or false"),
        ("topics:\n a:\n  config:\n   retention.ms:", "f.yaml:4: retention.ms has no value"),
        ("topics: {a: {value-schema: gone.avsc}}", "gone.avsc cannot be read"),
        ("cluster: {config: {barnabas.retention.paused: false}}", "the state of an operation"),
        ("acls:\n- allow: User:a reed topic t", "f.yaml:2: reed is not an operation"),
        ("acls:\n- allow: User:a read topic 't", "f.yaml:2: No closing quotation"),
        ("quotas: {user a: , 'user  a': }", "is the same as"),
        ("topics: {}\n---\nusers: {}", "f.yaml:3: a second YAML document"),
        ("topics: !!python/object:os.system {}", "tags are not supported"),
        ("x-a: &a [*a]", "has no anchor"),
        ("x-a: " + "[" * 100 + "]" * 100, "levels of nesting"),
        (ALIASES, "2,000,000 values"),
        ("groups: {grüße: }".encode("cp1252"), "f.yaml:1: this is not UTF-8"),
        ("topics:\n  a\x01:", "f.yaml:2: YAML allows no control characters"),
    ],
    ids=lambda text: repr(text)[:40],
)
def test_errors_name_the_line_and_the_cause(text, message, read):
    with pytest.raises(FileError) as caught:
        read(text)
    assert message in str(caught.value)


@pytest.mark.parametrize(
    "text",
    [
        "users: {a: {password: hunter2}}",
        "users: {a: {password:hunter2}}",
        "users: {a: hunter2}",
        "users: {a: {password-env: hunter2!}}",
        'users: {a: {password: "hunter2}}',
        "cluster: {config: {listener.name.x.ssl.key.password: hunter2}}",
    ],
)
def test_a_password_in_the_file_is_refused_without_showing_it(text, read):
    with pytest.raises(FileError) as caught:
        read(text)
    assert "hunter2" not in str(caught.value)


def test_the_json_schema_has_the_keys_of_the_parser_and_accepts_the_examples():
    schema = json.loads(JSON_SCHEMA.read_text())
    keys = {name: set(each.get("properties", ())) for name, each in {**schema["definitions"], "file": schema}.items()}
    assert keys["file"] == set(declarations.SECTIONS)
    assert keys["topic"] == set(declarations.TOPIC_KEYS)
    assert keys["schema"] == {*declarations.DEFINITION_KEYS, "subject"}
    assert (keys["user"], keys["acl"]) == (set(declarations.USER_KEYS), set(declarations.ACL_KEYS))
    files = [ROOT / "ops/compose/cluster.yaml", ROOT / "examples/queue_worker/cluster.yaml"]
    of_manual = (ROOT / "docs/develop/apply.md").read_text().split("```yaml")[1].split("```")[0]
    for text in (of_manual, *(each.read_text() for each in files)):
        jsonschema.validate(yaml.safe_load(text), schema)
    assert not jsonschema.Draft7Validator(schema).is_valid({"topics": {"a": {"partition": 1}}})
