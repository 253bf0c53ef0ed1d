"""The seeds that run regularly: the fixed set, those that found bugs, and one for each planted bug."""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from typing import Final

from tests.faults.simulation.plan import (
    BACKLOGS,
    BACKUPS,
    BAD_DISKS,
    CHOICES,
    COMBINED,
    DAMAGED_BACKUPS,
    DISTANCE,
    ELECTIONS,
    ENCRYPTED,
    FOCUSED,
    IMPAIRED,
    MACHINES,
    PIPELINING_PRODUCERS,
    POWER,
    QUEUES,
    QUIET_PRODUCERS,
    REPAIRS,
    SCHEDULED,
    TIERED,
    UNRELIABLE_STORES,
    UNRELIABLE_TIERED_STORES,
    draw_plan,
)
from tests.faults.simulation.planted import PLANTED
from tests.faults.simulation.power_world import new_world
from tests.faults.simulation.world import Result, World

SHORT: Final = (
    4, 10, 13, 3, 9, 16, 27, 31, 39, 2003725, FOCUSED[2], QUEUES[1], QUEUES[3], SCHEDULED[1], ELECTIONS[9],
    ELECTIONS[23], BACKUPS[0], BACKUPS[1], TIERED[2], TIERED[3], COMBINED[310], COMBINED[330], COMBINED[332],
    DAMAGED_BACKUPS[0], UNRELIABLE_STORES[1], REPAIRS[0], REPAIRS[1], BAD_DISKS[0], BAD_DISKS[1], IMPAIRED[0],
    IMPAIRED[1], BACKUPS[ENCRYPTED], DAMAGED_BACKUPS[ENCRYPTED], BACKLOGS[0], *QUIET_PRODUCERS[5:7],
    MACHINES[0], CHOICES[0],
)  # fmt: skip
"""In `make test-all`, and a few in `make test`. Together they have most faults and every size of a cluster."""
FIXED: Final = (
    *range(1, 101),
    *FOCUSED[:30],
    *QUEUES[:30],
    *SCHEDULED[:30],
    *ELECTIONS[:60],
    *BACKUPS[:40],
    *UNRELIABLE_STORES[:40],
    *TIERED[:20],
    *UNRELIABLE_TIERED_STORES[:20],
    *COMBINED[:40],
    *DAMAGED_BACKUPS[:40],
    *(seed for each in (BACKUPS, UNRELIABLE_STORES, DAMAGED_BACKUPS) for seed in each[ENCRYPTED:][:20]),
    *POWER[:40],
    *DISTANCE[:20],
    *REPAIRS[:40],
    *BAD_DISKS[:40],
    *IMPAIRED[:40],
    *BACKLOGS[:20],
    *CHOICES[:40],
    *MACHINES[:40],
    *QUIET_PRODUCERS[:20],
    *PIPELINING_PRODUCERS[:20],
)
"""In `make sim`."""

REGRESSIONS: Final[dict[int, str]] = {
    43: "a transaction index counted as damaged, because a crash had left the cleaner's checkpoint behind",
    241: "a follower's disk filled up just after it had rolled beyond a gap, and the node stopped",
    2766: "a topic created while its leader's disk was full stayed without a log there",
    6122: "a copier, fenced in the end by what its dead predecessor had sent, was followed by nobody",
    7033: "a timer of a coordinator whose log had gone with its directory failed",
    220254: "a power cut left the time index of an earlier start to a segment that was synced and rolled",
    240582: "a new coordinator showed an assignment that was not committed, and the next one made it anew",
    261267: "a topic made anew while its old log was offline had two logs in the end, and the node did not start",
    1000358: "the checker missed that an empty group began anew as a classic one, as its first answers were lost",
    2000300: "the checker took a member for an owner whose answer came after the end of its session",
    3000023: "fsck took the leader epochs of a log for damaged whose new start a crash had not let it write down",
    3000264: "fsck took a log for damaged from which a power cut had taken records that were deleted already",
    3000464: "the checker compared batches that a follower had below the start of its log",
    3000629: "fsck took the leader epochs of a log for damaged that a clean stop had left as a crash had",
    3500106: "the checker took the report of a first planted difference for a wrong one of the second",
    7000073: "the only replica was renamed as stray because of a flipped bit in its topic id, and began again empty",
    7000112: "a dead letter was dropped, because the clock of its topic's leader was two hours behind",
    7500021: "a damaged backup-id stopped all uploads, and so the check that would have repaired it",
    7500249: "a proof outlived its point, which the store had lost and whose number was used again",
    7500317: "the check of a backup did not read the producers of a remote segment, as a restore does",
    7500434: "the manual did not say how to repair a changed cluster id, which fsck cannot notice",
    9000002: "a voter did not start with a damaged bootstrap snapshot, which it no longer needed",
    9000269: "a voter took itself for the only one, because the voters were in its damaged snapshot",
    9000278: "a follower that had compared its last batch never learned the high watermark",
    9000296: "a broker believed a flipped leader epoch in its last batch of metadata, and followed no controller",
    9000462: "a follower believed a flipped leader epoch after a crash, and its leader refused its fetches",
    9000520: "damage between the check of a segment and its upload reached the tiered store",
    9000536: "a repair deleted the metadata record by which a cluster recognized its own backup",
    9000618: "a flipped leader epoch in a compacted log passed the scrubber, and became a hole after a restore",
    9001378: "the snapshot that was to replace a damaged metadata log read that log, and the node stopped",
    9001451: "a flipped offset in the last index entry took the partition offline at the next append",
    9002027: "the scrubber missed that the time index of an active segment had lost its last entry",
}
"""The seeds of fixed failures, with their causes. Any change to the order of events gives a seed another run, so these
are only further samples: a direct test or a planted bug guards a fix."""

