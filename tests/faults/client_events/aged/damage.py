"""Damages the files of a stopped node, and those of its backup. A log that is too short for its damage stays whole."""

from protocol.records.batch import HEADER_BYTES, iter_batches
from tests.support.compacted_logs import segments_of
from tests.support.tiering import objects_in

FOR_FSCK = ("last_batch", "some_batches")
"""The node itself deals with the other kinds."""


def _flip(path, position):
    data = bytearray(path.read_bytes())
    data[position] ^= 0xFF
    path.write_bytes(data)


def _remove_segment(path):
    for each in path.parent.glob(f"{path.stem}.*"):
        each.unlink()


def damage_log(data, profile, rng):
    """Returns whether it has changed a file."""
    segments = segments_of(data, profile.topic)
    filled = [each for each in segments if each.stat().st_size]
    places = [
        (path, batch.position + HEADER_BYTES)
        for path in filled
        for batch in iter_batches(path.read_bytes())
        if batch.records_count
    ]
    if profile.damage == "intact" or not places or (profile.damage.endswith("_segment") and len(filled) < 2):
        return False
    if profile.damage == "first_segment":
        _remove_segment(segments[0])
    elif profile.damage == "last_segment":
        for each in segments[segments.index(filled[-1]) :]:
            _remove_segment(each)
    else:
        for place in places[-1:] if profile.damage == "last_batch" else rng.sample(places, min(3, len(places))):
            _flip(*place)
    return True


def damage_backup(folder, values):
    """Damages every uncompressed copy of these values."""
    for path in objects_in(folder, "**"):
        data = path.read_bytes()
        for value in values:
            if value in data:
                _flip(path, data.index(value))
