"""Finds the topics that match the regular expressions in members' subscriptions.

A search runs in the background, in slices of equal work. It covers all expressions of a group, so that the group's
members rebalance only once. It is repeated when there is a new expression, after topics are created, and periodically.
A member's request starts the search, and topics that this member may not describe are left out. Counterparts:
TopicRegexResolver, maybeUpdateRegularExpressions of GroupMetadataManager.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate
from typing import Final

from broker.coordinator.groups.consumer import records
from broker.coordinator.groups.consumer.consumer_group import NOT_RESOLVED, ConsumerGroup
from broker.coordinator.groups.modern.modern_group import ReferenceCounts
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers, TimerKey
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.patterns.re2 import compile_re2
from protocol.patterns.syntax import PatternError

logger = logging.getLogger(__name__)

type Hidden = Callable[[Iterable[str]], frozenset[str]]
"""A function that takes topic names, and returns those that the request's sender is not allowed to describe."""

WORK_PER_SLICE: Final = 5000
"""The length of a slice, in the units of `Pattern.match_in_steps`. It takes a few milliseconds with any pattern."""
COMPILING_WORK: Final = 10
"""The work of compiling a pattern, for each of its states."""
REFRESH_MIN_MS: Final = 10_000
"""The minimum time between two searches for the topics that match a group's regular expressions.

This limit applies only to searches that are triggered by a new topic.
"""


class PatternSearches:
    def __init__(
        self,
        groups: Mapping[str, ConsumerGroup],
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
    ) -> None:
        self._groups = groups
        self._topics = topics
        self._settings = settings
        self._timers = timers
        self._running: set[str] = set()
        """The ids of the groups whose regular expressions are being matched against the topic names."""

    def check(self, group: ConsumerGroup, pattern: str) -> None:
        """Validates a subscription's regular expression. Raises ApiError if it is invalid."""
        if pattern and pattern not in group.pattern_subscribers:
            try:
                compile_re2(pattern)
            except PatternError as error:
                raise ApiError(
                    ErrorCode.INVALID_REGULAR_EXPRESSION,
                    f"SubscribedTopicRegex `{pattern}` is not a valid regular expression: {error}.",
                ) from error

    def begin_if_due(self, group: ConsumerGroup, pattern: str, hidden: Hidden, now_ms: int) -> None:
        """Starts matching the group's regular expressions against all topics, if an expression is new or a refresh is
        due.

        `pattern` is the expression of the member that sent the request, or empty if that member has none.
        """
        group_id = group.group_id
        is_needed = bool(pattern or group.pattern_subscribers) and group_id not in self._running
        if is_needed and ((pattern and pattern not in group.patterns) or self._is_due(group, now_ms)):
            self._running.add(group_id)
            # The records of the request come first.
            self._timers.schedule(_key(group_id), 0, lambda now_ms: self._begin(group_id, hidden, now_ms))

    def _is_due(self, group: ConsumerGroup, now_ms: int) -> bool:
        if not group.pattern_subscribers.keys() <= group.patterns.keys():
            return True
        last = next(iter(group.patterns.values()), NOT_RESOLVED)
        age_ms = now_ms - last.resolved_ms
        if age_ms < 0 or age_ms > self._settings.pattern_refresh_interval_ms:
            return True
        return age_ms > REFRESH_MIN_MS and last.metadata_offset < self._topics.created_offset

    def _begin(self, group_id: str, hidden: Hidden, now_ms: int) -> CoordinatorResult[None]:
        group = self._groups.get(group_id)
        texts = [] if group is None else list(group.pattern_subscribers)
        search = _Search(texts, list(self._topics.image.by_name), self._topics.offset)

        def search_next_slice(now_ms: int) -> CoordinatorResult[None]:
            if search.scan_next():
                self._timers.schedule(_key(group_id), 0, search_next_slice)
                return NOTHING
            self._running.discard(group_id)
            return self._record(group_id, search, hidden, now_ms)

        return search_next_slice(now_ms)

    def _record(self, group_id: str, search: _Search, hidden: Hidden, now_ms: int) -> CoordinatorResult[None]:
        """Stores the topics that a finished search has matched, and bumps the group epoch if the matches have
        changed.
        """
        group = self._groups.get(group_id)
        if group is None:
            return NOTHING
        unseen = hidden(frozenset().union(*search.found.values()))
        new: list[CoordinatorRecord] = []
        names = ReferenceCounts(group.subscribers)
        is_new = False
        for text, matched in search.found.items():
            if text not in group.pattern_subscribers:
                continue  # The last member that had it has left.
            topics, before = matched - unseen, group.patterns.get(text, NOT_RESOLVED).topics
            new.append(records.pattern_record(group_id, text, topics, search.metadata_offset, now_ms))
            # A subscription to a new pattern has not bumped the epoch yet, so even an empty result may have to.
            is_new |= topics != before or (text not in group.patterns and self._has_given_up_topics(group, text))
            names.add(topics)
            names.remove(before)
        metadata_hash = group.hash_of(frozenset(names), self._topics)
        if is_new or metadata_hash != group.metadata_hash:
            new.append(records.epoch_record(group_id, group.epoch + 1, metadata_hash))
        return CoordinatorResult(None, new)

    def _has_given_up_topics(self, group: ConsumerGroup, pattern: str) -> bool:
        """Whether the target assignment gives a member with this pattern a topic that it does not name."""
        members = (each for each in group.members.values() if each.pattern == pattern)
        return any(set(group.target.get(each.member_id, ())) - self._topics.ids(each.topics) for each in members)


class _Search:
    """One incremental scan that matches all topic names against a group's patterns."""

    def __init__(self, texts: Iterable[str], names: Sequence[str], metadata_offset: int) -> None:
        self.metadata_offset = metadata_offset
        self.found: dict[str, set[str]] = {text: set() for text in texts}
        self._steps = self._match_all(names)

    def scan_next(self) -> bool:
        """Does the next slice of the work, which may end in the middle of a name. Returns whether more may remain."""
        return any(work >= WORK_PER_SLICE for work in accumulate(self._steps))

    def _match_all(self, names: Sequence[str]) -> Iterator[int]:
        for text, found in self.found.items():
            try:
                pattern = compile_re2(text)
            except PatternError as error:  # Another release accepted this pattern.
                logger.warning("nothing matches the pattern %r: %s", text, error)
                continue
            yield pattern.size * COMPILING_WORK
            for name in names:
                if (yield from pattern.match_in_steps(name)):
                    found.add(name)


def _key(group_id: str) -> TimerKey:
    return "consumer-patterns", group_id
