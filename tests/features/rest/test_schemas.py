"""Records with schemas: through the proxy, through the commands, and with confluent-kafka's serializers."""

from __future__ import annotations

import base64
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from client.schemas.registry import Definition, Registry
from client.schemas.wire import framed
from commands.client.main import build_parser, main
from commands.client.names import names_of
from commands.connecting.target import SCHEMA_REGISTRY
from tests.features.rest.languages import AVRO, FIELDS, JSON, LANGUAGES, ORDER, PROTOBUF, Language
from tests.features.rest.proxy import Proxy, b64, proxy_here
from tests.support.kafka_commands import Done, command
from tests.support.librdkafka import produce, read_all
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

Unique = Callable[[str], str]
Schema = Callable[..., Done]
OTHER_AVRO = AVRO.replace(json.dumps(FIELDS), json.dumps([*FIELDS, {"name": "city", "type": "string"}]))


def run(proxy: Proxy, line: str, stdin: str = "") -> Done:
    return command(f"{line} -b {proxy.bootstrap}", {SCHEMA_REGISTRY: proxy.registry_url}, stdin.encode())


def rows(done: Done) -> list[Any]:
    assert done.code == 0, done
    return list(map(json.loads, done.out.splitlines()))


def saved(folder: Path, name: str, text: str) -> Path:
    (folder / name).write_text(text)
    return folder / name


