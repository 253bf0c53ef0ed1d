"""The positions that the brokers have reported for a cut, and which of them count. Pure."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator, Mapping

from broker.backup.draft import is_final
from broker.backup.messages import Position, Reply
from broker.metadata.image import TopicsImage
from storage.backup.points import PartitionBackup, PartitionKey


class CutPositions:
    """Its long methods yield wherever they can be interrupted."""

    def __init__(self) -> None:
        self.digests: dict[int, bytes] = {}
        """Those of the reports. A broker that still has the same sends only its changes."""
        self._reported: dict[int, dict[PartitionKey, Position]] = {}
        self.valid: dict[PartitionKey, Position] = {}
        self.leaders: dict[PartitionKey, int] = {}
        self.others: list[PartitionKey] = []
        self.stale: list[PartitionKey] = []
        """The others, without those that are known to have no further records."""

    def receive(self, replies: Mapping[int, Reply]) -> Generator[None, None, set[PartitionKey]]:
        """Returns the partitions for which some broker's report has changed."""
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
        """`known` are the partitions of the latest point."""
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
        """Does the same as `check_all` for unchanged topics, if all partitions had valid positions and still have.
        Otherwise it returns False, and `check_all` must follow."""
        if self.others:
            return False
        for key in changed:
            position = self._reported.get(self.leaders.get(key, -1), {}).get(key)
            if position is None or position.leader_epoch != self.valid[key].leader_epoch:
                return False
            self.valid[key] = position
            yield
        return True
