"""Chooses the moves that run at the same time. Pure."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from admin.balance.layout import Moves
from admin.balance.observe import free_bytes
from client.log_dirs import Directory

PARTITIONS_MAX: Final = 200
"""The maximum number of partitions in one batch of moves. This limits the controller's work, and the length of the
settings that list the throttled replicas.
"""
SMALL_BYTES: Final = 1_000_000
"""If a partition is smaller than this, its move does not count towards a broker's limit of concurrent moves.

One fetch is enough to copy such a partition.
"""


@dataclass(eq=False)
class Disk:
    free_bytes: float


def find_disks(
    directories: Iterable[Directory], hosts: Mapping[int, str], max_disk_usage: float
) -> dict[tuple[int, str], Disk]:
    """Returns the disk of each online log directory, by (broker, path). Directories on one disk share a `Disk` object.

    Kafka's protocol does not say which directories share a disk, as happens with `serve --processes`. So two
    directories are assumed to share one if they have the same host, the same capacity, and nearly the same free space.
    A wrong guess only reduces how many moves run at once.
    """
    found = {}
    known: defaultdict[tuple[str, int | None], list[Disk]] = defaultdict(list)
    for each in directories:
        if not each.error:
            free, similar = free_bytes(each, max_disk_usage), known[hosts[each.broker], each.total_bytes]
            disk = next((one for one in similar if abs(one.free_bytes - free) <= (each.total_bytes or 0) / 1000), None)
            if disk is None:
                similar.append(disk := Disk(free))
            found[each.broker, each.path] = disk
    return found


def next_batch(moves: Moves, disks: Mapping[tuple[int, str], Disk], per_broker: int) -> Moves:
    """Chooses the next replica moves to run at the same time.

    The new replicas must fit on the disks now, and each broker receives at most `per_broker` of them.

    The smallest partitions go first, for two reasons:

    - A batch then has moves of similar size, so the batch is seldom held up by a single large move.
    - Small partitions are quick to copy. So when a dead broker is replaced, most partitions are fully replicated soon.
    """
    added: Counter[Disk] = Counter()
    copies: Counter[int] = Counter()
    batch: Moves = {}
    for partition, move in sorted(moves.items(), key=lambda item: item[1].size):
        if any(target not in disks or copies[target[0]] >= per_broker for target in move.directories.items()):
            continue
        targets = [disks[each] for each in move.directories.items()]
        if all(added[disk] + move.size * targets.count(disk) <= disk.free_bytes for disk in targets):
            batch[partition] = move
            copies.update(move.directories.keys() if move.size >= SMALL_BYTES else ())
            for disk in targets:
                added[disk] += move.size
            if len(batch) == PARTITIONS_MAX:
                break
    return batch
