from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias

from protocol.records.record import RawRecord
from protocol.wire import Buffer

Checksum: TypeAlias = Callable[[Buffer, int, int], int]

edition: int

def walk(
    payload: Buffer,
    count: int,
    base_timestamp: int,
    timestamp_min: int,
    timestamp_max: int,
    require_key: bool,
    faults_max: int,
    /,
) -> tuple[int, int, int, list[tuple[int, int, int]] | None]: ...
def decode(payload: Buffer, count: int, /) -> list[RawRecord] | None: ...
def verify_batches(
    data: memoryview, progress: tuple[int, ...], expected: tuple[int, int, int, bool], /, *arrays: object
) -> tuple[int, int, int, int, int, int]: ...
def scan_run(data: Buffer, start: tuple[int, ...], indexing: tuple[int, ...], /) -> tuple[Any, ...]: ...
def mark_reachable(pending: list[object], seen: dict[int, bytearray], budget: int, /) -> None: ...
def freeze_young(get_objects: Callable[[int], list[Any]], freeze: Callable[[], None], /) -> None: ...
def new_key_map(buffer: Buffer, secret: bytes, slots: int, size_max: int, /) -> None: ...
def key_map_size(key_map: Buffer, /) -> int: ...
def map_records(key_map: Buffer, header: Buffer, records: Buffer, first_offset: int, /) -> tuple[bool, int] | None: ...
def map_batches(
    key_map: Buffer, piece: Buffer, position: int, first_offset: int, crc32c: Checksum, /
) -> tuple[int, bool, int]: ...
def filter_records(
    key_map: Buffer, header: Buffer, records: Buffer, rules: tuple[int, int, int], /
) -> tuple[int, int, bytes | None] | None: ...
def filter_batches(
    key_map: Buffer,
    piece: Buffer,
    position: int,
    rules: tuple[int, int, int],
    last_offsets: Buffer,
    output: memoryview,
    places: memoryview,
    crc32c: Checksum,
    /,
) -> tuple[int, bool, int, int, int, int, int, int]: ...
def latest_records(
    committed: dict[bytes, tuple[int, int, bytes | None, bytes | None]],
    pending: dict[bytes, dict[int, tuple[int, int, bytes | None, bytes | None]]],
    batches: Buffer,
    next_offset: int,
    aborted: Buffer,
    undecided: Buffer,
    crc32c: Checksum,
    /,
) -> tuple[int, int, int]: ...

Produced: TypeAlias = tuple[bytes | str, int, int, int, int, int, int, tuple[int, int, int, int, int, int, int, int]]
"""Id or name of the topic, partition, codec, decompressed size, earliest timestamp, whether a record has no key, where
the response has the offsets, and `storage.validation.NextBatch`. The size is 0 without compression, and -1 if nothing
is known of the records."""
Asked: TypeAlias = tuple[tuple[Any, int], int, int, int, int, int]
"""Id or name of the topic with the partition, leader epoch, offset, log start offset, maximum bytes, and last fetched
epoch."""
Fetch: TypeAlias = tuple[int, int, int, int, int, int, list[Asked], int, int, str]
"""Maximum wait in milliseconds, minimum and maximum bytes, isolation level, session id, epoch, partitions, replica id,
replica epoch, and rack."""
Fetched: TypeAlias = tuple[bytes | str, int, int, int, int, int, Any]
"""Id or name of the topic, partition, high watermark, last stable offset, log start offset, size and records."""

def read_produce(
    frame: Buffer, crc32c: Checksum, load_lz4: Callable[[], Callable[[bytes, int], bytes] | None], /
) -> tuple[int, int, list[Produced], str | None, bytearray] | None: ...
def write_batch(
    fd: int, frame: Buffer, start: int, size: int, first_offset: int, leader_epoch: int, position: int, /
) -> int: ...
def read_fetch(frame: Buffer, /) -> Fetch | None: ...
def read_replicated(
    records: Buffer, offset: int, leader_epoch: int, crc32c: Checksum, /
) -> list[tuple[int, int, int, int, int, int, int, int]] | None: ...
def skip_batches(data: Buffer, offset: int, size_max: int, /) -> int: ...
def write_fetched(
    version: int, correlation_id: int, session_id: int, is_committed: bool, found: list[Fetched], /
) -> list[Any]: ...
def read_cached(fd: int, size: int, offset: int, /) -> bytes: ...
def new_window() -> object: ...
def read_resident(window: object, fd: int, size: int, offset: int, /) -> bytes: ...
def send_cached(socket: int, head: Buffer, file: int, offset: int, size: int, /) -> int: ...

class Table: ...

def new_table(cls: type, record_type: int, is_flexible: bool, rows: tuple[tuple[Any, ...], ...], /) -> Table: ...
def decode_message(table: Table, data: Buffer, position: int, elements_max: int, /) -> tuple[Any, int] | None: ...
def encode_message(table: Table, message: object, bytes_max: int, /) -> bytes | None: ...
def encode_response(
    table: Table, message: object, correlation_id: int, has_flexible_header: bool, bytes_max: int, /
) -> tuple[list[Any], int] | None: ...
def encode_offsets(table: Table, request: object, now_ms: int, metadata_bytes_max: int, /) -> bytes | None: ...
def encode_records(
    tables: Mapping[Any, Mapping[int, Table]], records: Sequence[tuple[Any, Any, int]], offset_class: type, /
) -> bytes | None: ...
