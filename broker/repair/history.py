"""The file that keeps the repair state across restarts. It holds:

- the scrubber's position;
- recent repairs;
- the differences between replicas;
- the replica that was chosen to resolve each difference.

If the file is lost, the scrubber starts over and finds the differences again. Earlier repairs then no longer count as
signs of a failing disk. The operator's choices survive, because the other brokers store them too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec

from broker.environment.environment import Environment
from broker.environment.time_slicing import group_by
from protocol.extensions.replica_differences import ReplicaDifference
from protocol.extensions.serialization import to_json
from protocol.ids import TopicPartition, Uuid, uuid_to_string

DAY_MS: Final = 86_400_000
FAULTS_PER_DISK_MAX: Final = 100
FAULTS_PER_SEGMENT_MAX: Final = 10
REPAIRS_KEPT: Final = 1000


class Repair(NamedTuple):
    time_ms: int
    directory_id: Uuid | None
    """The id of the log directory whose disk caused the damage. None if the damage had another cause."""
    segment: str


class Difference(msgspec.Struct, frozen=True, gc=False):
    """An offset at which this broker's record differs from another replica's."""

    topic: str
    partition: int
    topic_id: Uuid
    offset: int
    hashes: dict[int, int]
    """Maps each broker id to the hash of the record that was last read from that broker at `offset`."""
    found_ms: int
    search_end: int | None = None
    """The offset at which the search for further differences ends. This `Difference` counts as resolved only once the
    log has been compared with the other replicas up to that offset.

    None while the replicas still have different records at `offset`.
    """
    search_offsets: dict[int, int] = {}
    """How far this log has been compared with each other replica: the next offset to compare, by broker id.

    Once the replicas agree at `offset` again, the broker searches for further differences, up to `search_end`. If it
    finds a differing record, the search pauses until the replicas agree on that record. This field keeps the search's
    progress during the pause, so that no part of the log is skipped.
    """

    @property
    def is_ending(self) -> bool:
        return self.search_end is not None

    @property
    def name(self) -> str:
        return str(TopicPartition(self.topic, self.partition))

    def describe(self) -> ReplicaDifference:
        sides = group_by(sorted(self.hashes), self.hashes.__getitem__)
        return ReplicaDifference(
            topic=self.topic,
            partition=self.partition,
            topic_id=uuid_to_string(self.topic_id),
            offset=self.offset,
            sides=tuple(map(tuple, sides.values())),
            found_ms=self.found_ms,
            compared_offset=min(self.search_offsets.values(), default=self.search_end) if self.is_ending else None,
        )


class Choice(NamedTuple):
    """The operator's choice of one replica, after a partition's replicas have diverged. The chosen replica is the one
    that was the leader in `leader_epoch`, and its records are kept.
    """

    topic_id: Uuid
    partition: int
    leader_epoch: int

    @property
    def key(self) -> tuple[Uuid, int]:
        return self.topic_id, self.partition


Choices = tuple[Choice, ...]


def merge_choices(choices: Iterable[Choice], has_topic: Callable[[Uuid], bool]) -> Choices:
    """Returns the latest choice for each partition, leaving out topics that no longer exist. A choice records which
    replica the operator kept after the replicas had diverged.
    """
    return tuple({each.key: each for each in sorted(choices) if has_topic(each.topic_id)}.values())


class History(msgspec.Struct):
    started_ms: int = 0
    finished_ms: int | None = None
    position: tuple[str, int, int] | None = None
    """The topic, partition and offset at which an unfinished scrub continues, or None."""
    repairs: list[Repair] = []
    skipped: dict[str, str] = {}
    """The logs that the scrubber could not read completely in its last attempt, each with the reason for the
    failure.
    """
    differences: dict[str, Difference] = {}
    """The known differences between replicas, by partition name."""
    choices: Choices = ()
    """For each partition whose replicas have differed, the operator's latest choice of which records to keep.

    The backup may hold the records of a rejected replica. The backup coordinator needs the choice to detect that. It
    may need the choice much later, for example if the backup was disabled for a while, or was reset to an earlier
    state. So a choice is kept until the partition's topic is deleted.
    """

    def recent_repairs(self, now_ms: int) -> list[Repair]:
        return [each for each in self.repairs if abs(now_ms - each.time_ms) < DAY_MS]

    def add(self, repair: Repair) -> None:
        self.repairs = [*self.recent_repairs(repair.time_ms), repair][-REPAIRS_KEPT:]

    def is_failing(self, directory_id: Uuid | None, now_ms: int) -> bool:
        """Whether a log directory's disk should be replaced, because the directory has needed too many repairs within a
        day.
        """
        recent = self.recent_repairs(now_ms) if directory_id is not None else ()
        faults = Counter(each.segment for each in recent if each.directory_id == directory_id)
        return faults.total() >= FAULTS_PER_DISK_MAX or max(faults.values(), default=0) >= FAULTS_PER_SEGMENT_MAX


class HistoryFile:
    def __init__(self, environment: Environment, path: str) -> None:
        self._environment = environment
        self._path = path
        self.content = History()

    async def load(self) -> None:
        with suppress(OSError, ValueError, msgspec.DecodeError):
            data = await self._environment.executor.run(self._environment.files.read_bytes, self._path)
            self.content = msgspec.json.decode(data, type=History)

    async def store(self) -> bool:
        """Writes the repair history to its file, and returns whether that succeeded."""
        lane = self._environment.executor.lane("run-state")
        data = to_json(self.content)
        with suppress(OSError):  # The logs report the disk's trouble.
            await lane.run(self._environment.files.write_atomically, self._path, data)
            return True
        return False
