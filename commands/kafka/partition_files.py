"""Reads the JSON files that Kafka's tools take as input. These files list partitions, offsets and replicas."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable
from pathlib import Path
from typing import Annotated, Literal

import msgspec

from client.errors import ClientError
from config.definition import ConfigError
from config.property_file import read_text
from protocol.ids import TopicPartition

Int32 = Annotated[int, msgspec.Meta(ge=0, le=2**31 - 1)]


class PartitionEntry(msgspec.Struct):
    topic: str
    partition: Int32


class _PartitionFile[Entry: PartitionEntry](msgspec.Struct):
    partitions: list[Entry]
    version: Literal[1] = 1


def read_json[T](file: str, kind: type[T]) -> T:
    try:
        return msgspec.json.decode(read_text(Path(file)), type=kind)
    except ConfigError as error:
        raise ClientError(str(error)) from None
    except (msgspec.MsgspecError, RecursionError) as error:
        raise ClientError(f"{file}: {error}") from None


def read_partitions[Entry: PartitionEntry](file: str, entry: type[Entry]) -> dict[TopicPartition, Entry]:
    """Reads a JSON file with a `partitions` list, and returns its entries sorted by partition. Raises ClientError if
    the file is invalid.
    """
    entries: list[Entry] = read_json(file, _PartitionFile[entry]).partitions  # type: ignore[valid-type]
    names = [TopicPartition(each.topic, each.partition) for each in entries]
    check_unique(names, f"{file} contains duplicate topic partitions")
    return dict(sorted(zip(names, entries, strict=True)))


def check_unique(items: Iterable[Hashable], problem: str) -> None:
    if repeated := [item for item, count in Counter(items).items() if count > 1]:
        raise ClientError(f"{problem}: {joined(repeated)}")


def joined(items: Iterable[object]) -> str:
    return ",".join(map(str, items))


def broker_ids(text: str) -> list[int]:
    """Parses the value of --broker-list."""
    try:
        return [int(each) for each in text.split(",") if each]
    except ValueError:
        raise ClientError(f"--broker-list expects broker ids, such as 0,1,2, but received: {text}") from None
