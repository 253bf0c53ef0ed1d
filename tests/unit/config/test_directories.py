"""Folders outside ASCII: Apache Kafka takes `Málaga` of a UTF-8 file for `MÃ¡laga`."""

from __future__ import annotations

from pathlib import Path

import pytest

from config.definition import ConfigError
from config.node_config import NodeConfig
from config.properties import LoadedConfig, load_node_config
from config.property_file import read_properties
from tests.unit.config.files import COMBINED

WRITTEN, BY_KAFKA = "Málaga", "MÃ¡laga"


def load(directory: Path, *lines: str) -> LoadedConfig:
    file = directory / "server.properties"
    file.write_text(COMBINED + "\n".join(lines), encoding="utf-8")
    return load_node_config(file)


def make(directory: Path, content: str | None) -> None:
    if content is not None:
        (directory / content).parent.mkdir(parents=True)
        (directory / content).touch()


@pytest.mark.parametrize(
    ("written", "by_kafka", "used"),
    [
        (None, None, WRITTEN),
        (None, "meta.properties", BY_KAFKA),
        (None, "a-file", BY_KAFKA),
        ("meta.properties", None, WRITTEN),
        ("meta.properties", "meta.properties", WRITTEN),
        ("meta.properties", "a-file", WRITTEN),
        ("a-file", "meta.properties", BY_KAFKA),
        ("node1/meta.properties", "meta.properties", WRITTEN),  # as --processes keeps it
    ],
)
def test_the_folder_with_more_in_it_is_used(
    tmp_path: Path, written: str | None, by_kafka: str | None, used: str
) -> None:
    make(tmp_path / WRITTEN, written)
    make(tmp_path / BY_KAFKA, by_kafka)
    config, warnings = load(tmp_path, f"log.dirs={tmp_path}/{WRITTEN}")
    assert config.log_dirs == [f"{tmp_path}/{used}"]
    other = BY_KAFKA if used == WRITTEN else WRITTEN
    assert len(warnings) == 1 and f"{tmp_path}/{used} is used, and not {tmp_path}/{other}" in warnings[0]
    assert ("also holds node data" in warnings[0]) == (written == by_kafka == "meta.properties" or "/" in str(written))


def test_the_value_suggested_in_the_log_names_the_same_folder_without_a_warning(tmp_path: Path) -> None:
    (tmp_path / BY_KAFKA).mkdir()
    _, [warning] = load(tmp_path, f"log.dirs={tmp_path}/{WRITTEN}")
    config, warnings = load(tmp_path, f"log.dirs={warning.rpartition(' write ')[2]}")
    assert (config.log_dirs, warnings) == ([f"{tmp_path}/{BY_KAFKA}"], [])


@pytest.mark.parametrize(
    ("line", "attribute"),
    [("log.dir", "log_dirs"), ("log.dirs", "log_dirs"), ("metadata.log.dir", "metadata_log_dir")],
)
def test_every_key_that_names_folders_finds_those_of_kafka(tmp_path: Path, line: str, attribute: str) -> None:
    (tmp_path / BY_KAFKA).mkdir()
    config, _ = load(tmp_path, f"{line}={tmp_path}/{WRITTEN}")
    found = getattr(config, attribute)
    assert found in (f"{tmp_path}/{BY_KAFKA}", [f"{tmp_path}/{BY_KAFKA}"])


def test_each_of_several_folders_is_looked_for(tmp_path: Path) -> None:
    for name in ("Ã¶1", "ö2"):
        (tmp_path / name).mkdir()
    lines = [f"log.dirs={tmp_path}/ö1, {tmp_path}/ö2,{tmp_path}/x", f"cordoned.log.dirs={tmp_path}/ö1"]
    config, _ = load(tmp_path, *lines)
    assert config.log_dirs == [f"{tmp_path}/{name}" for name in ("Ã¶1", "ö2", "x")]
    assert config.cordoned_log_dirs == [f"{tmp_path}/Ã¶1"]


def test_an_unreadable_value_is_reported_with_its_location(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=r"log\.dirs = .*empty entry.*server\.properties:7"):
        load(tmp_path, "log.dirs=/ä,,/b")


def test_a_data_directory_from_the_command_line_is_not_reinterpreted(tmp_path: Path) -> None:
    (tmp_path / BY_KAFKA).mkdir()
    file = tmp_path / "server.properties"
    file.write_text(f"{COMBINED}log.dir={tmp_path}/{WRITTEN}\n", encoding="utf-8")
    config: NodeConfig = load_node_config(file, data_dir=tmp_path / WRITTEN).config
    assert config.log_dirs == [f"{tmp_path}/{WRITTEN}"]


@pytest.mark.parametrize("quoted", ['"{}"', "'{}'", "“{}”"])
def test_quotes_are_no_part_of_a_folder_unless_kafka_has_made_it(
    tmp_path: Path, quoted: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ConfigError, match="quotes"):
        load(tmp_path, f"log.dirs={quoted.format('data')}")
    name = quoted.format("data")
    (tmp_path / name).mkdir()
    assert load(tmp_path, f"log.dirs={name}").config.log_dirs == [f"{tmp_path}/{name}"]


@pytest.mark.parametrize("key", ["ssl.keystore.location", "gateway.registry.config"])
def test_a_file_in_a_folder_whose_name_is_not_utf8_reads_back(tmp_path: Path, key: str) -> None:
    (file := tmp_path / "server.properties").write_text(f"{key}=/d\\udce4t/file")
    assert [entry.value for entry in read_properties(file)] == ["/d\udce4t/file"]


def test_a_name_that_is_not_utf8_reads_back_unless_an_earlier_release_has_used_another_folder(tmp_path: Path) -> None:
    lines = f"log.dirs={tmp_path}/d\\udce4t", "broker.rack=r\\udce4"
    config, warnings = load(tmp_path, *lines)
    assert (config.log_dirs, config.broker_rack, warnings) == ([f"{tmp_path}/d\udce4t"], "r\ufffd", [])
    make(tmp_path / "d\ufffdt", "meta.properties")
    config, [warning] = load(tmp_path, *lines)
    assert config.log_dirs == [f"{tmp_path}/d\ufffdt"] and "an earlier release has put the data there" in warning
