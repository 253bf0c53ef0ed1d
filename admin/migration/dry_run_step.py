"""The step `--dry-run`: finds what a copy and a finish would do, and what would make them fail."""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from admin.migration.check_step import count_uncopied
from admin.migration.copy_step import create_copies
from admin.migration.finish_step import describe_obstacles
from admin.migration.free_space import find_least_space
from admin.migration.group_transfer import copy_group_settings, plan_transfer
from admin.migration.groups import read_groups
from admin.migration.migration import Migration
from admin.migration.plan import Action
from admin.migration.retention import warn_of_retention
from client.log_dirs import leader_sizes
from client.offsets import leaders
from common.quantities import size_text


class Preview(NamedTuple):
    uncopied: Counter[str]
    sizes: dict[str, int]
    """The bytes on the source's leaders, for the topics whose sizes it tells."""
    groups: list[str]
    failures: list[str]
    """What would make the finish fail, apart from the problems of topics, and from applications that still run."""


def preview(migration: Migration) -> Preview:
    source, destination = migration.source, migration.destination
    with source.naming_errors():
        sizes = leader_sizes(source.client, leaders(source.client, {key.topic for key in migration.bounds}))
    totals: Counter[str] = Counter()
    for key, size in sizes.items():
        totals[key.topic] += size
    unknown = {key.topic for key in migration.bounds if key not in sizes}
    create_copies(migration, migration.select(Action.CREATE), validate_only=True)
    uncopied = count_uncopied(migration)
    found, unreadable = read_groups(migration, [each.name for each in migration.moving])
    groups, obstacles = plan_transfer(migration, found)
    copy_group_settings(migration, groups, validate_only=True)
    failures = [describe_obstacles("The finish would fail", unreadable + obstacles)] if unreadable or obstacles else []
    copies = destination.read_ends(migration.list_existing(migration.select(Action.RESUME)))
    if warn_of_retention(migration, found, copies, sizes):
        migration.reporter.warn("the finish will ask whether retention may delete those records; --yes agrees")
    if uncopied.total() and (space := find_least_space(destination.client)) is not None:
        needed = sum(
            max(sizes.get(key, 0) - (copies[key].size_bytes if key in copies else 0), 0)
            for key in migration.partitions_of(migration.copied)
        )
        if not space.spare_bytes:
            failures.append(f"The copy would stop at once, because {space}.")
        elif needed > space.spare_bytes:  # Tiering, or more disks than replicas, may still make it fit.
            migration.reporter.warn(f"about {size_text(needed)} remain to be copied, and may not fit: {space}")
    return Preview(uncopied, {name: each for name, each in totals.items() if name not in unknown}, [*groups], failures)
