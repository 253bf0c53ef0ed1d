from __future__ import annotations

from pathlib import Path

import pytest

from client.errors import ClientError
from commands.offset_file import offsets_by_group, read_offsets
from protocol.ids import TopicPartition

A, B = TopicPartition("a", 0), TopicPartition("b", 1)


@pytest.mark.parametrize(
    ("data", "of_readers"),
    [
        (b"a,0,5\r\nb,1,6\r\n", {A: 5, B: 6}),
        (b'readers,"a",0,5\nothers,b,1,6\n', {A: 5}),
        (b'{"group": "readers", "topic": "a", "partition": 0, "offset": 5}\n\n', {A: 5}),
        (b'\xef\xbb\xbf{"topic": "a", "partition": 0, "offset": 5, "more": 1}', {A: 5}),
        ("a,0,5\n".encode("utf-16"), {A: 5}),
        (
            b'[{"topic": "a",\n  "partition": 0, "offset": 5},\n {"topic": "b", "partition": 1, "offset": 6}]\n',
            {A: 5, B: 6},
        ),
        (b"a,0,5,\nb,1,6,\n,,,\n", {A: 5, B: 6}),
        (b"\xef\xbb\xbfsep=;\r\nreaders;a;0;5;\r\n;b;1;6\r\n", {A: 5, B: 6}),
        (b"GROUP\tTOPIC\tPARTITION\tNEW-OFFSET\nreaders\ta\t0\t5\n", {A: 5}),
        (b'Topic, Partition, Offset\n"a", "0", "5.00"\n', {A: 5}),
        (b"", {}),
    ],
)
def test_offsets_are_read_in_the_forms_that_tools_write(
    data: bytes, of_readers: dict[TopicPartition, int], tmp_path: Path
) -> None:
    file = tmp_path / "offsets"
    file.write_bytes(data)
    assert offsets_by_group(read_offsets(str(file)), ["readers"]) == {"readers": of_readers}


@pytest.mark.parametrize(
    ("data", "why"),
    [
        pytest.param(b"[" * 100_000, "line 1 has no JSON", id="deeply nested"),
        (b"a,0", "a,0 is not TOPIC,PARTITION,OFFSET"),
        (b"a,0,-1", "is not TOPIC,PARTITION,OFFSET$"),
        (b"a,0,5\n,0,5", ",0,5 is not TOPIC,PARTITION,OFFSET$"),
        (b"a,0,5\ntopic,partition,offset", "topic,partition,offset is not TOPIC,PARTITION,OFFSET$"),
        (
            b"a;0;1,2E+11",
            "a;0;1,2E.11 is not TOPIC,PARTITION,OFFSET: let the spreadsheet show numbers as plain digits",
        ),
        (b'a,0,"1,234,567"', "let the spreadsheet show numbers as plain digits"),
        (b'{"topic": "a", "partition": 0}', "object 1 has no topic, partition and offset"),
        (b'{"topic": "a", "partition": 0, "offset": "5"}', "object 1: partition and offset must be numbers"),
        (b'{"topic": 5, "partition": 0, "offset": 5}', "object 1: topic and group must be strings"),
        (b'{"topic": "a",\n "partition": }', "line 1 has no JSON with topic, partition and offset"),
        (b"\x1f\x8b", "this is compressed with gzip, and not a file of offsets"),
    ],
)
def test_a_file_without_offsets_is_reported(data: bytes, why: str, tmp_path: Path) -> None:
    file = tmp_path / "offsets"
    file.write_bytes(data)
    with pytest.raises(ClientError, match=why):
        read_offsets(str(file))
    with pytest.raises(ClientError, match="cannot be read"):
        read_offsets(str(tmp_path / "none"))
