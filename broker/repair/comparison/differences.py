"""Stores the offsets at which this broker's replicas are proven to differ from other replicas. Each such *difference*
is checked again until it is resolved.

Only one offset is stored per partition, although later offsets may differ too. So a difference is resolved in two
steps:

1. The records at the stored offset match again. From then on, `Difference.is_ending` is True.
2. The rest of the log is compared with every other replica, and matches too. This step waits for replicas that are down
   or out of sync.

A record that cannot be read does not count as a match. So a difference stays unresolved in these cases:

- A broker with one of the differing records is down.
- Retention has removed the record from one replica, but another replica still has its differing record.
"""

from __future__ import annotations

import asyncio
import heapq
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.repair.comparison.exchange import Exchange, NoComparisonError, Pace, build_query
from broker.repair.comparison.messages import CompareReplicas, Query, QueryKind, Result
from broker.repair.comparison.responder import RANGE_BYTES, Responder
from broker.repair.comparison.rules import Proof, is_difference, mark_removed, update_hashes
from broker.repair.comparison.search import Search
from broker.repair.history import Choice, Difference, HistoryFile, merge_choices
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.ids import TopicPartition, Uuid

Proofs = Mapping[Replica, Mapping[int, Proof]]
"""Proofs that this broker's replicas have different records than the replicas on other brokers. Maps local replica ->
the other broker's id -> proof.
"""

CHECKS_AT_ONCE: Final = 20
"""How many stored differences between replicas one call of `check_some` may recheck. Rechecking a difference reads up
to three batches on each replica.
"""
SEARCH_BYTES: Final = 32 << 20
"""The approximate number of log bytes that one call of `search_some` compares, per remote broker. The call then saves
its progress and returns."""
REPORT_VALID_S: Final = 60.0
"""How long a report stays valid after another broker has reported differing records. The brokers with the differing
replicas repeat the report each time that they check the difference."""


class _Report(NamedTuple):
    offset: int
    until_s: float


