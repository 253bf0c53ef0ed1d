"""The kinds of logs: a topic's settings, how it is written, and what damages it."""

import itertools
from typing import NamedTuple

DAY_MS = 1000
RETENTION_BYTES = 2000
_COMPACTED = {"cleanup.policy": "compact", "delete.retention.ms": DAY_MS, "min.cleanable.dirty.ratio": 0}
TIERED = {"cleanup.policy": "delete", "remote.storage.enable": "true", "local.retention.ms": DAY_MS}
POLICIES = {
    "kept": {},
    "expiring": {"retention.bytes": RETENTION_BYTES},
    "compacted": _COMPACTED,
    "deadline": _COMPACTED | {"max.compaction.lag.ms": 2 * DAY_MS, "min.cleanable.dirty.ratio": 0.5},
    "both": _COMPACTED | {"cleanup.policy": "compact,delete", "retention.ms": 7 * DAY_MS},
    "tiered": TIERED,
    "converted": _COMPACTED,
}
"""A `converted` topic becomes a tiered one at half time, so that the cleaner's output is read from the store."""
WRITERS = ("plain", "idempotent", "transactional")
ENDINGS = ("any", "tombstone", "abort")
DAMAGE = ("intact", "last_batch", "some_batches", "last_segment", "first_segment", "replica")


class Profile(NamedTuple):
    policy: str
    damage: str
    writer: str
    ending: str
    """The last write of each day."""
    continues: bool
    """Whether the log gets further records after the damage, which happens at half time."""

    @property
    def topic(self):
        return "-".join([*self[:-1], "continues" if self.continues else "quiet"])

    @property
    def loses_records(self):
        return self.damage not in ("intact", "replica")


REGRESSIONS = [
    Profile("compacted", "intact", "plain", "tombstone", continues=True),
    Profile("kept", "last_segment", "plain", "any", continues=True),
    Profile("kept", "last_batch", "plain", "any", continues=False),
    Profile("deadline", "intact", "plain", "tombstone", continues=False),
]
"""The logs on which clients have failed, and a quiet one that must lose its deleted keys."""


def _is_possible(policy, damage):
    """The only replica of a tiered topic does not continue without a segment."""
    return policy not in ("tiered", "converted") or not damage.endswith("_segment")


def choose_profiles(rng, *, all_pairs):
    """Returns each pair of policy and damage, or else each policy twice and each kind of damage at least once."""
    pairs = [each for each in itertools.product(POLICIES, DAMAGE) if _is_possible(*each)]
    if not all_pairs:
        chosen = [each for policy in POLICIES for each in rng.sample([each for each in pairs if each[0] == policy], 2)]
        pairs = chosen + [("kept", each) for each in DAMAGE if each not in {damage for _, damage in chosen}]
    profiles = []
    for policy, damage in pairs:
        writer = rng.choice(WRITERS)
        ending = rng.choice(ENDINGS if writer == "transactional" else ENDINGS[:-1])
        profiles.append(Profile(policy, damage, writer, ending, continues=rng.random() < 0.5))
    return list(dict.fromkeys(REGRESSIONS + profiles))


def build_settings(profile, rng):
    """Segments roll by the records' timestamps: each day, or in a random log perhaps every third day."""
    days = 0.5 if profile in REGRESSIONS else rng.choice((0.5, 2.5))
    settings = {"segment.ms": int(days * DAY_MS), "retention.ms": -1, **POLICIES[profile.policy]}
    if profile not in REGRESSIONS and rng.random() < 0.5:
        settings["internal.segment.bytes"] = 1500  # The cleaner then leaves several segments.
    return {key: str(value) for key, value in settings.items()}
