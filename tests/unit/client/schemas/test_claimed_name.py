"""Which requests to a schema registry carry the name of the person under `sudo`."""

import pytest

from client.schemas.access import Access
from client.schemas.errors import RegistryRefusedError
from client.schemas.registry import PERMISSIONS_PATH, Definition, Registry
from client.schemas.transport import Transport


@pytest.mark.parametrize("is_ours", [True, False])
def test_only_changes_to_our_registry_carry_the_name(monkeypatch, is_ours):
    named = []

    def ask(self, method, path, body, headers):
        if path == PERMISSIONS_PATH and not is_ours:
            raise RegistryRefusedError(404, 404, "Not Found")
        named.extend((method, path, each) for each in headers.values())
        return {"mayChange": True, "id": 1, "subject": "a", "version": 1, "schema": '"int"'}

    monkeypatch.setattr(Transport, "ask", ask)
    with Registry("http://127.0.0.1:1", Access(claimed_name="zoë")) as registry:
        registry.definition(1)
        registry.look_up("a", Definition('"int"'))
        registry.register("a", Definition('"int"'))
        registry.set_level("NONE", "a")
    assert named == [("POST", "/subjects/a/versions", "zo%C3%AB"), ("PUT", "/config/a", "zo%C3%AB")] * is_ours
