"""No flipped bit in an offset or time index makes a search skip records, also before the scrubber arrives."""

from contextlib import suppress

import pytest

from protocol.errors import ApiError
from protocol.records.walk import NATIVE
from storage.time_lookup import first_at_or_after
from tests.support.flipped_indexes import BATCH_BYTES, END, PER_SEGMENT, START_MS, open_with_each_bit_flipped
from tests.support.small_index_pages import with_small_index_pages  # noqa: F401


def search(log, offset):
    """Yields what each way of searching finds. An error makes the client retry, and the node check the segment."""
    with suppress(ApiError):
        yield log.read(offset, 1 << 20, max_offset=END).position == offset % PER_SEGMENT * BATCH_BYTES
    if NATIVE and (recent := log.read_recent(offset, 1 << 20, END, 1 << 20)) is not None:
        yield recent[1] == offset % PER_SEGMENT * BATCH_BYTES
    with suppress(ApiError):
        found = first_at_or_after(log.segments, START_MS + offset, 0, 1 << 20)
        yield found is not None and found.offset == offset


@pytest.mark.parametrize("base_offset", [0, PER_SEGMENT], ids=["closed", "active"])
@pytest.mark.parametrize("suffix", [".index", ".timeindex"])
def test_a_search_finds_its_record_or_fails(base_offset, suffix):
    results = {}
    for bit, log in enumerate(open_with_each_bit_flipped(base_offset, suffix)):
        results[bit] = [each for offset in range(END) for each in search(log, offset)]
        with suppress(ApiError):
            newest = log.offset_of_max_timestamp()
            results[bit].append(newest is not None and newest.offset == END - 1)
    assert [bit for bit, found in results.items() if not all(found)] == []
    assert min(map(len, results.values())) >= END
