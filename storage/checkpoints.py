"""Encodes and decodes the checkpoint files and other small text files of a log directory.

- recovery-point-offset-checkpoint, log-start-offset-checkpoint, replication-offset-checkpoint and
  cleaner-offset-checkpoint: a line with the version (0), a line with the number of entries, and then a line
  "topic partition offset" for each entry.
- leader-epoch-checkpoint, in each partition's directory: the same layout, but each entry is "epoch start-offset".
- partition.metadata, in each partition's directory: the two lines "version: 0" and "topic_id: <uuid>".
- meta.properties: the Java properties version=1, cluster.id, node.id and directory.id.
- .kafka_cleanshutdown: {"version":0,"brokerEpoch":N}

The formats are Kafka's. Decoding raises DecodeError for anything else. The exception is an empty checkpoint file, which
Kafka creates; it is decoded as having no entries. Kafka's counterparts: CheckpointFile, PartitionMetadataFile,
MetaProperties, CleanShutdownFileHandler; KIP-516, KIP-853, KIP-858, KIP-966.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from io import StringIO
from typing import Final, NamedTuple

from protocol.errors import DecodeError
from protocol.ids import ZERO_UUID, TopicPartition, Uuid, uuid_from_string, uuid_to_string

RECOVERY_POINT_CHECKPOINT: Final = "recovery-point-offset-checkpoint"
LOG_START_OFFSET_CHECKPOINT: Final = "log-start-offset-checkpoint"
REPLICATION_OFFSET_CHECKPOINT: Final = "replication-offset-checkpoint"
CLEANER_OFFSET_CHECKPOINT: Final = "cleaner-offset-checkpoint"
LEADER_EPOCH_CHECKPOINT: Final = "leader-epoch-checkpoint"
PARTITION_METADATA: Final = "partition.metadata"
META_PROPERTIES: Final = "meta.properties"
CLEAN_SHUTDOWN: Final = ".kafka_cleanshutdown"
LOCK: Final = ".lock"

VERSION: Final = 0
_CONTROLS: Final = {"t": "\t", "n": "\n", "f": "\f", "r": "\r"}


class EpochEntry(NamedTuple):
    epoch: int
    start_offset: int


class MetaProperties(NamedTuple):
    """The identity of a log directory, from its meta.properties. Version 0 of that file predates KRaft, and may lack
    the cluster id and node id."""

    cluster_id: str | None
    node_id: int | None
    directory_id: Uuid | None
    version: int = 1


def encode_offsets(offsets: Mapping[TopicPartition, int]) -> bytes:
    return _encode_lines(f"{topic} {partition} {offset}" for (topic, partition), offset in offsets.items())


def decode_offsets(data: bytes) -> dict[TopicPartition, int]:
    offsets = {}
    for topic, partition, offset in _decode_lines(data, 3):
        offsets[TopicPartition(topic, _integer(partition))] = _integer(offset)
    return offsets


def encode_leader_epochs(entries: Iterable[tuple[int, int]]) -> bytes:
    return _encode_lines(f"{epoch} {start_offset}" for epoch, start_offset in entries)


def decode_leader_epochs(data: bytes) -> list[EpochEntry]:
    return [EpochEntry(_integer(epoch), _integer(offset)) for epoch, offset in _decode_lines(data, 2)]


def encode_partition_metadata(topic_id: Uuid) -> bytes:
    return f"version: {VERSION}\ntopic_id: {uuid_to_string(topic_id)}".encode()


def is_torn_partition_metadata(data: bytes) -> bool:
    """Whether an invalid `partition.metadata` file could be the result of a power failure before the file was
    synced.
    """
    return len(data) < len(encode_partition_metadata(ZERO_UUID)) or b"\0" in data


def decode_partition_metadata(data: bytes) -> Uuid:
    match = re.match(r"[^:\n]*:\s+(\d+)\r?\n[^:\n]*:\s+(\S+)\s*", _text(data))
    if match is None:
        raise DecodeError(f"malformed partition.metadata {data[:100]!r}")
    try:
        topic_id = uuid_from_string(match[2])
    except ValueError as e:
        raise DecodeError(f"partition.metadata: {e}") from None
    if topic_id == ZERO_UUID:
        raise DecodeError("partition.metadata has the zero topic id")
    return topic_id


def encode_meta_properties(properties: MetaProperties) -> bytes:
    lines = ["#"]
    if properties.cluster_id is not None:
        lines.append(f"cluster.id={_escape(properties.cluster_id)}")
    if properties.directory_id is not None:
        lines.append(f"directory.id={uuid_to_string(properties.directory_id)}")
    if properties.node_id is not None:
        key = "node.id" if properties.version else "broker.id"
        lines.append(f"{key}={properties.node_id}")
    lines.append(f"version={properties.version}")
    return ("\n".join(lines) + "\n").encode("latin-1", "backslashreplace")


def decode_meta_properties(data: bytes) -> MetaProperties:
    """Decodes meta.properties. Raises DecodeError if the file is invalid, or lacks an entry that its version requires.

    Whitespace around a value is ignored: a cluster id from a file or a shell may end with a newline.
    """
    values = {key: value.strip() for key, value in read_properties(data).items()}
    version = _integer(values.get("version", "0"))
    if version not in (0, 1):
        raise DecodeError(f"unknown version {version} of meta.properties")
    node_id = values.get("node.id" if version else "broker.id")
    cluster_id = values.get("cluster.id")
    if version and (node_id is None or cluster_id is None):
        raise DecodeError("meta.properties has no node.id or no cluster.id")
    directory_id = None
    if "directory.id" in values:
        try:
            directory_id = uuid_from_string(values["directory.id"])
        except ValueError as e:
            raise DecodeError(f"meta.properties: {e}") from None
    return MetaProperties(cluster_id, None if node_id is None else _integer(node_id), directory_id, version)


def encode_clean_shutdown(broker_epoch: int) -> bytes:
    return json.dumps({"version": VERSION, "brokerEpoch": broker_epoch}, separators=(",", ":")).encode()


def decode_clean_shutdown(data: bytes) -> int | None:
    """Returns the broker epoch in a clean shutdown file.

    Returns None if the file has no epoch, as with Kafka before 4.0. Such a file still marks a clean shutdown.
    """
    try:
        content = json.loads(data)
    except ValueError:
        return None
    epoch = content.get("brokerEpoch") if isinstance(content, dict) else None
    return epoch if isinstance(epoch, int) else None


def _encode_lines(lines: Iterable[str]) -> bytes:
    entries = list(lines)
    return "\n".join([str(VERSION), str(len(entries)), *entries, ""]).encode()


def _decode_lines(data: bytes, fields: int) -> Iterable[list[str]]:
    lines = _lines(_text(data))
    if len(lines) < 2:
        # Kafka's reader is as lenient with a file that was created and not written yet.
        if lines and _integer(lines[0]) != VERSION:
            raise DecodeError(f"unknown version {lines[0]} of a checkpoint")
        return []
    if _integer(lines[0]) != VERSION:
        raise DecodeError(f"unknown version {lines[0]} of a checkpoint")
    if _integer(lines[1]) != len(lines) - 2:
        raise DecodeError(f"the checkpoint should have {lines[1]} entries, but has {len(lines) - 2}")
    entries = [line.split() for line in lines[2:]]
    for entry in entries:
        if len(entry) != fields:
            raise DecodeError(f"malformed line {' '.join(entry)!r} in a checkpoint")
    return entries


def _lines(text: str) -> list[str]:
    """Splits lines as Java does. Python's `splitlines` would recognize more line terminators."""
    return [line.removesuffix("\n") for line in StringIO(text, newline=None)]


def _integer(text: str) -> int:
    if not re.fullmatch(r"[+-]?[0-9]{1,19}", text):
        raise DecodeError(f"{text[:40]!r} is not a number")
    return int(text)


def _text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError:
        raise DecodeError(f"{data[:40]!r} is not text") from None


def _escape(value: str) -> str:
    return re.sub(r"([\\=:#!])", r"\\\1", value)


def read_properties(data: bytes) -> dict[str, str]:
    """Parses a Java properties file. Supports comments, key=value lines and backslash escapes.

    Continuation lines are not supported.
    """
    values = {}
    for line in _lines(data.decode("latin-1")):
        line = line.lstrip()
        if not line or line[0] in "#!":
            continue
        match = re.match(r"((?:\\.|[^\\=:\s])+)\s*[=:\s]\s*(.*)", line)
        if match:
            values[_unescape(match[1])] = _unescape(match[2])
    return values


def _unescape(text: str) -> str:
    def character(match: re.Match[str]) -> str:
        code = match[1]
        return chr(int(code[1:], 16)) if len(code) > 1 else _CONTROLS.get(code, code)

    return re.sub(r"\\(u[0-9a-fA-F]{4}|.)", character, text)
