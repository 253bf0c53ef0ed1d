"""The steps of the calls that wait for a running group, or disturb it: rebalances, expiries and redeliveries.

A fetch does not name its group, only its client id. So a partition counts as read by a group if it was fetched under
the client id of the member that owns it. That proves nothing if another reader has the same client id and topic. The
calls raise an error if that reader is a running group, and cannot detect any other. Share groups do name themselves in
their fetches.

A paused partition is not fetched, and the protocol does not show the pause. So the calls skip a stream job's own
changelogs, and a test can name the topics to wait for.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from typing import Final

from .arguments import check_arguments
from .errors import BrokerError, describe_missing
from .members import Member
from .messages import CloseQueue, Fetched, Fetches, Membership, PastMembers, Record
from .queries import Queries
from .waiting import Deadline, Steps

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

Offsets = dict[tuple[str, int], int]
TopicNames = list[str] | tuple[str, ...] | set[str] | None

TIMEOUT_S: Final = 30.0
"""The default timeout. Several classic members can need three rounds of heartbeats, which take three seconds each."""
_POLLING_ADVICE: Final = (
    "A consumer joins and fetches only while it is polled; if the test polls it, pass meanwhile=. It skips paused "
    "partitions; if it pauses a topic, name its other topics with topics=. A killed or static member stays in its "
    "group until its session times out, or expire(wait=False)"
)


class RunningGroup:
    @check_arguments
    def __init__(
        self, group: str, topics: TopicNames, timeout: float, queries: Queries, nodes: Callable[[], list[Member]]
    ) -> None:
        """Prepares one call. `nodes` returns all nodes, running or not."""
        if topics is not None and not (topics and all(isinstance(each, str) for each in topics)):
            raise ValueError(f"topics takes the names of one or more topics, not {topics!r}")
        self._name = group
        self._chosen_topics = topics
        self._deadline = Deadline(timeout)
        self._queries = queries
        self._nodes = nodes
        self._all: dict[str, Membership] = {}
        """All groups, as of the last check."""

    @check_arguments
    def until_reading(self, members: int) -> Steps[None]:
        yield from self._until(lambda: self._unsettled(members) or self._unfetched())

    @check_arguments
    def rebalance(self, wait: bool) -> Steps[None]:
        yield from self._until(self._unsettled)
        before = self._group
        if wait:
            self._check_client_ids()
        self._queries.rebalance(self._name)
        if wait:
            yield from self._until_back(before)

    @check_arguments
    def expire(self, wait: bool) -> Steps[None]:
        yield from self._until(self._absent)
        before = self._group
        if wait:
            self._check_client_ids()
        self._expire({})
        if wait:
            yield from self._until_back(before, "For members that are stopped or busy, pass wait=False. ")

    @check_arguments
    def redeliver(self, since: Record | None) -> Steps[None]:
        yield from self._until(self._unsettled)
        before = self._group
        self._check_client_ids()
        began = self._find_starts()
        # Offsets only go back. An offset after the one at which the group would resume would skip records.
        resumes = began | {key: offset for key, offset in self._queries.committed(self._name).items() if offset >= 0}
        wanted = began if since is None else self._start_at(since)
        starts = {key: min(offset, resumes[key]) for key, offset in wanted.items() if key in resumes}
        ends = {(topic, end.partition): end for topic in before.topics for end in self._queries.ends(topic)}
        starts = {key: max(offset, ends[key].start_offset) for key, offset in starts.items()}
        repeated = {key: offset for key, offset in starts.items() if offset < ends[key].high_watermark}
        if not repeated:
            raise BrokerError(f"group {self._name} has read no records that could be delivered again")
        expired_s = self._expire(starts)
        yield from self._until_back(before)

        def not_repeated() -> str | None:
            fetched = self._lowest_fetched(expired_s, {member.client_id for member in self._group.members})
            missing = [key for key, offset in repeated.items() if fetched.get(key, offset + 1) > offset]
            places = ", ".join(f"offset {repeated[key]} of {_list([key])}" for key in sorted(missing))
            return f"group {self._name} has not fetched {places} again" if missing else None

        yield from self._deadline.until(not_repeated, "Does it seek to positions of its own?")

    @property
    def _group(self) -> Membership:
        return self._all[self._name]

    @property
    def _topics(self) -> set[str]:
        """The topics that the group is expected to fetch."""
        if self._chosen_topics is not None:
            return set(self._chosen_topics)
        assigned = {topic for member in self._group.members for topic, _ in member.partitions}
        return assigned.union(self._group.topics).difference(self._group.changelogs)

    def _until(self, find_problem: Callable[[], str | None], advice: str = "") -> Steps[None]:
        return self._deadline.until(find_problem, advice + _POLLING_ADVICE)

    def _until_back(self, before: Membership, advice: str = "") -> Steps[None]:
        """Waits until the group reads again, with as many members as before."""

        def find_problem() -> str | None:
            problem = self._unsettled(len(before.members))
            if not problem and self._group.changed_s <= before.changed_s:
                return f"group {self._name} has not rebalanced"
            return problem or self._unfetched()

        return self._until(find_problem, advice)

    def _expire(self, offsets: Offsets) -> float:
        expired_s = self._queries.expire(self._name, offsets)
        for node in self._running() if self._group.is_queue else ():
            node.process.ask(CloseQueue(self._name))
        return expired_s

    # What is missing.

    def _absent(self, members: int = 1) -> str | None:
        self._all = self._queries.memberships()
        if self._name not in self._all:
            return describe_missing("group", self._name, list(self._all))
        count = len(self._group.members)
        return f"group {self._name} has {count} of {members} member(s)" if count < members else None

    def _unsettled(self, members: int = 1) -> str | None:
        if problem := self._absent(members):
            return problem
        group = self._group
        assigned = {each for member in group.members for each in member.partitions}
        # A topic that does not exist yet, such as one for retries, does not keep the group from reading its others.
        for topic in (topic for topic, count in group.topics.items() if not count):
            if topic in (existing := self._queries.topics()):
                return f"group {self._name} has not discovered topic {topic}"
            if not assigned:
                return f"group {self._name} cannot read: {describe_missing('topic', topic, existing)}"
        if not group.is_stable:
            return f"group {self._name} is still rebalancing"
        for topic in sorted(self._chosen_topics or ()):
            if topic not in group.topics:
                return f"group {self._name} does not subscribe to topic {topic}"
            if not group.topics[topic]:
                return f"group {self._name} cannot read: {describe_missing('topic', topic, self._queries.topics())}"
        subscribed = {(topic, index) for topic, count in group.topics.items() for index in range(count)}
        if subscribed - assigned or not assigned:
            return f"group {self._name} has not assigned {_list(subscribed - assigned) or 'any partitions'}"
        return None

    def _unfetched(self) -> str | None:
        self._check_client_ids()
        fetches = self._fetches(self._group.changed_s)
        fetched = {(each.reader, each.topic, each.partition) for each in fetches if each.is_connected}
        topics = self._topics
        for member in self._group.members:
            reader = self._name if self._group.is_queue else member.client_id
            expected = [(topic, partition) for topic, partition in member.partitions if topic in topics]
            if missing := [each for each in expected if (reader, *each) not in fetched]:
                return f"client {member.client_id} of group {self._name} has not fetched {_list(missing)}"
        return None

    def _check_client_ids(self) -> None:
        own = self._group
        for other in self._all.values():
            if other is own or own.is_queue or other.is_queue:
                continue
            client_ids = {each.client_id for each in own.members} & {each.client_id for each in other.members}
            if client_ids and (topics := self._topics & other.topics.keys()):
                raise BrokerError(
                    f"groups {own.group} and {other.group} both read topic {min(topics)} with the client id "
                    f"{min(client_ids)}, so their fetches cannot be told apart. Give each group a client id of its own"
                )

    # What the group has read.

    def _start_at(self, record: Record) -> Offsets:
        if record.partition >= self._group.topics.get(record.topic, 0):
            raise BrokerError(f"group {self._name} does not read {_list([(record.topic, record.partition)])}")
        if record.topic not in self._topics:
            raise BrokerError(f"to deliver a record of topic {record.topic} again, name that topic in topics=")
        return {(record.topic, record.partition): record.offset}

    def _find_starts(self) -> Offsets:
        """Returns the lowest offsets that the group has fetched in this test."""
        if any(node.process.has_stopped or node.process.is_paused for node in self._nodes()):
            # That node's part of the history is missing, and too many records are better than too few.
            assigned = [each for member in self._group.members for each in member.partitions]
            topics = self._topics
            return {(topic, partition): 0 for topic, partition in assigned if topic in topics}
        pasts = [node.process.ask(PastMembers(self._name), dict[str, float]) for node in self._running()]
        joined = [(client_id, since_s) for past in pasts for client_id, since_s in past.items()]
        return self._lowest_fetched(min(since_s for _, since_s in joined), {client_id for client_id, _ in joined})

    def _lowest_fetched(self, since_s: float, client_ids: Collection[str]) -> Offsets:
        group, topics = self._group, self._topics
        readers = {self._name} if group.is_queue else client_ids
        lowest: Offsets = {}
        for each in self._fetches(since_s):
            if each.reader in readers and each.topic in topics and group.topics.get(each.topic):
                key = each.topic, each.partition
                lowest[key] = min(each.lowest_offset, lowest.get(key, each.lowest_offset))
        return lowest

    def _fetches(self, since_s: float) -> list[Fetched]:
        found = [each for node in self._running() for each in node.process.ask(Fetches(since_s), list[Fetched])]
        return [each for each in found if each.is_queue == self._group.is_queue]

    def _running(self) -> list[Member]:
        return [node for node in self._nodes() if node.process.is_running and not node.process.is_paused]


def _list(partitions: Iterable[tuple[str, int]]) -> str:
    return ", ".join(f"{topic}-{partition}" for topic, partition in sorted(partitions))
