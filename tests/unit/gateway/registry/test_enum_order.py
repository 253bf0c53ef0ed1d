"""A normalized proto3 enum with negative constants can be loaded, and keeps its id."""

import base64

from google.protobuf.descriptor_pool import DescriptorPool

from schemas import parse
from tests.unit.schemas import protoc

TEXT = """syntax = "proto3"; enum Urgency { USUAL = 0; SOON = 1; LATER = -1; }
message Job { Urgency urgency = 1; State state = 2; enum State { option allow_alias = true; reserved -9;
  NEW = 0 [deprecated = true, debug_redact = true]; UNSET = 0; LOST = -2 [deprecated = true]; GONE = -1; } }"""


def test_every_served_form_loads_and_finds_the_stored_schema(registry, tmp_path):
    assert registry.register("jobs", {"schemaType": "PROTOBUF", "schema": TEXT}, "?normalize=true") == 1
    text, stored, descriptor = (
        registry.get(f"/schemas/ids/1{query}")["schema"] for query in ("", "?asStored=true", "?format=serialized")
    )
    assert "LATER = -1;\n  USUAL = 0;" in stored and sorted(stored.splitlines()) == sorted(text.splitlines())
    (tmp_path / "job.proto").write_text(text)
    assert protoc.compiled("job.proto", [tmp_path], tmp_path / "out")
    DescriptorPool().AddSerializedFile(base64.b64decode(descriptor))
    for form in text, stored, descriptor:
        schema, body = parse("PROTOBUF", form), {"schemaType": "PROTOBUF", "schema": form}
        assert schema.decode(schema.encode({"state": "GONE"})) == {"state": "GONE", "urgency": "USUAL"}
        query = "?normalize=true" * (form is descriptor)  # A descriptor has its own order of options.
        assert registry.ask("POST", f"/subjects/jobs{query}", body)["id"] == registry.register("jobs", body, query) == 1
        assert registry.register("other", body, "?normalize=true") == 1
