"""Finds lost segments by comparing each log with the log directory's manifest, a file that lists the segments of all
logs (storage/manifest.py).

For some lost segments, the manifest is the only sign that they ever existed. Repairing a log removes the log's entry
from the manifest. So this check must run before the repair, or those losses would never be reported.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from itertools import pairwise

from fsck.checks.findings import FindingKind, Findings
from fsck.checks.log import LogReport
from fsck.checks.remedies import SCRUB_OR_REPAIR
from protocol.constants import NO_EPOCH
from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from storage.checkpoints import CLEAN_SHUTDOWN, LEADER_EPOCH_CHECKPOINT, decode_leader_epochs
from storage.damage.lost_segments import end_of_file, find_absent_segments, find_shortened_segments
from storage.files import ReadableFiles
from storage.leader_epochs import LeaderEpochs
from storage.leftovers import base_offsets_of
from storage.manifest import LogManifest, read_manifest, read_shutdown_epoch
from storage.segment import LOG, file_name


def compare_manifest(
    files: ReadableFiles,
    path: str,
    logs: Mapping[TopicPartition, LogReport],
    broker_epochs: Collection[int],
    findings: Findings,
) -> dict[TopicPartition, LogReport]:
    """Reports the segments that are listed in the directory's manifest file, but are missing or cut short. Returns a
    copy of `logs` with these losses added.

    The manifest is ignored unless the broker's most recent run wrote it. The broker epoch in the manifest shows whether
    that is the case:

    - After a clean shutdown, it must equal the epoch in the clean shutdown file.
    - After an unclean shutdown, it must be in `broker_epochs`. That argument has each broker's latest epoch from the
      metadata log. If `broker_epochs` is empty, any epoch is accepted.
    """
    found = dict(logs)
    with suppress(OSError):  # The other checks report files that cannot be read.
        epoch, manifests = read_manifest(files, path)
        is_current = epoch in broker_epochs or not broker_epochs
        if files.exists(f"{path}/{CLEAN_SHUTDOWN}"):
            is_current = epoch == read_shutdown_epoch(files, path)
        for name, manifest in manifests.items() if is_current and epoch != NO_EPOCH else ():
            if name in logs and logs[name].topic_id in (None, manifest.topic_id):
                found[name] = _compare_log(files, f"{path}/{name}", manifest, logs[name], findings)
    return found


def read_proven_epochs(files: ReadableFiles, path: str, name: TopicPartition) -> LeaderEpochs | None:
    """Returns a log's leader epochs if they are known to be correct, and otherwise None.

    The epochs are known to be correct if they match a checksum in the log directory's manifest file. The last clean
    shutdown stored that checksum.
    """
    with suppress(OSError, DecodeError):
        broker_epoch, manifests = read_manifest(files, path)
        if name in manifests and broker_epoch == read_shutdown_epoch(files, path):
            epochs = LeaderEpochs(decode_leader_epochs(files.read_bytes(f"{path}/{name}/{LEADER_EPOCH_CHECKPOINT}")))
            return epochs if epochs.checksum() == manifests[name].epochs_checksum else None
    return None


def _compare_log(
    files: ReadableFiles, folder: str, manifest: LogManifest, log: LogReport, findings: Findings
) -> LogReport:
    names, synced = files.list_dir(folder), range(manifest.start_offset, log.state.recovery_point)
    if not log.state.is_clean:
        manifest = manifest.without_deleted(set(names))
    sizes = {each: files.file_size(f"{folder}/{file_name(each, LOG)}") for each in base_offsets_of(names)}
    lost = set(find_absent_segments(files, folder, sizes, manifest.segments, synced))
    shortened = set(find_shortened_segments(files, folder, names, synced.start, synced.stop, manifest.sizes))
    for base_offset, following in pairwise(sizes):
        if base_offset in manifest.without_end and (end_of_file(files, folder, base_offset) or following) < following:
            shortened.add(base_offset)
    for base_offset in sorted((lost | shortened) - log.incomplete):
        problem = (
            "it is missing or empty, though the node had synced it" if base_offset in lost else "its end is missing"
        )
        path = f"{folder}/{file_name(base_offset, LOG)}"
        findings.add(FindingKind.DAMAGE, path, problem, SCRUB_OR_REPAIR, offset=base_offset)
    return log._replace(incomplete=log.incomplete | lost | shortened)
