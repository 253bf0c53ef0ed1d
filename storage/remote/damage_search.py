"""Checks the batches of a local segment before it is copied.

Once a copy is recorded, all replicas delete their segments. So a copy of a damaged one would replace the healthy ones.
This runs in the I/O process, because it reads every batch.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from protocol.errors import ApiError
from storage.batch_search import batches_of
from storage.files import File
from storage.remote.object_store import ObjectStore
from storage.segment import LOG, file_name


@dataclass(frozen=True, slots=True)
class FindDamage:
    """Reads the first `size` bytes of the passed file. Returns a description of the first damage, or None."""

    size: int
    start_offset: int
    end_offset: int
    """Where the next segment starts."""

    def run(self, store: ObjectStore, files: Sequence[File]) -> str | None:
        name, next_offset = file_name(self.start_offset, LOG), self.start_offset
        try:
            for batch in batches_of(files[0], 0, self.size, name):
                if not batch.is_valid_crc():
                    return f"{name} at position {batch.position}: a batch does not match its checksum"
                # The checksum does not cover the offset.
                if batch.base_offset < next_offset or batch.next_offset > self.end_offset:
                    return f"{name} at position {batch.position}: offset {batch.base_offset} is out of order"
                next_offset = batch.next_offset
        except ApiError as error:
            return error.message
        return None
