"""Each mistaken setting is reported, together with the likely intent."""

from __future__ import annotations

from pathlib import Path

import pytest

from config.definition import ConfigError
from config.properties import load_node_config
from tests.unit.config.files import COMBINED


def load(directory: Path, text: str) -> list[str]:
    file = directory / "server.properties"
    file.write_text(text, encoding="utf-8")
    return load_node_config(file).warnings


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("export KAFKA_NUM_PARTITIONS=3", "unknown key export (server.properties:7); did you mean num.partitions?"),
        ("KAFKA_NUM_PARTITIONS=3", "unknown key KAFKA_NUM_PARTITIONS (server.properties:7); did you mean num.par"),
        ("set num.partitions=3", "unknown key set (server.properties:7); did you mean num.partitions?"),
        ("zookeeper.connect=h:2181", "zookeeper.connect (server.properties:7) has no effect: there is no ZooKeeper"),
        ('broker.rack="a"', "broker.rack (server.properties:7): the quotes are part of the value; a properties file "),
        ("broker.rack=Köln", "broker.rack (server.properties:7): Köln here is KÃ¶ln for Apache Kafka, which reads"),
    ],
)
def test_a_line_with_a_likely_mistake_is_reported(tmp_path: Path, line: str, said: str) -> None:
    [warning] = load(tmp_path, COMBINED + line)
    assert warning.startswith(said)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "no line of the file sets a key"),
        ("kafka:\n  process:\n    roles: broker\n", "no line of the file sets a key"),
        (COMBINED.replace("node.id=1", "KAFKA_NODE_ID=1"), "unknown key KAFKA_NODE_ID (line 3); did you mean node.id?"),
        (COMBINED + 'num.partitions="3"', "num.partitions (server.properties:7): the quotes are part of the value"),
    ],
)
def test_an_unusable_configuration_names_the_likely_cause(tmp_path: Path, text: str, said: str) -> None:
    with pytest.raises(ConfigError) as caught:
        load(tmp_path, text)
    assert str(caught.value).splitlines()[-1].startswith(said)


def test_every_line_of_a_shell_is_answered(tmp_path: Path) -> None:
    with pytest.raises(ConfigError) as caught:
        load(tmp_path, "export KAFKA_NODE_ID=1\nexport KAFKA_LOG_DIRS=/data\n")
    told = str(caught.value)
    assert "(line 1); did you mean node.id?" in told and "(line 2); did you mean log.dirs?" in told


@pytest.mark.parametrize(
    "line", ["zookeeper.connect=h:2181", "zk.connect=h:2181", "enable.zookeeper=true", "zookeeper.set.acl=false"]
)
def test_a_file_of_zookeepers_time_is_answered_in_one_sentence(tmp_path: Path, line: str) -> None:
    with pytest.raises(ConfigError, match=r"zookeeper\.connect is (not )?set.*barnabas migrate zookeeper") as caught:
        load(tmp_path, f"brokerid=0\nport=9092\nlog.dir=/x\n{line}\n")
    assert len(str(caught.value).splitlines()) == 1


@pytest.mark.parametrize("line", ["log.dris=/data", "export KAFKA_LOG_DIRS=/data", "metadata.log.dirs=/data"])
def test_a_typo_does_not_start_an_empty_cluster(tmp_path: Path, line: str) -> None:
    with pytest.raises(
        ConfigError, match=r"unknown key .* \(server.properties:7\); did you mean (metadata\.)?log\.dir"
    ):
        load(tmp_path, COMBINED + line)
    assert len(load(tmp_path, f"{COMBINED}log.dris=/data\nlog.dirs=/data")) == 1
