"""Writes the random workload of one log, and remembers it."""

from protocol.records.compression import CompressionType
from tests.faults.client_events.raw_producer import RawProducer

KEYS = 12


class LogWriter:
    def __init__(self, profile, node, rng):
        self.profile = profile
        self.written = {}
        """The key and value by offset."""
        self.aborted = set()
        self._node, self._rng = node, rng
        self._plain = self._new_producer()
        self._open = {}
        """The offsets of each producer's open transaction."""
        self.start_producers()

    def _new_producer(self, transactional_id=None):
        return RawProducer(self._node, self._node, self.profile.topic, transactional_id)

    def start_producers(self):
        """Replaces the producers, as a restart of the application does."""
        if self.profile.writer == "transactional":
            self._producers = [self._new_producer(f"{self.profile.topic}-{each}").init() for each in range(2)]
        else:
            self._producers = [self._new_producer().init() if self.profile.writer == "idempotent" else self._plain]

    def write_day(self, timestamp):
        rng = self._rng
        if self.profile.writer == "idempotent" and rng.random() < 0.3:
            self.start_producers()
        for _ in range(rng.randint(2, 5)):
            producer = rng.choice(self._producers) if rng.random() < 0.8 else self._plain
            self._write(producer, [self._choose_pair() for _ in range(rng.randint(1, 5))], timestamp)
            if producer in self._open and rng.random() < 0.6:
                self._end_transaction(producer, commits=rng.random() < 0.6)
        if self.profile.ending != "any":
            self.end_transactions()
            key, value = self._choose_pair()
            self._write(self._producers[0], [(key, None if self.profile.ending == "tombstone" else value)], timestamp)
            if self._open:
                self._end_transaction(self._producers[0], commits=self.profile.ending != "abort")

    def end_transactions(self):
        for producer in list(self._open):
            self._end_transaction(producer, commits=self._rng.random() < 0.5)

    def find_latest(self):
        """Returns the offset of each key's last record that is not aborted."""
        return {key: offset for offset, (key, _) in sorted(self.written.items()) if offset not in self.aborted}

    def _choose_pair(self):
        """Each value is unique, so that it can be found in a backup."""
        rng = self._rng
        value = b"%016x" % rng.getrandbits(64) + bytes(rng.randrange(80))
        return b"key-%d" % rng.randrange(KEYS), None if rng.random() < 0.2 else value

    def _write(self, producer, pairs, timestamp):
        if self.profile.writer == "transactional" and producer is not self._plain and producer not in self._open:
            producer.begin_transaction([0])
            self._open[producer] = []
        compression = CompressionType.GZIP if self._rng.random() < 0.2 else CompressionType.NONE
        records = dict(enumerate(pairs, producer.write(0, pairs, timestamp, compression)))
        assert not records.keys() & self.written.keys(), f"{self.profile.topic} has assigned an offset twice"
        self.written |= records
        self._open.get(producer, []).extend(records)

    def _end_transaction(self, producer, *, commits):
        producer.end_transaction(commits=commits)
        offsets = self._open.pop(producer)
        self.aborted.update(() if commits else offsets)
