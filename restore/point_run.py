"""Reads a full backup point and the incremental points that follow it, using little memory.

A full point of a large cluster lists a million ranges of batches. To save memory, these lists stay encoded, and are
decoded for only a few partitions at a time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Final, Protocol

import msgspec
from msgspec.structs import asdict

from protocol.ids import Uuid
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError, decode_point_as
from storage.backup.points import PartitionBackup, PartitionKey, Point, point_key
from storage.backup.state import BackupState, replay

DECODED_BYTES_MAX: Final = 1 << 20
"""The encoded size in bytes at which a set of partitions is large enough to be decoded.

To save memory, a backup point's partitions are decoded a few at a time. A single partition is always decoded whole,
even if it exceeds this size.
"""


class MapFunction(Protocol):
    """A function like `map`, but it may compute the next few results in advance, on other threads."""

    def __call__[T](self, function: Callable[[Any], T], items: Iterable[Any], /) -> Iterator[T]: ...


class _PointWithRawPartitions(Point, frozen=True, kw_only=True):
    partitions: tuple[msgspec.Raw, ...] = ()  # type: ignore[assignment]


class _Key(msgspec.Struct, gc=False):
    topic_id: Uuid
    partition: int


class EncodedPoint:
    """A backup point whose partitions are decoded only on demand.

    Its methods raise BackupFormatError and StoreError.
    """

    def __init__(self, chain: Chain, number: int) -> None:
        self._key = point_key(number)
        self._point = point = decode_point_as(self._key, chain.get(self._key), _PointWithRawPartitions)
        self.header = point.header
        self.object_sizes = point.object_sizes
        keys = (self._decode(each, _Key) for each in point.partitions)
        self.encoded = {(key.topic_id, key.partition): raw for key, raw in zip(keys, point.partitions, strict=True)}

    def _decode[T](self, raw: msgspec.Raw, value_type: type[T]) -> T:
        try:
            return msgspec.msgpack.decode(raw, type=value_type)
        except msgspec.DecodeError as error:
            raise BackupFormatError(f"{self._key} cannot be decoded: {error}") from None

    def partitions(self, keys: Iterable[PartitionKey]) -> Iterator[PartitionBackup]:
        return (self._decode(self.encoded[key], PartitionBackup) for key in keys if key in self.encoded)

    def decoded(self, keys: Iterable[PartitionKey], *, with_sizes: bool) -> Point:
        """Returns the backup point in decoded form, with only the partitions in `keys`.

        The sizes of the data objects are included only if `with_sizes` is set.
        """
        sizes = self.object_sizes if with_sizes else {}
        return Point(**{**asdict(self._point), "partitions": tuple(self.partitions(keys)), "object_sizes": sizes})


class PointRun:
    """A full backup point and the incremental points after it. Together they give the backup's state as of the last
    point.

    The methods of this class raise BackupFormatError if the points do not fit together.
    """

    def __init__(self, points: Sequence[EncodedPoint]) -> None:
        self.points = points
        self.header = points[-1].header

    @classmethod
    def read(cls, chain: Chain, number: int, map_function: MapFunction) -> PointRun:
        last = EncodedPoint(chain, number)
        return cls([*map_function(partial(EncodedPoint, chain), range(last.header.base, number)), last])

    def keys(self) -> list[PartitionKey]:
        """Returns the partitions that occur in at least one of the backup points."""
        return list({key: None for point in self.points for key in point.encoded})

    def state(self) -> BackupState:
        return replay(point.decoded(point.encoded, with_sizes=True) for point in self.points)

    def partitions(self, keys: Iterable[PartitionKey]) -> Iterator[PartitionBackup]:
        """Yields the state of each partition in `keys`, as of the newest backup point in `self.points`.

        The order follows `keys`.
        """
        for some in self._groups(keys):
            found = replay(point.decoded(some, with_sizes=False) for point in self.points).partitions
            for key in some:
                yield found.get(key) or PartitionBackup(topic_id=key[0], partition=key[1])

    def _groups(self, keys: Iterable[PartitionKey]) -> Iterator[list[PartitionKey]]:
        group: list[PartitionKey] = []
        size = 0
        for key in keys:
            if size >= DECODED_BYTES_MAX:
                yield group
                group, size = [], 0
            group.append(key)
            size += sum(len(point.encoded.get(key, b"")) for point in self.points)
        yield group
