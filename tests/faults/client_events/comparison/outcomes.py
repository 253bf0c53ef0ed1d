"""Counts the problems in a run of a cell, and decides whether the current code is worse than the previous release."""

from collections import Counter
from statistics import mean
from typing import NamedTuple

ABORTED = "aborted"
"""The keys of aborted records begin with this."""
SMALL_RESPONSES = 3
"""A distant consumer's first responses are small on purpose."""
TOLERANCE = 1 / 3
"""A build differs from itself by at least this part of a rate, even if its few runs happen to agree."""
WITHOUT_IDEMPOTENCE = ("Sarama", "kafka-go", "KafkaJS")
"""Their producers have none, or only an experimental one."""


class Outcome(NamedTuple):
    """The counts of one run. The first eight are problems."""

    lost: int = 0
    """Acknowledged records that are not in the log, and records of the log that the consumer has passed over."""
    rejected: int = 0
    repeated: int = 0
    """In the log, or by the consumer."""
    reordered: int = 0
    """Records that follow a later one, in the log or for the consumer."""
    aborted_read: int = 0
    """Aborted records that a consumer with read_committed has got."""
    producer_stalls: int = 0
    consumer_stalls: int = 0
    fatal_errors: int = 0
    records_per_poll: float | None = None
    """Of the backlog, after the small responses. None without pauses, when it would depend on the machine's speed."""
    backlog_records: int = 0
    requests_min: float | None = None
    requests_max: float | None = None
    """The range of the fetch requests for the backlog, between two samples of a metric. None if it was not read."""


PROBLEMS = Outcome._fields[:8]


def _count_inversions(order, keys):
    """Counts the keys that first appear after one that is later in `order`."""
    places = {key: place for place, key in enumerate(dict.fromkeys(order))}
    count, highest = 0, -1
    for place in (places[key] for key in dict.fromkeys(keys) if key in places):
        count += place < highest
        highest = max(highest, place)
    return count


def list_visible(cell, log):
    return [key for key in log if cell.isolation == "read_uncommitted" or not key.startswith(ABORTED)]


def count_problems(cell, workload, logs):
    """`logs` has the keys of each partition, in their order."""
    stored, read = Counter(key for log in logs for key in log), Counter(workload.read)
    skipped = unread = 0
    for log in logs:
        are_read = [key in read for key in list_visible(cell, log)]
        at_end = [*reversed(are_read), True].index(True)
        skipped, unread = skipped + are_read.count(False) - at_end, unread + at_end
    return Outcome(
        lost=sum(key in workload.acknowledged and key not in stored for key in workload.sent) + skipped,
        rejected=sum(key in workload.rejected for key in workload.sent),
        repeated=stored.total() - len(stored) + sum(max(read[key] - stored[key], 0) for key in stored),
        reordered=_count_inversions(workload.sent, logs[0]) + sum(_count_inversions(log, read) for log in logs),
        aborted_read=sum(key.startswith(ABORTED) for key in read) if cell.isolation == "read_committed" else 0,
        producer_stalls=int(bool(workload.pending)),
        consumer_stalls=int(bool(unread)),
        fatal_errors=int(workload.has_ended),
    )


def measure_polls(polls, backlog, pauses):
    """Returns the mean records of the polls that follow a pause, without the first ones and the backlog's last one."""
    sizes, left = [], set(backlog)
    for keys in polls[: pauses + 1]:
        left.difference_update(keys)
        if left:
            sizes.append(len(keys))
    return mean(sizes[SMALL_RESPONSES:]) if len(sizes) > SMALL_RESPONSES else None


def depends_on_timing(cell, problem):
    """Whether the library has this problem in some runs on any broker, because it promises no more."""
    if cell.event == "failover" and cell.library in WITHOUT_IDEMPOTENCE and problem in ("repeated", "reordered"):
        return True
    # Only Java splits a batch. The others reject its records, and how many those are varies.
    return cell.producer == "split" and cell.library != "Java" and problem == "rejected"


def _exceeds(current, previous, allowance=0):
    """Whether every current value is above every previous one, by more than the previous build differs from itself."""
    spread = max(max(previous) - min(previous), TOLERANCE * abs(max(previous)))
    return min(current) > max(previous) + spread + allowance


def find_regressions(cell, previous, current):
    """Takes the outcomes of each build's runs, and returns a line for each count that has become worse."""
    found = []

    def collect(name):
        return [[value for each in runs if (value := getattr(each, name)) is not None] for runs in (previous, current)]

    def report(what, before, now):
        before, now = (", ".join(f"{each:.3g}" for each in values) for values in (before, now))
        found.append(f"{cell.name}: {what}: {now}; previous release: {before}")

    for problem in PROBLEMS:
        before, now = collect(problem)
        if depends_on_timing(cell, problem):
            is_worse = _exceeds(now, before, allowance=5)
        else:
            is_worse = (any(now) and not any(before)) or _exceeds(now, before)
        if is_worse:
            report(problem.replace("_", " "), before, now)
    before, now = collect("records_per_poll")
    if before and now and _exceeds([-each for each in now], [-each for each in before]):
        report("records per poll", before, now)
    (before, _), (_, now) = collect("requests_max"), collect("requests_min")
    if before and now and _exceeds(now, before, allowance=SMALL_RESPONSES):
        records = previous[0].backlog_records
        report("requests per record", [each / records for each in before], [each / records for each in now])
    return found
