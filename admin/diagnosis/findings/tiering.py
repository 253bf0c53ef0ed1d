"""Checks tiered storage: whether the brokers can use the object store, and whether segment uploads make progress."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_command
from admin.diagnosis.remedy import Advice, advise, join_steps
from admin.diagnosis.setups import Setup, find_setup, suggest_compose
from admin.diagnosis.snapshot import Snapshot
from common.quantities import duration_text, pluralize, size_text
from protocol.extensions.tiering_status import STORE_ERROR_KEY, TieredPartition

STALLED_MS: Final = 10 * 60 * 1000


def find(snapshot: Snapshot) -> Iterator[Finding]:
    yield from _unusable_stores(snapshot)
    yield from _brokers_without_tiering(snapshot)
    yield from _topics_without_store(snapshot)
    yield from _stalled_copies(snapshot)
    yield from _failing_reads(snapshot)


def is_store_missing_everywhere(snapshot: Snapshot) -> bool:
    """Whether every broker runs Barnabas and has no object store configured for tiered storage. Brokers with unknown
    settings are ignored.
    """
    known = [each.configs for each in snapshot.brokers if each.configs]
    return bool(known) and all("metrics.port" in each and STORE_ERROR_KEY not in each for each in known)


def advise_store_repair(snapshot: Snapshot) -> Advice:
    text: Advice = "repair the store, and the brokers continue by themselves"
    if find_setup(snapshot) is Setup.COMPOSE:
        text = advise(
            f"{text}. If it is a service of this project, start all services", suggest_compose(snapshot, "start")
        )
    return join_steps(text, "Or correct barnabas.tiered.url or the credentials, and restart the brokers")


def _unusable_stores(snapshot: Snapshot) -> Iterator[Finding]:
    by_error: defaultdict[str, list[int]] = defaultdict(list)
    for broker in snapshot.brokers:
        if error := broker.configs.get(STORE_ERROR_KEY):
            # The message may name the broker's own test object.
            by_error[error.replace(f"barnabas-check-{broker.id}", "barnabas-check")].append(broker.id)
    for error, brokers in by_error.items():
        yield Finding(
            kinds.TIERED_STORE_UNUSABLE,
            Severity.CRITICAL,
            f"broker {some(brokers)} cannot use the object store for tiered storage, so remote records cannot be read "
            f"and the disks fill up: {error}",
            advise_store_repair(snapshot),
        )


def _brokers_without_tiering(snapshot: Snapshot) -> Iterator[Finding]:
    # Only Barnabas has metrics.port, and only Barnabas reports the state of its store.
    ours = [each for each in snapshot.brokers if "metrics.port" in each.configs]
    without = [each.id for each in ours if STORE_ERROR_KEY not in each.configs]
    if without and len(without) < len(ours):
        yield Finding(
            kinds.TIERED_STORAGE_ON_SOME_BROKERS,
            Severity.WARNING,
            f"broker {some(without)} lacks the tiered storage that other brokers have: as the leader of a tiered "
            "partition it neither copies segments nor serves remote records",
            "give every broker the same barnabas.tiered.url, and restart those that lack it",
        )


def _topics_without_store(snapshot: Snapshot) -> Iterator[Finding]:
    names = [each.name for each in snapshot.topics if each.is_tiered]
    if names and is_store_missing_everywhere(snapshot):
        yield Finding(
            kinds.TIERED_STORAGE_ON_NO_BROKER,
            Severity.CRITICAL,
            f"no broker has tiered storage, so readers miss the remote records of {pluralize(len(names), 'topic')}, "
            f"and the disks fill up: {some(names)}",
            "give every broker the barnabas.tiered.url that it had, and restart it",
        )


def _failing_reads(snapshot: Snapshot) -> Iterator[Finding]:
    usable = (broker for broker in snapshot.brokers if not broker.configs.get(STORE_ERROR_KEY))
    if failing := [each for broker in usable for each in broker.tiered_with_read_errors]:
        names = [f"{each.topic}-{each.partition}" for each in failing]
        yield Finding(
            kinds.TIERED_READS_FAIL,
            Severity.CRITICAL,
            f"reads from tiered storage have failed within the last minute in {some(names)}. "
            f"{names[0]}: {failing[0].read_error}",
            advise(
                "restore the object or the private key, or correct the permissions. To find all missing objects",
                suggest_command(snapshot, "topic", "verify"),
            ),
        )


def _stalled_copies(snapshot: Snapshot) -> Iterator[Finding]:
    stalled: list[TieredPartition] = sorted(
        (
            each
            for broker in snapshot.brokers
            if not broker.configs.get(STORE_ERROR_KEY)
            for each in broker.tiered_with_lag
            if each.stalled_ms >= STALLED_MS or each.is_refused
        ),
        key=lambda each: (not each.is_refused, -each.stalled_ms),
    )
    if stalled:
        names = [f"{each.topic}-{each.partition}" for each in stalled]
        cause = next((f". {name}: {each.cause}" for name, each in zip(names, stalled, strict=True) if each.cause), "")
        yield Finding(
            kinds.TIERED_COPY_STALLED,
            Severity.WARNING,
            f"{pluralize(len(stalled), 'partition')} copied nothing to tiered storage for up to "
            f"{duration_text(max(each.stalled_ms for each in stalled) // 1000)}, so "
            f"{size_text(sum(each.lag_bytes for each in stalled))} cannot leave the disks: {some(names)}{cause}",
            "search the leader's log for 'Error occurred while copying', and check "
            "remote.log.manager.copy.max.bytes.per.second",
        )
