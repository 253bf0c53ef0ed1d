"""`barnabas schema copy` between two registries."""

import json
import signal

import pytest

from client.errors import ClientError
from client.schemas.registry import Registry
from tests.features.apply.support import Target
from tests.support.lines import run_line
from tests.support.manual import blocks
from tests.support.registry import record_schema, running_registry
from tests.support.round_trips import counting_registry_round_trips
from tests.support.waiting import wait_until


@pytest.fixture
def registries(node, tmp_path, unique):
    def start(name):
        settings = {"kafkastore.topic": name, "schema.registry.group.id": name}
        return running_registry(tmp_path, node.bootstrap, settings)

    with start(unique("source")) as source, start(unique("destination")) as destination:

        def copy(*, is_dry_run=False):
            line = blocks("develop/registry", "Copying schemas", "sh")[0].splitlines()[not is_dry_run].partition("#")[0]
            line = line.removeprefix("barnabas ").replace("http://old.example:8081", source.url)
            return run_line(f"{line} --schema-registry {destination.url}", node.bootstrap)

        yield source, destination, copy


def content(registry):
    paths = ("/schemas?subjectPrefix=:*:", "/schemas?subjectPrefix=:*:&deleted=true", "/config", "/config/orders")
    return [registry.ask("GET", path).json for path in paths]


