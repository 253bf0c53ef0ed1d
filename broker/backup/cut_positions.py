"""Collects the log positions that the brokers report for a backup point, and decides which are valid. Does no I/O."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Mapping

from broker.backup.draft import is_final
from broker.backup.messages import Position, Reply
from broker.metadata.image import TopicsImage
from storage.backup.points import PartitionBackup, PartitionKey


class CutPositions:
    """The log positions that all brokers reported for one backup point.

    Long-running methods are generators, so that the caller can pause them.
    """

    def __init__(self) -> None:
        self.digests: dict[int, bytes] = {}
        """The digest (an id) of each broker's last report, by broker id. The backup coordinator includes the digest in
        its next request to that broker. The broker can then reply with only the positions that have changed since that
        report.
        """
        self._reported: dict[int, dict[PartitionKey, Position]] = {}
        self.valid: dict[PartitionKey, Position] = {}
        self.leaders: dict[PartitionKey, int] = {}
        self.others: list[PartitionKey] = []
        self.stale: list[PartitionKey] = []
        """The partitions that have no valid log position, and whose newest records may be missing from the backup."""

    def receive(self, replies: Mapping[int, Reply]) -> Generator[None, None, set[PartitionKey]]:
        """Stores the log positions that the brokers have reported, and returns the partitions whose reported position
        has changed.
        """
        before, self._reported, self.digests = self._reported, {}, {}
        changed: set[PartitionKey] = set()
        for broker_id, reply in replies.items():
            old = before.pop(broker_id, {})
            new = old if reply.has_only_changes else {}
            for position in reply.positions:
                if position != old.get(position.key):
                    changed.add(position.key)
                new[position.key] = position
                yield
            for key in reply.removed:
                del new[key]
            changed.update(reply.removed if reply.has_only_changes else old.keys() - new.keys())
            self._reported[broker_id], self.digests[broker_id] = new, reply.digest
        changed.update(*before.values())
        return changed

    def check_all(self, topics: TopicsImage, known: Mapping[PartitionKey, PartitionBackup]) -> Iterator[None]:
        """Validates the reported log position of every partition. `known` describes each partition as of the latest
        backup point.

        A position is valid if it comes from the partition's current leader, in the current leader epoch. The results
        are stored in three attributes:

        - `valid` has the valid positions.
        - `others` lists the partitions without a valid position.
        - `stale` lists the partitions in `others` whose newest records may be missing from the backup. It omits new
          partitions that have no log yet, and partitions whose last leader uploaded the whole log at shutdown.
        """
        reported = self._reported
        self.valid, self.leaders, self.others, self.stale = {}, {}, [], []
        for topic, index, registration in topics.partitions():
            key, leader = (topic.id, index), registration.leader
            position = reported[leader].get(key) if leader in reported else None
            # A deposed leader may still report a position, while its successor has committed more.
            if position is not None and position.leader_epoch == registration.leader_epoch:
                self.valid[key], self.leaders[key] = position, leader
            else:
                self.others.append(key)
                # The first leader of a new partition had not created its log yet.
                is_first = registration.leader_epoch in (0, topics.first_leader_epoch(topic.name))
                is_new = leader in reported and is_first and key not in known
                if not (is_new or is_final(known.get(key), registration)):
                    self.stale.append(key)
            yield

    def check_changed(self, changed: Iterable[PartitionKey]) -> Generator[None, None, bool]:
        """Validates only the positions in `changed`. This is a faster alternative to `check_all`, and requires that the
        topics have not changed.

        Returns False in two cases, and the caller must then run `check_all`:

        - The previous check left some partition without a valid position.
        - One of the changed positions is missing or invalid.
        """
        if self.others:
            return False
        for key in changed:
            position = self._reported.get(self.leaders.get(key, -1), {}).get(key)
            if position is None or position.leader_epoch != self.valid[key].leader_epoch:
                return False
            self.valid[key] = position
            yield
        return True
