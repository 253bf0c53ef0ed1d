"""Finds the files of a log as the node will see them at its next start. Files that interrupted operations have left
behind are excluded.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import Final, NamedTuple

from fsck.checks.findings import FindingKind, Findings
from storage.failures import CorruptLogError
from storage.files import ReadableFiles
from storage.leftovers import find_short_swaps, finished_among, leftovers_among, replaced_by, segment_files
from storage.segment import CLEANED, DELETED, LOG, SUFFIXES, SWAP

_MEANINGS: Final = {
    DELETED: "of deleted segments, which the next start removes",
    CLEANED: "of a compaction that did not finish, which the next start removes",
    SWAP: "of a compaction that did, which the next start puts in the place of the old ones",
}


class SegmentFiles(NamedTuple):
    base_offset: int
    names: dict[str, str]
    """The segment's file names, by suffix such as `.log`.

    A name may have an extra `.swap` at its end, if the node stopped before it had renamed the output of a finished
    compaction.
    """

    @property
    def is_whole(self) -> bool:
        """Whether the segment has a `.log` file, without which the segment's indexes are useless."""
        return LOG in self.names

    def name_of(self, suffix: str) -> str:
        """Returns the name of the segment's file with this suffix, even if that file is missing."""
        return self.names.get(suffix) or self.names[LOG].replace(LOG, suffix)


def find_segments(files: ReadableFiles, directory: str, names: list[str], findings: Findings) -> list[SegmentFiles]:
    """Returns a log's segments in offset order. Files that interrupted operations have left behind are reported as
    findings.
    """
    leftovers = leftovers_among(files, directory, names)
    swapped = finished_among(leftovers)
    with suppress(CorruptLogError):  # It is reported below.
        short = find_short_swaps(files, directory, swapped)
        swapped = [name for name in swapped if name not in short]
    _report(directory, leftovers, swapped, findings)
    gone = set(leftovers)
    if swapped:
        try:
            gone.update(replaced_by(files, directory, swapped, names))
        except CorruptLogError as error:
            findings.add(FindingKind.DAMAGE, directory, str(error))
            swapped = []
    kept = {name.removesuffix(SWAP): name for name in [*(name for name in names if name not in gone), *swapped]}
    segments: dict[int, dict[str, str]] = {}
    for name in kept:
        for base_offset, suffix in segment_files([name]):
            if suffix in SUFFIXES:
                segments.setdefault(base_offset, {})[suffix] = kept[name]
    return [SegmentFiles(base_offset, segments[base_offset]) for base_offset in sorted(segments)]


def _report(directory: str, leftovers: list[str], swapped: list[str], findings: Findings) -> None:
    counts = Counter(name[name.rindex(".") :] for name in leftovers)
    for suffix, meaning in _MEANINGS.items():
        count = len(swapped) if suffix == SWAP else counts[suffix]
        if count:
            findings.add(FindingKind.NOTE, directory, f"{count} files {meaning}")