CAUGHT_BY: Final = {
    "ack-before-isr": 9,
    "high-watermark-too-far": 12,
    "no-truncation": 3,
    "reads-beyond-commit": 5,
    "vote-not-synced": 1,
    "votes-twice": 3,
    "votes-for-shorter-logs": 1,
    "metadata-not-synced": 1,
    "commits-without-majority": 2,
    "flush-does-nothing": 1,
    "sequence-not-checked": 5,
    "producers-forgotten": 25,
    "gaps-at-the-start": 1,
    "unclean-election": 3,
    "all-are-eligible": 1,
    "unclean-stop-overlooked": 1,
    "removed-replicas-eligible": 1,
    "empty-disk-leads": 2,
    "stale-epoch-accepted": 9,
    "snapshot-forgets-configs": 1,
    "coordinators-do-not-wait": 31,
    "zombies-not-fenced": 1,
    "epoch-not-bumped": 12,
    "stable-offset-too-far": 1,
    "open-transactions-forgotten": 1,
    "followers-forget-aborts": 1,
    "pending-offsets-shown": 2,
    "aborted-offsets-kept": 2,
    "undecided-compacted": 21,
    "aborted-records-win": 1,
    "aborts-forgotten": 1,
    "replacements-not-synced": 1,
    "deletions-go-at-once": 1,
    "changed-topics-ignored": 2,
    "owners-not-awaited": 5,
    "old-members-commit": 32,
    "backoff-forgotten": 1,
    "delay-halved": 1,
    "locks-end-together": 1,
    "holes-count-as-done": 2,
    "dead-letters-dropped": 1,
    "updates-forgotten": 1,
    "snapshots-pruned": 4,
    "deposed-leaders-write": 2,
    "cut-without-pause": 29,
    "compacted-range-alone": 5,
    "expired-within-the-window": 1,
    "live-objects-deleted": 1,
    "epochs-not-raised": 1,
    "proven-without-data": 1,
    "deleted-before-copy-finished": 1,
    "failed-upload-finished": 1,
    "failed-copies-stay": 1,
    "late-writes-not-awaited": 1,
    "deleted-topics-stay": 1,
    "follower-forgets-epochs": 1,
    "remote-aborts-forgotten": 1,
    "remote-metadata-not-synced": 2,
    "lost-segments-overlooked": 6,
    "page-cache-trusted": 2,
    "rewrite-trusted": 2,
    "trims-too-far": 1,
    "offsets-belong-to-names": 1,
    "impairment-overlooked": 1,
    "backlog-awaited": 1,
}
"""The seed that last caught each planted bug. A change to the order of events can require another seed, which `python
-m tests.faults.simulation.search` finds."""
SEARCHED: Final = tuple(range(1, 49))


def run_seed(seed: int, log: Callable[[str], None] | None = None) -> tuple[Result, float]:
    """Returns the result, and the run's CPU time in seconds."""
    began_s = time.process_time()
    result = new_world(seed, log=log).run()
    return result, time.process_time() - began_s


def run_planted(name: str, seed: int) -> Result:
    bug = PLANTED[name]
    plan = bug.plan(draw_plan(random.Random(seed)))
    with bug.plant():
        return World(seed, plan).run()


def catch(name: str) -> Result | None:
    """Returns a run that catches the planted bug, out of a fixed number of attempts."""
    for seed in (CAUGHT_BY[name], *SEARCHED):
        result = run_planted(name, seed)
        if not result.is_good:
            return result
    return None


def name_if_uncaught(name: str) -> str | None:
    return name if catch(name) is None else None
