"""Changes records in a segment, as another history would have written them: with valid checksums."""

from protocol.records.batch import iter_batches
from protocol.records.crc import crc32c


def replace_in_batches(segment, old, new):
    assert len(old) == len(new) and old in segment
    batches = [bytes(each.buffer).replace(old, new) for each in iter_batches(segment)]
    return b"".join(each[:17] + crc32c(each[21:]).to_bytes(4) + each[21:] for each in batches)
