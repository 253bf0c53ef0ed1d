"""A producer is inactive by the broker's clock, never by the timestamps of its records."""

import pytest

from protocol.ids import TopicPartition
from storage.log import Log
from storage.log_config import LogConfig
from storage.producer_entry import ProducerStateEntry
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import NOW, append, batch

TP = TopicPartition("topic", 3)
DAY_MS = 86_400_000
HOUR_MS = 3_600_000
LAST_WEEK = NOW - 7 * DAY_MS


class Broker:
    def __init__(self):
        self.files = MemoryFiles()
        self.files.make_dirs("/data/topic-3")
        self.files.now_ms = NOW
        self.start()

    def start(self, **options):
        self.log = Log.open(self.files, "/data/topic-3", TP, LogConfig(), now_ms=self.files.now_ms, **options)

    def restart(self, is_clean):
        if is_clean:
            self.log.close(self.files.now_ms)
        self.start(clean_shutdown=is_clean, recovery_point=self.log.recovery_point)

    def write(self, producer_id, sequence, timestamp=LAST_WEEK):
        data = batch(1, timestamp=timestamp, producer_id=producer_id, sequence=sequence)
        return append(self.log, data, now_ms=self.files.now_ms)

    def pass_ms(self, duration_ms):
        self.files.now_ms += duration_ms
        self.log.producer_state.remove_expired(self.files.now_ms)

    @property
    def times(self):
        return {key: entry.last_timestamp for key, entry in self.log.producer_state.producers.items()}


@pytest.mark.parametrize("is_clean", [None, True, False])
@pytest.mark.parametrize("timestamp", [LAST_WEEK, NOW + 7 * DAY_MS])
def test_a_retry_is_recognized_until_the_producer_was_idle_for_a_day(timestamp, is_clean):
    broker = Broker()
    broker.write(1, 0, timestamp)
    broker.pass_ms(HOUR_MS)
    broker.write(1, 1, timestamp + 1)
    broker.pass_ms(DAY_MS - 1)
    if is_clean is not None:
        broker.restart(is_clean)
    retried = broker.write(1, 1, timestamp + 1)
    assert (retried.is_duplicate, retried.first_offset, retried.log_append_time) == (True, 1, timestamp + 1)
    assert broker.times == {1: NOW + HOUR_MS}
    broker.pass_ms(1)
    assert broker.times == {}


def test_a_follower_goes_by_its_own_clock():
    broker = Broker()
    for sequence in range(2):
        data = batch(1, offset=sequence, leader_epoch=0, timestamp=LAST_WEEK, producer_id=1, sequence=sequence)
        broker.log.append_as_follower(data, leader_epoch=0, now_ms=NOW + sequence)
        assert broker.times == {1: NOW + sequence}


@pytest.mark.parametrize("how", ["stop", "kill", "truncation"])
@pytest.mark.parametrize("is_busy", [False, True])
def test_an_idle_producer_expires_however_often_its_batches_are_replayed(how, is_busy):
    broker = Broker()
    broker.write(1, 0)
    broker.restart(is_clean=False)
    for number in range(5):
        broker.files.now_ms += 7 * HOUR_MS
        if is_busy:
            broker.write(2, number)
        if how == "truncation":
            broker.log.truncate_to(broker.write(3, 0).first_offset, broker.files.now_ms)
        else:
            broker.restart(is_clean=how == "stop")
        assert broker.times.get(1) == (NOW if number < 3 else None)
        assert broker.times.get(2) == (broker.files.now_ms if is_busy else None)


def test_a_snapshot_of_lost_records_forgets_no_producer():
    broker = Broker()
    broker.write(1, 0)
    broker.log.producer_state.snapshots.write(5, [], sync=True)
    broker.restart(is_clean=False)
    assert broker.times == {1: NOW}


def test_a_future_timestamp_in_kafkas_snapshot_counts_from_the_file():
    broker = Broker()
    broker.write(1, 0)
    broker.log.close(NOW)
    broker.log.producer_state.snapshots.write(1, [ProducerStateEntry(1, 0, last_timestamp=2 * NOW)], sync=True)
    broker.files.now_ms += HOUR_MS
    broker.start(clean_shutdown=True)
    assert broker.times == {1: NOW}
