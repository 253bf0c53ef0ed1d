"""Corrects leader epochs that were already damaged when their batches were uploaded to the backup.

No checksum covers a batch's leader epoch. The restore usually detects a damaged epoch by comparing the batch with the
batches before and after it. But the backup stores a log as separate offset ranges, and each range is checked on its
own. So a damaged epoch can go unnoticed in the first or last batch of a range. In the restored log, the epochs of
intact batches would then seem to be out of order.

The backup also records the last epoch of each range, taken from the leader's checkpoint file. Suppose that one range
ends with epoch 3, and the next range with epoch 5. Every batch of the second range must then have an epoch from 3 to 5.
The restore corrects any epoch outside these bounds.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from itertools import accumulate

from protocol.records.batch import LOG_OVERHEAD_BYTES, RecordBatch
from restore.layout import LogLayout
from storage.files import File


class EpochBounds:
    def __init__(self, layout: LogLayout, new_epoch: int) -> None:
        known = [each for segment in layout.segments for each in segment.ranges if 0 <= each.last_epoch < new_epoch]
        self._end_offsets = [each.end_offset for each in known]
        self._epochs = [0, *accumulate((each.last_epoch for each in known), max), new_epoch]

    def correct(self, file: File, batches: Iterator[RecordBatch]) -> Iterator[RecordBatch]:
        """Yields `batches`, which come from `file`, and corrects their leader epochs in that file.

        If a batch's leader epoch is impossible for its offset, the epoch is overwritten with the nearest possible
        epoch.
        """
        is_changed = False
        for batch in batches:
            number, epoch = bisect_right(self._end_offsets, batch.last_offset), batch.partition_leader_epoch
            lowest, highest = self._epochs[number : number + 2]
            if epoch >= 0 and not lowest <= epoch <= highest:
                file.pwritev([min(max(epoch, lowest), highest).to_bytes(4)], batch.position + LOG_OVERHEAD_BYTES)
                is_changed = True
            yield batch
        if is_changed:
            file.sync()