@pytest.fixture
def schema(proxy: Proxy, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Schema:
    """Runs `barnabas schema` in this process."""
    monkeypatch.setattr("commands.client.main.prepare", lambda: None)

    def run(*words: object) -> Done:
        code = main(["schema", "--schema-registry", proxy.registry_url, *map(str, words)])
        return Done(code, *capsys.readouterr())

    return run


@pytest.mark.parametrize("language", LANGUAGES, ids=lambda each: each.format)
def test_proxy_commands_and_serializers_read_each_others_records(
    proxy: Proxy, unique: Unique, tmp_path: Path, language: Language
) -> None:
    topic = proxy.topic(unique("t"))
    theirs = language.serializers(proxy.registry_url, topic)
    produce(proxy.bootstrap, topic, [theirs.write(ORDER)])
    answer = proxy.produce(topic, language.format, {"value": language.over_rest}, value_schema=language.text)
    assert (answer.json["offsets"][0]["offset"], answer.json["key_schema_id"]) == (1, None)
    file = saved(tmp_path, "schema", language.text)
    assert run(proxy, f"produce {topic} --schema {file}", f"\ufeff{json.dumps(ORDER)}\r\n\r\n").code == 0
    assert Registry(proxy.registry_url).versions(f"{topic}-value") == [1]
    assert [theirs.read(each.value) for each in read_all(proxy.bootstrap, topic)] == [ORDER] * 3
    assert [each["value"] for each in rows(run(proxy, f"consume {topic} -e --decode"))] == [ORDER] * 3
    consumer = proxy.consumer(unique("g"), topic, format=language.format)
    expected = [(key, language.over_rest) for key in (b64("0"), None, None)]
    assert [(each["key"], each["value"]) for each in consumer.records(3)] == expected
    consumer.delete()


def test_version_2_takes_a_schema_or_its_id(proxy: Proxy, unique: Unique) -> None:
    topic, other = unique("t"), unique("t")
    first = proxy.produce(topic, "avro", {"key": 1, "value": ORDER}, key_schema='"int"', value_schema=AVRO).json
    ids = {name: first[name] for name in ("key_schema_id", "value_schema_id")}
    # An id decides the language, so keys and values can differ in it.
    assert proxy.produce(topic, "protobuf", {"key": 2}, **ids).json | {"offsets": None} == ids | {"offsets": None}
    for to, format, fields, code, cause in (
        (topic, "avro", ids, 400, "records[1].value"),
        (topic, "avro", {"value_schema": "{"}, 42205, "JSON"),
        (topic, "avro", {"value_schema": OTHER_AVRO}, 42207, "incompatible"),
        (topic, "avro", {"value_schema_id": 99999}, 42207, "not found"),
        (other, "avro", ids, 42207, f"{other}-key"),
    ):
        answer = proxy.produce(to, format, {"value": ORDER}, {"value": {"total": "many"}}, **fields)
        assert (answer.error, cause in answer.json["message"]) == ((int(str(code)[:3]), code), True), answer
    produce(proxy.bootstrap, topic, [framed(99999, b"")])
    consumer = proxy.consumer(unique("g"), topic, format="avro")
    assert [(each["key"], each["value"] is None) for each in consumer.records(2)] == [(1, False), (2, True)]
    assert "the registry has no schema 99999; seek to offset 3" in consumer.failure().json["message"]
    consumer.delete()


def test_version_3_finds_the_schema_in_every_way(proxy: Proxy, unique: Unique) -> None:
    topic = unique("t")
    (first,) = proxy.stream(topic, {"value": {"type": "AVRO", "schema": AVRO, "data": ORDER}})
    told = {"type": "AVRO", "subject": f"{topic}-value", "schema_id": first["value"]["schema_id"], "schema_version": 1}
    assert first["value"] == {**told, "size": 13}
    ways: list[dict[str, Any]] = [{}, {"schema_version": 1}, {"schema_id": told["schema_id"]}]
    assert [each["value"] for each in proxy.stream(topic, *({"value": {**way, "data": ORDER}} for way in ways))] == [
        first["value"]
    ] * 3
    Registry(proxy.registry_url).register(f"{topic}-value", Definition(AVRO.replace('"int"', '"long"')))
    ways = [
        {},
        {"subject": f"{topic}-value", "schema_version": 1},
        {"type": "PROTOBUF", "schema": PROTOBUF, "subject_name_strategy": "RECORD_NAME"},
        {"type": "JSONSCHEMA", "schema": JSON, "subject_name_strategy": "TOPIC_RECORD_NAME"},
    ]
    answers = [each["key"] for each in proxy.stream(topic, *({"key": {**way, "data": ORDER}} for way in ways[1:]))]
    answers += [each["value"] for each in proxy.stream(topic, {"value": {"data": ORDER}})]
    assert [(each["subject"], each["schema_version"]) for each in answers] == [
        *((f"{topic}-value", 1), ("shop.Order", 1), (f"{topic}-Order", 1), (f"{topic}-value", 2))
    ]
    ways = [{"schema_version": 9}, {"subject_name_strategy": "RECORD_NAME"}, {"data": 1}]
    refused = proxy.stream(topic, *({"value": {"data": ORDER, **way}} for way in ways))
    assert [each["error_code"] for each in refused] == [42207, 400, 400]


def test_a_consumer_loses_nothing_while_the_registry_is_down(proxy: Proxy, unique: Unique) -> None:
    topic, group = unique("t"), unique("g")
    proxy.produce(topic, "avro", {"value": ORDER}, value_schema=AVRO)
    with proxy_here(proxy.bootstrap, {"schema.registry.url": f"127.0.0.1:{free_ports(1)[0]}"}) as (here, _):
        assert here.produce(topic, "avro", {"value": ORDER}, value_schema=AVRO).error == (500, 50003)
        consumer = here.consumer(group, topic, format="avro", auto_commit_enable="true")
        assert consumer.failure().error == (500, 50003)
        consumer.delete()
    assert proxy.consumer(group).committed() == [0]


def test_consume_decodes_for_people_and_keeps_the_bytes_for_scripts(proxy: Proxy, unique: Unique) -> None:
    topic = proxy.topic(unique("t"))
    data = LANGUAGES[0].serializers(proxy.registry_url, topic).write({"name": "\x1b[2J", "total": 200})
    produce(proxy.bootstrap, topic, [data, framed(99999, b"?"), b"text"])
    table = run(proxy, f"consume {topic} -e --table")
    cells = [r'{"name":"\u001b[2J","total":200}', r"\x00\x00\x01\x86\x9f?", "text"]
    assert ([line.split()[-1] for line in table.out.splitlines()[1:]], table.errors) == (cells, "")
    assert "total" not in run(proxy, f"consume {topic} -e --table --raw").out
    assert rows(run(proxy, f"consume {topic} -n 1 --json-values"))[0]["value"] == {
        "base64": base64.b64encode(data).decode()
    }
    assert run(proxy, f"consume {topic} -n 1 -f %v{{hex}}").out == data.hex()
    down = run(proxy, f"consume {topic} -e --decode --schema-registry 127.0.0.1:{free_ports(1)[0]}")
    assert (down.code, down.out, down.errors.count("warning:")) == (1, "", 0)
    assert "Connection refused; start it, or name the registry" in down.errors
    unknown = command(f"consume {topic} -e --decode -b {proxy.bootstrap}")
    assert (unknown.code, "No Schema Registry is known" in unknown.errors) == (1, True)


def test_produce_encodes_keys_and_stops_at_an_invalid_record(proxy: Proxy, unique: Unique, tmp_path: Path) -> None:
    topic, copy = unique("t"), unique("t")
    money = {"type": "bytes", "logicalType": "decimal", "precision": 20, "scale": 2}
    key, value = saved(tmp_path, "k.avsc", '{"type": "string"}'), saved(tmp_path, "v.json", json.dumps(money))
    lines = "ann:123456789012345678.91\n7:\nbob:[\nlast:1\n"
    done = run(proxy, f"produce {topic} -K : -Z --key-schema {key} --schema {value}", lines)
    assert (done.code, "Record 3: its value does not match the schema: it is not JSON" in done.errors) == (1, True)
    printed = run(proxy, f"consume {topic} -e --decode -f json")
    assert [(each["key"], each["value"]) for each in rows(printed)] == [
        ('"ann"', '"123456789012345678.91"'),
        ('"7"', None),
    ]
    assert "There is no subject" in run(proxy, f"produce {copy} 1 --encode").errors
    assert (
        run(proxy, f"produce {copy} -f json --key-subject {topic}-key --subject {topic}-value", printed.out).code == 0
    )
    assert read_all(proxy.bootstrap, copy) == read_all(proxy.bootstrap, topic)


def test_a_subject_is_registered_evolved_and_deleted(schema: Schema, unique: Unique, tmp_path: Path) -> None:
    name = f"{unique('s')}/ä-value"
    first, second = saved(tmp_path, "1.avsc", AVRO), saved(tmp_path, "2.avsc", OTHER_AVRO)
    assert rows(schema("check", name, first)) == [{"subject": name, "compatible": True, "is_new": True, "reasons": []}]
    (registered,) = rows(schema("register", name, first))
    row = {"subject": name, "version": 1, "id": registered["id"], "type": "AVRO"}
    assert [registered, *rows(schema("register", name, first))] == [
        row | {"result": each} for each in ("registered", "unchanged")
    ]
    assert f"has no version yet; did you mean {name}?" in schema("check", f"{name}e", second, "--table").out
    checked, refused = schema("check", name, second, "--table"), schema("register", name, second)
    verdict, reason = checked.out.splitlines()
    assert (checked.code, verdict) == (1, f"{second} is not compatible with {name}")
    assert reason.startswith("  The field 'city'") and (refused.code, reason in refused.errors) == (1, True)
    assert rows(schema("level", name)) == [{"subject": name, "level": "BACKWARD", "source": "registry"}]
    assert rows(schema("level", name, "--set", "forward")) == [
        {"subject": name, "level": "FORWARD", "source": "subject"}
    ]
    assert rows(schema("register", name, second))[0]["version"] == 2
    assert rows(schema("level", name, "--unset"))[0]["level"] == rows(schema("level"))[0]["level"] == "BACKWARD"
    assert [each["version"] for each in rows(schema("list", f"{name[:-3]}*"))] == [2]
    assert rows(schema("list", name, "--versions"))[0] == row
    assert json.loads(schema("show", name, "--version", 1, "--text").out) == json.loads(AVRO)
    assert f"{name}:1" in rows(schema("show", "--id", row["id"]))[0]["versions"]
    assert '\n      "name": "city",\n' in schema("show", name, "--table").out
    assert f"did you mean {name}?" in schema("show", name.removesuffix("-value")).errors
    assert "has no version 3, only 1, 2" in schema("delete", name, "--version", 3).errors
    assert "Nothing was done" in schema("delete", name).errors
    assert rows(schema("delete", name, "--version", 1, "-y"))[0]["versions"] == [1]
    assert [each["deleted"] for each in rows(schema("list", name, "--deleted"))] == [True, False]
    assert rows(schema("delete", name, "--permanent", "-y"))[0]["versions"] == [1, 2]
    assert "There is no subject" in schema("list", name, "--deleted").errors


def test_references_and_completion(schema: Schema, proxy: Proxy, unique: Unique, tmp_path: Path) -> None:
    order, cart, copy = unique("s"), unique("s"), unique("s")
    text = 'syntax = "proto3"; import "order.proto"; message Other {} message Cart { repeated shop.Order orders = 1; }'
    file = saved(tmp_path, "cart.txt", text)
    rows(schema("register", order, saved(tmp_path, "order.PROTO", PROTOBUF)))
    for action in ("check", "register"):
        assert f"{file}: " in schema(action, cart, file).errors
    assert "-r NAME=SUBJECT" in schema("register", cart, file).errors
    (registered,) = rows(schema("register", cart, file, "-r", f"order.proto={order}"))
    shown = saved(tmp_path, "shown.json", schema("show", cart).out)
    assert rows(schema("register", copy, shown))[0]["id"] == registered["id"]
    line = f"produce {cart} --schema-id {registered['id']} --message Cart"
    assert run(proxy, line, json.dumps({"orders": [ORDER]})).code == 0
    assert rows(run(proxy, f"consume {cart} -e --decode"))[0]["value"] == {"orders": [ORDER]}
    refused = schema("delete", order, copy, "-y")
    assert (refused.code, f"{order}: " in refused.errors, json.loads(refused.out)["subject"]) == (1, True, copy)
    assert f"Delete version 1 of '{cart}'" in refused.errors
    options = build_parser("schema").parse_args(["list", "--schema-registry", proxy.registry_url])
    assert wait_until(lambda: {order, cart} <= {*names_of("subject", options)})
