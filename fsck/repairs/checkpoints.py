"""Reads and updates a log directory's offset checkpoint files. The readable entries of a damaged file are kept."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from storage.checkpoints import decode_offsets, encode_offsets
from storage.damage.unreadable import read_whole_file
from storage.files import Files, ReadableFiles
from storage.manifest import forget_logs

_LINE: Final = re.compile(rb"^([a-zA-Z0-9._-]{1,249}) (\d{1,10}) (\d{1,19})\r?$", re.MULTILINE)


def read_offsets(files: ReadableFiles, path: str) -> tuple[dict[TopicPartition, int], bool]:
    """Returns the offsets in a checkpoint file, and whether the file is intact. If the file is damaged, the offsets
    come from its valid lines.
    """
    if not files.exists(path):
        return {}, True
    data = read_whole_file(files, path)
    try:
        return decode_offsets(data), True
    except DecodeError:
        found = {TopicPartition(topic.decode(), int(number)): int(at) for topic, number, at in _LINE.findall(data)}
        return {each: offset for each, offset in found.items() if each.partition < 2**31 and offset < 2**63}, False


def write_changed(files: Files, directory: str, name: str, changes: Mapping[TopicPartition, int | None]) -> None:
    """Durably changes entries of an offset checkpoint file. A value of None in `changes` removes that partition's
    entry.
    """
    path = f"{directory}/{name}"
    known, is_whole = read_offsets(files, path)
    changed = {each: offset for each, offset in {**known, **changes}.items() if offset is not None}
    if changed != known or not is_whole:
        forget_logs(files, directory, [each for each in changes if known.get(each) != changed.get(each)])
        files.write_atomically(path, encode_offsets(changed))