class Differences:
    def __init__(
        self,
        manager: ReplicaManager,
        responder: Responder,
        history: HistoryFile,
        on_change: Callable[[], None],
        pace: Pace,
    ) -> None:
        self._manager = manager
        self._responder = responder
        self._history = history
        self._on_change = on_change
        self._pace = pace
        self._own_id = manager.fetchers.settings.broker_id
        self._suspects: dict[Replica, int] = {}
        """The suspected differences between replicas, which this broker has yet to confirm. Maps a local replica to the
        offset at which differing records were seen, either by another broker or during a repair."""
        self._reports: dict[Replica, _Report] = {}
        """Other brokers' reports of differing records, for offsets that this broker has only in tiered storage.

        For example, brokers 1 and 2 report that their records at offset 100 differ. This broker no longer has offset
        100 on its disk, and cannot compare its own record. But that record must differ from at least one of the two
        reported records. So this broker treats its own replica as differing too.
        """
        self._checked_epochs: dict[str, int] = {}
        """Maps a partition's name to its partition epoch at the time when its stored difference was last checked."""
        self._searched_s: dict[str, float] = {}
        """Maps a partition's name to the time when `search_some` last compared its replicas."""
        self._lock = asyncio.Lock()
        self._is_unsaved = False

    @property
    def _stored(self) -> dict[str, Difference]:
        """The stored differences between replicas, by partition name, in the order in which they will be checked."""
        return self._history.content.differences

    def _find(self, replica: Replica) -> Difference | None:
        known = self._stored.get(str(replica.topic_partition))
        return known if known is not None and known.topic_id == replica.topic_id else None

    def _find_offset(self, replica: Replica | None) -> int | None:
        """Returns the offset at which the replica's records are known to differ from another replica's, or None."""
        known = None if replica is None else self._find(replica)
        return None if known is None or known.is_ending else known.offset

    def list_known_or_suspected(self, name: TopicPartition, topic_id: Uuid) -> list[int]:
        """Returns the offsets at which this broker's replica differs or may differ from other replicas.

        When two replicas match again at the offset where they differed, their later records still have to be compared.
        Until that comparison ends, the list also includes the next offset to compare.
        """
        known, replica = self._stored.get(str(name)), self._manager.find_by_id(topic_id, name.partition)
        offsets = [self._suspects[replica]] if replica in self._suspects else []
        if replica in self._reports:
            offsets.append(self._reports[replica].offset)
        if known is not None and known.topic_id == topic_id:
            offsets += [known.offset, *known.search_offsets.values()]
        return offsets

    def suspect(self, replica: Replica, offset: int) -> None:
        if self._find_offset(replica) is None:
            self._suspects[replica] = offset
            if replica.log.is_remote(offset):
                self._reports[replica] = _Report(offset, self._manager.clock.monotonic() + REPORT_VALID_S)

    def mark_removed_records(self, queries: Sequence[Query], results: Sequence[Result]) -> list[Result]:
        """Returns a copy of `results`, with `RemovedRecord` for each differing record that this broker no longer has.

        `results` lists this broker's answers to `queries`, in the same order. An answer becomes `RemovedRecord` under
        two conditions:

        - This broker's record at the queried offset was known to differ from another replica's record.
        - Retention or compaction has since removed this broker's record.
        """
        find = self._manager.find_by_id
        return [
            mark_removed(result, query.start_offset, self._find_offset(find(query.topic_id, query.partition)))
            if query.kind is QueryKind.DIFFERENT_RECORD
            else result
            for query, result in zip(queries, results, strict=True)
        ]

    async def note_copy(self, topic_id: Uuid, partition: int) -> None:
        """Call this after the partition's local log has been replaced with a copy of the leader's log.

        If the old log was known to differ from another replica, this starts comparing the new log with all other
        replicas. The comparison begins at the differing offset. The difference is resolved only if that comparison
        finds no other differing record.
        """
        async with self._lock:
            replica = self._manager.find_by_id(topic_id, partition)
            if replica is not None and (known := self._find(replica)) is not None:
                self._begin_search(replica, known)
                await self._save()

    async def note_choice(self, choice: Choice) -> None:
        async with self._lock:
            self._add_choice(choice)
            await self._save()

    def _add_choice(self, choice: Choice) -> None:
        history = self._history.content
        choices = merge_choices([*history.choices, choice], self._manager.has_topic)
        self._is_unsaved |= choices != history.choices
        history.choices = choices

    async def add(self, proofs: Proofs) -> None:
        """Stores newly proven differences between this broker's replicas and other brokers' replicas.

        For a limited number of the new differences, this method also reads the differing record from every replica.
        That shows which replicas agree with each other.

        Only one difference is stored per partition. A stored difference is kept for as long as the records at its
        offset differ, because the difference may involve a broker that is unreachable now.
        """
        if not proofs:
            return
        async with self._lock:
            await self._add(proofs)

    async def _add(self, proofs: Proofs) -> None:
        new = {each: self._describe(each, found) for each, found in proofs.items() if self._find_offset(each) is None}
        for difference in new.values():
            self._set(difference)
        await self._save()
        await self._check(dict(islice(new.items(), CHECKS_AT_ONCE)))
        await self._save()

    async def check_some(self) -> None:
        """Rechecks a limited number of the known and suspected differences between replicas. Call this periodically."""
        now_s = self._manager.clock.monotonic()
        self._reports = {replica: each for replica, each in self._reports.items() if now_s < each.until_s}
        if not (self._stored or self._suspects or self._is_unsaved):
            return
        async with self._lock:
            due = {}
            for name in self._choose_due():
                known = self._stored[name] = self._stored.pop(name)
                self._checked_epochs[name] = self._find_partition_epoch(known)
                if (replica := self._manager.find_by_id(known.topic_id, known.partition)) is not None:
                    if not known.is_ending:
                        due[replica] = known
                elif self._is_replica_gone(known):
                    self._remove(known)
            await self._check(due)
            suspects = dict(islice(self._suspects.items(), CHECKS_AT_ONCE))
            await self._check(
                {each: self._new(each, at, {}) for each, at in suspects.items() if self._find_offset(each) is None}
            )
            for replica in suspects:
                del self._suspects[replica]  # Only now, so that the cleaner does not start during the check.
            await self._save()

    def _choose_due(self) -> list[str]:
        """Returns the names of the partitions whose stored difference should be rechecked now.

        Partitions whose metadata has changed since their last check come first. Replacing a replica with a fresh copy
        changes the ISR, so a metadata change can mean that the difference is gone.
        """
        epochs = self._checked_epochs
        changed = (name for name, each in self._stored.items() if epochs.get(name) != self._find_partition_epoch(each))
        return list(dict.fromkeys([*islice(changed, CHECKS_AT_ONCE), *islice(self._stored, CHECKS_AT_ONCE)]))

    def _find_partition_epoch(self, known: Difference) -> int:
        replica = self._manager.find_by_id(known.topic_id, known.partition)
        return -1 if replica is None else replica.state.partition_epoch

    def _is_replica_gone(self, known: Difference) -> bool:
        """Whether this broker has deleted its replica of the partition that `known` refers to.

        `known` is a stored difference between the partition's replicas. A replica that is offline or not loaded yet
        does not count as deleted.
        """
        manager, name = self._manager, TopicPartition(known.topic, known.partition)
        if manager.find(*name) is not None:
            return True  # The topic was created again.
        is_on_disk = name in manager.directories.logs or manager.offline_topic_id(name) == known.topic_id
        return not is_on_disk and not manager.is_assigned(known.topic_id, known.partition)

    def _new(self, replica: Replica, offset: int, hashes: dict[int, int]) -> Difference:
        if (ending := self._find(replica)) is not None:
            return replace(ending, offset=offset, hashes=hashes, search_end=None)
        return Difference(*replica.topic_partition, replica.topic_id, offset, hashes, self._manager.clock.wall_ms())

    def _describe(self, replica: Replica, proofs: Mapping[int, Proof]) -> Difference:
        first = min(proofs.values())
        others = {broker_id: each.other_hash for broker_id, each in proofs.items() if each.offset == first.offset}
        return self._new(replica, first.offset, {self._own_id: first.own_hash, **others})

    async def _check(self, due: Mapping[Replica, Difference]) -> None:
        """Checks whether replicas that were found to differ still differ.

        For each difference in `due`, this reads the record at the differing offset from all replicas. It then updates
        the stored hashes of those records.

        If the records now match, later records may still differ. So this starts comparing the rest of the log, and the
        difference counts as resolved only after that comparison.
        """
        if not due:
            return
        results = await self._read_records(due)
        for replica, known in due.items():
            registration = self._manager.registration(replica)
            if registration is None or replica.is_stopped or self._own_id not in registration.replicas:
                continue  # The difference must outlast the replica, whose log is set aside because of it.
            hashes = update_hashes(known.hashes, registration.replicas, known.offset, results[replica])
            if is_difference(hashes, self._own_id):
                self._set(replace(known, hashes=hashes))
            elif known.hashes:
                if hashes:  # A reassignment or a new disk chooses a side too.
                    self._add_choice(Choice(known.topic_id, known.partition, registration.leader_epoch))
                self._begin_search(replica, known)

    async def _read_records(self, due: Mapping[Replica, Difference]) -> dict[Replica, dict[int, Result]]:
        queries = {
            replica: build_query(
                replica, QueryKind.DIFFERENT_RECORD if each.hashes else QueryKind.RECORDS, each.offset, each.offset + 1
            )
            for replica, each in due.items()
        }
        results: dict[Replica, dict[int, Result]] = {each: {} for each in due}

        async def ask(broker_id: int, replicas: Sequence[Replica]) -> None:
            with suppress(NoComparisonError):
                found = await self._ask(broker_id, [queries[each] for each in replicas])
                for replica, result in zip(replicas, found, strict=True):
                    results[replica][broker_id] = result

        await asyncio.gather(*(ask(*each) for each in self._group_by_broker(due).items()))
        return results

    async def _ask(self, broker_id: int, queries: list[Query]) -> list[Result]:
        if broker_id == self._own_id:
            return self.mark_removed_records(queries, await self._responder.read(queries))
        with closing(Exchange(self._manager, self._responder, broker_id)) as exchange:
            return await exchange.ask(CompareReplicas(queries))

    def _begin_search(self, replica: Replica, known: Difference) -> None:
        peers = (each for each in replica.state.replicas if each != self._own_id)
        offsets = {each: min(known.offset, known.search_offsets.get(each, known.offset)) for each in peers}
        self._set(replace(known, search_end=replica.log.log_end_offset, search_offsets=offsets))

    async def search_some(self) -> None:
        """Continues comparing the logs of replicas that used to differ, and now seem to match. Call this periodically.

        When two replicas match again at the offset where they differed, they may still differ at a later offset. So the
        rest of their logs is compared before the difference is removed.
        """
        ending = {
            replica: each
            for each in self._stored.values()
            if each.is_ending and (replica := self._manager.find_by_id(each.topic_id, each.partition)) is not None
        }
        if not ending:
            return
        due = heapq.nsmallest(CHECKS_AT_ONCE, ending, key=lambda each: self._searched_s.get(ending[each].name, 0.0))
        self._searched_s.update((ending[each].name, self._manager.clock.monotonic()) for each in due)
        offsets: dict[Replica, dict[int, int]] = {each: {} for each in due}
        proofs: dict[Replica, dict[int, Proof]] = defaultdict(dict)
        max_bytes = max(SEARCH_BYTES // len(due), RANGE_BYTES)
        for broker_id, replicas in self._group_by_broker(due).items():
            rests = {each: rest for each in replicas if (rest := _find_rest(each, ending[each], broker_id))}
            ends = {each: min(rest.stop, each.log.high_watermark) for each, rest in rests.items()}
            searches = {each: Search([range(rests[each].start, ends[each])], max_bytes=max_bytes) for each in rests}
            with closing(Exchange(self._manager, self._responder, broker_id)) as exchange:
                await exchange.run(searches, self._pace)
            for replica, search in searches.items():
                if search.proof is not None:
                    proofs[replica][broker_id] = search.proof
                if (offset := search.find_next_offset(rests[replica], ends[replica])) is not None:
                    offsets[replica][broker_id] = offset
        async with self._lock:
            current = [each for each in due if not each.is_stopped and self._find(each) == ending[each]]
            for replica in current:
                if offsets[replica]:
                    self._set(replace(ending[replica], search_offsets=offsets[replica]))
                else:
                    self._remove(ending[replica])
            await self._add({each: proofs[each] for each in current if each in proofs})

    def _group_by_broker(self, replicas: Iterable[Replica]) -> dict[int, list[Replica]]:
        groups = defaultdict(list)
        for replica in replicas:
            if (registration := self._manager.registration(replica)) is not None:
                for broker_id in registration.replicas:
                    groups[broker_id].append(replica)
        return groups

    def _set(self, difference: Difference) -> None:
        self._is_unsaved |= self._stored.get(difference.name) != difference
        self._stored[difference.name] = difference

    def _remove(self, difference: Difference) -> None:
        self._is_unsaved = True
        del self._stored[difference.name]
        self._checked_epochs.pop(difference.name, None)
        self._searched_s.pop(difference.name, None)

    async def _save(self) -> None:
        """Writes the known differences between replicas to the history file, if they have changed. A write that fails,
        for example on a full disk, is retried at the next check.
        """
        if self._is_unsaved:
            self._on_change()
            self._is_unsaved = not await self._history.store()


def _find_rest(replica: Replica, ending: Difference, broker_id: int) -> range:
    """Returns the offsets of this replica that must still be compared with the replica on broker `broker_id`.

    The two replicas once had different records at some offset, and now match there. `ending` is the stored `Difference`
    for that offset. The difference is resolved only when the later records match too.

    The range is empty if the comparison with that broker is complete. It is also empty if that broker did not yet have
    a replica when the comparison began.
    """
    if ending.search_end is None or broker_id not in ending.search_offsets:
        return range(0)
    log = replica.log
    start_offset = max(ending.search_offsets[broker_id], log.local_start_offset)
    return range(start_offset, min(ending.search_end, log.log_end_offset))
