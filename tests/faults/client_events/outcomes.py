"""Decides the outcome of an event for a producer or a consumer, from its reports and the contents of the logs."""

from itertools import dropwhile
from math import comb

CONTINUES, STALLS, SKIPS, FAILS = OUTCOMES = "continues", "stalls", "skips", "fails"
STORED_IN_A_ROW = 12
"""Enough keys to reach every partition, nearly always."""
CHANCE_MIN = 0.01
"""A result that Kafka's rate explains less often than this is no bad luck."""


def judge_producer(sent, stored, rejected, lost):
    """`sent` has the values since the event, in order. `lost` has the missing ones that `acks=all` had confirmed."""
    if lost:
        return SKIPS
    starts = range(len(sent) - STORED_IN_A_ROW + 1)
    if any(stored.issuperset(sent[start : start + STORED_IN_A_ROW]) for start in starts):
        return CONTINUES
    return STALLS if rejected.isdisjoint(sent) else FAILS


def judge_consumer(values, read, committed_offset, event_offset, *, may_start_late):
    """Judges one partition, whose records from `event_offset` on were written after the event."""
    offsets = {}
    for offset, value in values.items():
        offsets.setdefault(value, offset)  # A producer's retry may store a value twice.
    if not any(event_offset <= offset < committed_offset and value in read for value, offset in offsets.items()):
        return STALLS
    are_read = (value in read for value in offsets)
    if may_start_late:
        are_read = dropwhile(lambda is_read: not is_read, are_read)
    return SKIPS if any(dropwhile(bool, are_read)) else CONTINUES


def combine(outcomes):
    """Returns the outcome for several partitions. One that stalls counts most, because it may still change."""
    return max(outcomes, key=(CONTINUES, SKIPS, STALLS).index)


def is_worse(outcome, on_kafka):
    """The bad outcomes have no order: to skip where Kafka stalls is worse, and so is the reverse."""
    return outcome != CONTINUES and outcome not in on_kafka


def is_too_frequent(runs, on_kafka):
    """Whether a client continues clearly less often than on Kafka, by a one-sided binomial test. Both arguments count
    the runs with each outcome."""
    rate = 1 - on_kafka[CONTINUES] / on_kafka.total()
    total = runs.total()
    at_least_as_bad = range(total - runs[CONTINUES], total + 1)
    return sum(comb(total, bad) * rate**bad * (1 - rate) ** (total - bad) for bad in at_least_as_bad) < CHANCE_MIN
