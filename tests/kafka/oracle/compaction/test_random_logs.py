"""Random logs that mix every kind of batch, compacted over several passes."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Final

import pytest

from tests.kafka.oracle.compaction.comparison import DAY, KAFKAS, OURS, Both, Limits
from tests.kafka.oracle.storage.oracle import KafkaLog
from tests.unit.protocol.records.test_legacy import message

pytestmark = pytest.mark.extended

PASSES: Final = 5
IDEMPOTENT, TRANSACTIONAL = (1, 2), (3, 4, 5)


class RandomLog:
    def __init__(self, kafka: KafkaLog, root: Path, seed: int) -> None:
        self.rng = rng = random.Random(seed)
        slots = rng.choice((10, 30, 10_000))
        # From the middle of a segment on, Kafka may take committed transactions for aborted: see test_rules.py.
        self.committed = 1.0 if slots < 10_000 else 0.6
        limits = Limits(
            segment_bytes=rng.choice((1000, 3000, 20_000)),
            map_bytes=24 * slots,
            io_buffer_bytes=rng.choice((200, 1000, 100_000)),
        )
        start = rng.choice((0, 0, 2**31 - 20, 2**40))
        self.log = Both(kafka, root, limits, start=start, goes_on=lambda: rng.choice((OURS, KAFKAS)))
        self.keys = rng.choice((5, 20, 100))

    def write(self) -> None:
        rng = self.rng
        producer_id = rng.choice((-1, -1, *IDEMPOTENT, *TRANSACTIONAL))
        self.log.write(
            [(self._key(), self._value()) for _ in range(rng.choice((1, 1, 2, 8)))],
            producer_id=producer_id,
            is_transactional=producer_id in TRANSACTIONAL,
            compression=rng.choice((0, 0, 1, 2, 3, 4)),
            headers=rng.choice(([], [], [("name", None), ("\u00e4", b"\xff")])),
        )

    def _key(self) -> bytes | None:
        return None if self.rng.random() < 0.05 else b"key %d" % self.rng.randrange(self.keys)

    def _value(self) -> bytes | None:
        return None if self.rng.random() < 0.2 else self.rng.randbytes(self.rng.choice((0, 3, 100)))

    def write_old_format(self) -> None:
        offset, magic = self.log.log.log_end_offset + self.rng.choice((0, 0, 3)), self.rng.choice((0, 1))
        legacy_message = message(offset, self._key(), self._value(), magic=magic)
        # Kafka's cleaner fails if the last batch of a pass has an old format and loses all its records.
        self.log.copy(legacy_message + message(offset + 1, b"%d" % offset, b"stays", magic=magic))

    def end_transaction(self) -> None:
        producers = self.log.log.producer_state.producers.items()
        open_ones = [key for key, each in producers if each.current_txn_first_offset is not None]
        if open_ones:
            self.log.end_transaction(self.rng.choice(open_ones), commit=self.rng.random() < self.committed)

    def roll(self) -> None:
        self.log.roll()

    def run(self) -> int:
        """Returns the number of retained batches."""
        steps = {"write": 30, "end_transaction": 15, "roll": 2, "write_old_format": 2}
        found = []
        for _ in range(PASSES):
            for name in self.rng.choices(list(steps), list(steps.values()), k=self.rng.randint(10, 60)):
                getattr(self, name)()
            ends = [
                each.base_offset for each in self.log.log.segments if each.base_offset > self.log.first_dirty_offset
            ]
            end = min(self.log.end_of_cleanable(), self.rng.choice(ends)) if ends else 0
            if end > self.log.first_dirty_offset:
                found = self.log.clean(after_ms=self.rng.choice((0, 1000, DAY // 2, DAY)), end_offset=end)
            if self.rng.random() < 0.2:
                self.log.forget_producers()
        return len(found)


def test_both_cleaners_keep_the_same_batches(kafka: KafkaLog, tmp_path: Path, seed: int) -> None:
    assert RandomLog(kafka, tmp_path, seed).run()
