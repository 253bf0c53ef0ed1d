from __future__ import annotations

from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st

from config.definition import Effect
from config.keys import BROKER_KEYS
from config.properties import load_node_config
from config.property_text import parse_properties
from config.property_writer import as_properties, settings_to_write


@given(st.dictionaries(st.text(min_size=1), st.text()))
def test_written_properties_read_back(settings: dict[str, str]) -> None:
    assert {entry.key: entry.value for entry in parse_properties(as_properties(settings))} == settings


def test_a_node_with_the_written_file_is_the_same(tmp_path: Path) -> None:
    environ = {"KAFKA_ADVERTISED_HOST_NAME": "kafka", "KAFKA_BROKER_RACK": "Málaga"}
    before = load_node_config(None, environ).config
    file = tmp_path / "server.properties"
    file.write_text(settings_to_write(before))
    after, warnings = load_node_config(file)
    assert warnings == []
    with_effect = [key for key in BROKER_KEYS.values() if key.effect is not Effect.NONE]
    assert [after.value(key.name) for key in with_effect] == [before.value(key.name) for key in with_effect]