def test_an_interrupted_copy_is_completed_with_ids_references_and_settings(registries, monkeypatch):
    source, destination, copy = registries
    for fields in ("a", "ab", "abc"):
        source.register("zloty", record_schema("Money", *fields))
    for path in ("1", "1?permanent=true", "2"):
        assert source.ask("DELETE", f"/subjects/zloty/versions/{path}").status == 200
    order = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "total", "type": "Money"}]})
    reference = {"name": "Money", "subject": "zloty", "version": 3}
    source.register("orders", {"schema": order, "references": [reference], "metadata": {"properties": {"a": "b"}}})
    source.register("a%2Fb.proto", {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message A {}'})
    source.register(":.team:orders", {"schemaType": "JSON", "schema": '{"type": "object"}'})
    source.register("gone", record_schema("Money", *"abc"))
    source.ask("DELETE", "/subjects/gone")
    source.ask("PUT", "/config", {"compatibility": "FULL"})
    source.ask("PUT", "/config/orders", {"compatibility": "NONE", "normalize": True})
    destination.ask("PUT", "/mode/zloty", {"mode": "READWRITE"})
    empty = content(destination)
    assert copy(is_dry_run=True).out.count('"copy"') == 6
    assert content(destination) == empty

    import_version = Registry.import_version

    def fail_at_orders(registry, version):
        if version.subject == "orders":
            signal.raise_signal(signal.SIGTERM)
            raise ClientError("interrupted")
        return import_version(registry, version)

    mode_at_signal = []
    signal.signal(signal.SIGTERM, lambda *_: mode_at_signal.append(destination.ask("GET", "/mode/orders").status))
    with monkeypatch.context() as patch:
        patch.setattr(Registry, "import_version", fail_at_orders)
        assert "can be run again" in copy().errors
    assert mode_at_signal == [404]

    done = copy()
    assert done.code == 0, done
    assert content(destination) == content(source)
    assert destination.ask("GET", "/mode/zloty").json == destination.ask("GET", "/mode").json == {"mode": "READWRITE"}
    assert "Nothing to copy" in copy().errors
    assert destination.register("orders", record_schema("New")) == source.register("orders", record_schema("New"))


@pytest.mark.extended
def test_conflicts_stop_the_copy_before_it_writes(registries):
    source, destination, copy = registries
    for name in ("shared", "orders", "users", "frozen", "harmless"):
        source.register(name, record_schema(name))
    source.ask("PUT", "/config", {"compatibility": "NONE"})
    destination.register("own", record_schema("shared"))
    destination.register("users", record_schema("users"))
    destination.ask("DELETE", "/subjects/users")
    destination.ask("PUT", "/mode/frozen", {"mode": "READONLY"})
    before = content(destination)
    done = copy()
    assert done.code == 1
    assert [line.strip() for line in done.errors.splitlines()[1:]] == [
        "id 2 is version 1 of orders in the source, and another schema in the destination (version 1 of users)",
        "version 1 of users has id 3 in the source, and id 2 in the destination",
        "frozen has the mode READONLY in the destination",
    ]
    assert content(destination) == before

    destination.ask("DELETE", "/subjects/users?permanent=true")
    destination.ask("DELETE", "/mode/frozen")
    assert copy().code == 0
    assert destination.ask("GET", "/config").json["compatibilityLevel"] == "BACKWARD"
    assert destination.ask("GET", "/config/orders").json["compatibilityLevel"] == "NONE"
    assert "Nothing to copy" in copy().errors


def test_guids_are_kept_and_what_differs_fails_the_copy(registries, node):
    source, destination, _ = registries
    line = f"schema copy --from {source.url} --schema-registry {destination.url}"
    rule = {"name": "short", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "size(message) < 9"}
    for rules in ({"domainRules": [rule]}, {}):
        source.register("orders", {"schema": '"string"', "ruleSet": rules})
    spaced = {"schema": '{ "type": "array", "items": "int" }', "id": 7, "version": 1}
    for subject in ("lists", "more"):
        source.ask("PUT", f"/mode/{subject}", {"mode": "IMPORT"})
    assert source.ask("POST", "/subjects/lists/versions?asStored=true", spaced).status == 200
    assert run_line(line, node.bootstrap).code == 0
    with Registry(source.url) as old, Registry(destination.url) as new:
        for key in (("orders", 1), ("orders", 2), ("lists", 1)):
            version = old.annotated_version(*key)
            assert version.guid and new.annotated_version(*key) == version
        assert new.definition(version.guid).schema == spaced["schema"]

    # An earlier copy has stored the canonical text.
    for path in ("/subjects/lists", "/subjects/lists?permanent=true"):
        destination.ask("DELETE", path)
    destination.ask("PUT", "/mode/lists", {"mode": "IMPORT"})
    assert destination.ask("POST", "/subjects/lists/versions", spaced).status == 200
    assert source.ask("POST", "/subjects/more/versions?asStored=true", spaced).status == 200
    done = run_line(line, node.bootstrap)
    assert done.code == 1 and f"version 1 of more has the GUID {version.guid} in the source" in done.errors
    assert destination.ask("GET", "/subjects/more/versions/1").json["id"] == 7
    assert run_line(f"{line} --allow-partial", node.bootstrap).code == 0


def test_an_association_that_is_left_out_fails_the_copy(node, tmp_path, unique):
    topics = unique("source"), unique("destination")
    source, destination = (
        running_registry(tmp_path, node.bootstrap, {"kafkastore.topic": name, "schema.registry.group.id": name})
        for name in topics
    )
    with source as source, destination as destination:
        line = f"schema copy --from {source.url} --schema-registry {destination.url}"
        for topic, subject, code in (("users", "users-value", 0), ("orders", "shop.Order", 1)):
            source.register(subject, record_schema("Order"))
            fields = {"resourceName": topic, "resourceType": "topic", "associationType": "value", "subject": subject}
            key, value = (json.dumps(each) for each in ({"keytype": "ASSOC", **fields}, fields))
            assert run_line(f"produce {topics[0]} '{value}' -k '{key}'", node.bootstrap).code == 0
            wait_until(lambda: source.ask("GET", f"/associations/subjects/{subject}").json, "the association")  # noqa: B023
            assert run_line(f"{line} --dry-run", node.bootstrap).code == code
            done = run_line(line, node.bootstrap)
            assert done.code == code and subject in destination.ask("GET", "/subjects").json
        assert "association of shop.Order with the values of orders is not copied" in done.errors
        assert run_line(f"{line} --allow-partial", node.bootstrap).code == 0


def test_only_new_schemas_of_a_file_take_a_round_trip_each(registries, node, tmp_path, unique):
    source, destination, copy = registries
    target, count = Target(node.bootstrap, tmp_path, source.url), 16
    names = [f"{unique('many')}-{number}" for number in range(count)]

    def run(words):
        with counting_registry_round_trips() as trips:
            done = words()
        assert done.code == 0, done
        return len(trips)

    def apply(*fields):
        def declare(name):
            references = {"Part": {"subject": f"{name}-part", "text": record_schema("Part")["schema"]}}
            text = record_schema("Whole", *fields)["schema"]
            return {"value-schema": {"text": text, "compatibility": "FULL", "references": references}}

        return target.apply(json.dumps({"topics": {name: declare(name) for name in names}}))

    # A schema that another one refers to is also looked up, for its version.
    assert run(apply) < 3 * count + count
    assert run(lambda: apply("added")) < count + count
    assert run(lambda: target.commands.run(f"export{target.registry}")) < count
    assert run(lambda: target.commands.run(f"schema level *-value --set NONE{target.registry}")) < count
    assert run(copy) < count
    assert content(destination) == content(source)
