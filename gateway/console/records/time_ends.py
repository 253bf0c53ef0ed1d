"""Finds the offsets at which to stop reading, when the user lists the records up to an end time.

ListOffsets gives the first offset whose timestamp is at or after the end time. But timestamps are not always in order:
producers choose their own, and a transaction marker has the time of the commit. So records from before the end time may
follow that offset.

The end offset is therefore moved forward in growing steps. After each step, a sample of the following records is read.
The search stops when no record in the sample is earlier than the end time.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from client.client import Client
from client.offsets import Offsets, offsets_at, offsets_since
from gateway.console.records.fetching import range_reader
from protocol.constants import LATEST
from protocol.ids import TopicPartition

LOOKAHEAD_OFFSETS: Final = 5000
"""How many extra offsets a search reads after it has reached its end time. This number is divided equally among the
partitions, but each gets at least SAMPLE_OFFSETS.

Timestamps can be out of order, so the extra offsets may still hold records from before the end time. `find_ends` may
extend the search beyond the extra offsets, as the module's docstring describes.
"""
LOOKAHEAD_FETCHES: Final = 4
"""A second limit, besides LOOKAHEAD_OFFSETS, on the extra offsets that a search reads. It matters for large records.

In each partition, a search starts with no more extra offsets than this many fetches can read. For example, if a fetch
returns only 10 records, the search starts with 40 extra offsets.
"""
SAMPLE_OFFSETS: Final = 100


def find_ends(client: Client, partitions: Collection[TopicPartition], until_ms: int) -> Offsets:
    """Returns the offset at which to stop reading each partition, for a search that ends at the time `until_ms`.

    The records after that offset are expected to have timestamps after `until_ms`, but only a sample of them is
    checked. Raises ClientError.
    """
    ends, log_ends = offsets_since(client, partitions, until_ms)[0], offsets_at(client, partitions, LATEST)
    most = max(LOOKAHEAD_OFFSETS // max(len(partitions), 1), SAMPLE_OFFSETS)
    with range_reader(client) as reader:
        first_parts = reader.read_first_parts({each: range(ends[each], log_ends[each])[:most] for each in partitions})
        steps = {part.partition: min(most, LOOKAHEAD_FETCHES * len(part.offsets)) for part in first_parts}
        while steps:
            ends |= {each: min(ends[each] + step, log_ends[each]) for each, step in steps.items()}
            samples = {each: range(ends[each], log_ends[each])[:SAMPLE_OFFSETS] for each in steps}
            steps = {
                part.partition: 2 * steps[part.partition]
                for part in reader.read_first_parts(samples)
                if min((each.timestamp for each in part.records()), default=-1) < until_ms
            }
    return ends
