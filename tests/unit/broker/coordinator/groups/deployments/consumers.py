"""Consumer processes that behave as the stock clients do, with `auto.offset.reset=latest`.

Each call of `poll` takes one step, so the requests of different processes interleave.
"""

from __future__ import annotations

import re
from collections import defaultdict
from typing import NamedTuple

from broker.coordinator.groups.group import ClientInfo
from protocol.errors import ErrorCode
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.messages.offset_commit import OffsetCommitRequest
from protocol.versioned import decode_versioned, encode_versioned
from tests.unit.broker.coordinator.groups.bench import GROUP, HOST, is_parked, now

COOPERATIVE = "cooperative-sticky"
RETRIABLE = (ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)


class Library(NamedTuple):
    name: str
    join_version: int
    subscription_version: int
    assigns_from_cache: bool = False
    """Whether a leader assigns without refreshing its metadata."""
    watches: bool = True
    """Whether a leader rejoins when it sees new partitions."""
    followers_watch: bool = False
    is_modern: bool = False
    """Whether it has cooperative rebalancing and the consumer protocol."""
    has_static_members: bool = True
    sticky_user_data: bytes | None = None
    no_pattern: str | None = None
    """What its join has in place of a pattern, in the consumer protocol."""
    commit_epoch: int | None = None
    """The leader epoch in all its commits, unless it knows the real ones."""
    needs_all_topics: bool = False
    """Whether a leader assigns nothing while a subscribed topic is missing."""
    tries_first_assignor: bool = False
    """Whether it first joins with only its first assignor, and ignores the response. That request is modelled only
    where it is rejected: members that are admitted twice can keep each other rebalancing, on any broker."""

    @property
    def validates_positions(self):
        return self.commit_epoch is None

    def choose_commit_epoch(self, position):
        return position.leader_epoch if self.commit_epoch is None else self.commit_epoch


JAVA = Library("java", 9, 3, assigns_from_cache=True, is_modern=True)
LIBRDKAFKA = Library("librdkafka", 5, 3, followers_watch=True, is_modern=True, sticky_user_data=b"own", no_pattern="")
AIOKAFKA = Library("aiokafka", 5, 0, assigns_from_cache=True, commit_epoch=-1, tries_first_assignor=True)
KAFKA_GO = Library("kafka-go", 1, 1, watches=False, has_static_members=False, commit_epoch=-1, needs_all_topics=True)
KAFKAJS = Library("kafkajs", 5, 0, watches=False, has_static_members=False, commit_epoch=-1)
SARAMA = Library("sarama", 5, 2, commit_epoch=0, needs_all_topics=True)
"""It sends epoch 0 in the commits of transactions. They are modelled as ordinary commits."""


class Settings(NamedTuple):
    library: Library = JAVA
    protocol: str = "classic"
    """`classic`, `consumer`, or `assign` for a consumer that is no member."""
    assignors: tuple[str, ...] = ("range",)
    server_assignor: str | None = None
    instance_id: str | None = None
    topics: tuple[str, ...] = ("t",)
    pattern: str | None = None
    """Replaces `topics`."""
    session_s: int = 10
    rebalance_s: int = 300
    metadata_age_s: int = 300
    offsets: str = "commit"
    """`commit`, `never`, or `elsewhere` for a consumer that stores its positions in a database."""
    backlog: int = 0
    """How many records of each partition it leaves unread."""


def by_topic(partitions):
    grouped = defaultdict(list)
    for topic, index in sorted(partitions):
        grouped[topic].append(index)
    return grouped


class Consumer:
    """What all consumers do: they read their partitions from the committed offsets, and commit."""

    def __init__(self, deployment, name, settings):
        self.deployment = deployment
        self.bench = deployment.bench
        self.name = name
        self.settings = settings
        self.member_id = ""
        self.epoch = -1
        self.positions = {}
        """The owned partitions. A position is None until the committed offset has arrived."""
        self.topic_ids = {}
        """The id of each partition's topic when it was assigned."""
        self.has_left = False
        self.may_be_removed = False
        """Whether it was paused, and has not heard from the coordinator since."""
        self._request = None
        self._heartbeat_due_s = 0
        self._commit_due_s = 0

    @property
    def interval_s(self):
        return self.settings.session_s // 3

    @property
    def topics(self):
        pattern = self.settings.pattern
        names = self.bench.image.topics.by_name
        return self.settings.topics if pattern is None else tuple(filter(re.compile(pattern).fullmatch, names))

    def poll(self):
        is_response_old = self.may_be_removed and self._request is not None
        if self._request is None:
            self._step()
        elif is_parked(self._request[0]):
            self.deployment.note_rebalance()  # A request that is never answered must fail the test too.
        if self._request is not None and not is_parked(self._request[0]):
            (answer, handle), self._request = self._request, None
            handle(now(answer))
        self.may_be_removed |= is_response_old

    def stop(self):
        self._commit()

    def _step(self):
        raise NotImplementedError

    def _send(self, answer, handle):
        self._request = answer, handle

    def _take(self, partitions):
        if self.positions.keys() - partitions:
            self._commit()
        if self.positions.keys() != partitions:
            self.deployment.note_rebalance()
        self.positions = {each: self.positions.get(each) for each in sorted(partitions)}
        self.topic_ids = {each: self.topic_ids.get(each) or self._find_topic_id(each) for each in partitions}
        self._commit_due_s = self.deployment.now_s + self.interval_s

    def _find_topic_id(self, partition):
        return self.deployment.records.find_topic_id(partition)

    def _consume(self):
        if unknown := [each for each, position in self.positions.items() if position is None]:
            self._send(self.bench.fetch(by_topic(unknown)), self._on_offsets)
        elif self.deployment.now_s >= self._commit_due_s:
            self._commit_due_s = self.deployment.now_s + self.interval_s
            read = self.deployment.records.read
            self.positions = {each: read(each, position, self.settings) for each, position in self.positions.items()}
            self._commit()

    def _on_offsets(self, response):
        for topic in () if response.error_code else response.topics:
            for each in topic.partitions:
                partition = topic.name, each.partition_index
                self.positions[partition] = self.deployment.records.begin(partition, each.committed_offset)

    def _commit(self):
        # The request's handler rejects unknown partitions, and adds the topic ids.
        known = {each: at for each, at in self.positions.items() if at is not None and self._find_topic_id(each)}
        if not known or self.settings.offsets != "commit":
            return
        request = OffsetCommitRequest(
            group_id=GROUP,
            generation_id_or_member_epoch=self.epoch,
            member_id=self.member_id,
            group_instance_id=self.settings.instance_id if self.member_id else None,
        )
        for (name, index), position in known.items():
            partition = OffsetCommitRequest.OffsetCommitRequestPartition(
                partition_index=index,
                committed_offset=position.offset,
                committed_leader_epoch=self.settings.library.choose_commit_epoch(position),
            )
            topic_id = self._find_topic_id((name, index))
            request.topics.append(
                OffsetCommitRequest.OffsetCommitRequestTopic(name=name, topic_id=topic_id, partitions=[partition])
            )
        self.deployment.records.on_commit(self, known, self.bench.coordinator.commit_offsets(request, 9))


class AssigningConsumer(Consumer):
    """Reads all partitions of its topics, and only stores its offsets in the group."""

    def _step(self):
        if not self.positions:
            self._take(self.deployment.list_partitions(self.topics))
        self._consume()


class ClassicProtocolConsumer(Consumer):
    def __init__(self, deployment, name, settings):
        super().__init__(deployment, name, settings)
        self._must_join = True
        self._joined = None
        """The JoinGroup response that its next SyncGroup follows."""
        self.watched = {}
        """The sizes of the topics for which it rejoins when they change."""
        self.join_answer = None
        self._joined_topics = set()
        self._refresh_metadata()

    def _refresh_metadata(self):
        self._sizes = {name: len(topic.partitions) for name, topic in self.bench.image.topics.by_name.items()}
        self._metadata_due_s = self.deployment.now_s + self.settings.metadata_age_s

    def stop(self):
        super().stop()
        if self.settings.instance_id is None and self.member_id:
            self.bench.leave((self.member_id, None))

    def resubscribe(self, settings):
        self.settings = settings
        self._must_join = True

    def _step(self):
        if self.deployment.now_s >= self._metadata_due_s:
            self._refresh_metadata()
            self._must_join |= set(self.topics) != self._joined_topics  # Its pattern matches other topics.
        if self._joined is not None:
            self._sync()
        elif self._must_join or any(self._sizes.get(name, 0) != size for name, size in self.watched.items()):
            self._join()
        elif self.deployment.now_s >= self._heartbeat_due_s or self.may_be_removed:
            self._heartbeat()
        else:
            self._consume()

    def _join(self):
        settings = self.settings
        is_cooperative = settings.assignors == (COOPERATIVE,)
        self._take({each for each in self.positions if is_cooperative and each[0] in self.topics})
        owned = [
            ConsumerProtocolSubscription.TopicPartition(topic=name, partitions=indexes)
            for name, indexes in by_topic(self.positions).items()
        ]
        subscription = ConsumerProtocolSubscription(topics=list(self.topics), owned_partitions=owned)
        metadata = encode_versioned(subscription, settings.library.subscription_version)
        self._must_join, self.watched, self._joined_topics = False, {}, set(self.topics)
        first, *others = protocols = [(name, metadata) for name in settings.assignors]
        if others and settings.library.tries_first_assignor and self.deployment.lacks_assignor(self, first[0]):
            self._send_join([first], lambda _: self._send_join(protocols, self._on_joined))
        else:
            self._send_join(protocols, self._on_joined)

    def _send_join(self, protocols, handle):
        settings, before = self.settings, self.deployment.find_progress()
        self.join_answer = self.bench.join(
            self.member_id,
            protocols=protocols,
            instance_id=settings.instance_id,
            session_ms=settings.session_s * 1000,
            rebalance_ms=settings.rebalance_s * 1000,
            version=settings.library.join_version,
            client_id=self.name,
        )
        has_started_rebalance = before is not None and self.deployment.find_progress() != before

        def check(response):
            is_rejected = response.error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
            assert not (is_rejected and has_started_rebalance), f"a rejected client starts a rebalance: {self.name}"
            handle(response)

        self._send(self.join_answer, check)

    def _on_joined(self, response):
        if response.error_code in (ErrorCode.NONE, ErrorCode.MEMBER_ID_REQUIRED):
            self.member_id = response.member_id
            self.deployment.by_member_id[self.member_id] = self
        if response.error_code:
            self._on_error(response.error_code)
        else:
            self.deployment.note_rebalance()
            assert response.protocol_name in self.settings.assignors
            self.epoch, self._joined = response.generation_id, response

    def _sync(self):
        joined, self._joined = self._joined, None
        library, assignments = self.settings.library, None
        if joined.leader == self.member_id:
            if not library.assigns_from_cache:
                self._refresh_metadata()
            members = {
                each.member_id: decode_versioned(ConsumerProtocolSubscription, each.metadata)[0]
                for each in joined.members
            }
            sizes = {name: self._sizes.get(name, 0) for each in members.values() for name in each.topics}
            self.watched = sizes if library.watches else {}
            if library.needs_all_topics and not all(sizes.values()):
                sizes = {}
            if not joined.skip_assignment:
                assignments = assign(joined.protocol_name, members, sizes, library)
        elif library.followers_watch:
            self.watched = {name: self._sizes.get(name, 0) for name in self.topics}
        name = joined.protocol_name if library.join_version >= 7 else None
        instance_id = self.settings.instance_id
        answer = self.bench.sync(self.member_id, self.epoch, assignments, instance_id=instance_id, protocol_name=name)
        self._send(answer, self._on_synced)

    def _on_synced(self, response):
        if response.error_code:
            self._on_error(response.error_code)
            return
        assignment, _ = decode_versioned(ConsumerProtocolAssignment, response.assignment)
        partitions = {(each.topic, index) for each in assignment.assigned_partitions for index in each.partitions}
        if any(topic not in self.topics for topic, _ in partitions):
            self._must_join = True
            return
        self._must_join |= bool(self.positions.keys() - partitions)  # The second round of a cooperative rebalance.
        self._take(partitions)
        self._heartbeat_due_s = self.deployment.now_s + self.interval_s
        self.may_be_removed = False

    def _heartbeat(self):
        error = self.bench.heartbeat(self.member_id, self.epoch, instance_id=self.settings.instance_id)
        if error in RETRIABLE:
            return
        self._heartbeat_due_s = self.deployment.now_s + self.interval_s
        if error == ErrorCode.UNKNOWN_MEMBER_ID:
            self.deployment.on_removed(self)
        if error:
            self._on_error(error)
        else:
            self.may_be_removed = False

    def _on_error(self, error):
        self._must_join = True
        if error in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION):
            self.positions, self.epoch = {}, -1
            self.member_id = "" if error == ErrorCode.UNKNOWN_MEMBER_ID else self.member_id
        elif error not in (*RETRIABLE, ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.MEMBER_ID_REQUIRED):
            self.deployment.on_fatal_error(self, ErrorCode(error))


def assign(assignor, members, sizes, library):
    """Returns a leader's assignments. The cooperative assignor leaves out the partitions that change their owner."""
    owners = {}
    if assignor == COOPERATIVE:
        for member_id, subscription in members.items():
            owners |= {(each.topic, n): member_id for each in subscription.owned_partitions for n in each.partitions}
    assigned = {member_id: [] for member_id in members}
    for topic, size in sizes.items():
        subscribers = sorted(member_id for member_id in members if topic in members[member_id].topics)
        for index in range(size):
            member_id = subscribers[index % len(subscribers)]
            if owners.get((topic, index), member_id) == member_id:
                assigned[member_id].append((topic, index))
    user_data = library.sticky_user_data if assignor == COOPERATIVE else None
    return {member_id: encode_assignment(partitions, user_data) for member_id, partitions in assigned.items()}


def encode_assignment(partitions, user_data):
    topics = [
        ConsumerProtocolAssignment.TopicPartition(topic=name, partitions=indexes)
        for name, indexes in by_topic(partitions).items()
    ]
    return encode_versioned(ConsumerProtocolAssignment(assigned_partitions=topics, user_data=user_data), 0)


class ConsumerProtocolConsumer(Consumer):
    interval_s = 5

    def __init__(self, deployment, name, settings):
        super().__init__(deployment, name, settings)
        self.member_id, self.epoch = name, 0
        deployment.by_member_id[name] = self
        self._is_full_due = True
        self._assigned_ids = {}

    def stop(self):
        super().stop()
        answer = self._send_heartbeat(-1 if self.settings.instance_id is None else -2)
        self.has_left = not is_parked(answer) and not now(answer).error_code

    def resubscribe(self, settings):
        self.settings = settings
        self._is_full_due = True

    def _step(self):
        if not (self._is_full_due or self.may_be_removed or self.deployment.now_s >= self._heartbeat_due_s):
            self._consume()
            return
        settings, fields = self.settings, {}
        if self._is_full_due:
            no_pattern = settings.library.no_pattern if self.epoch == 0 else ""
            fields = {
                "subscribed_topic_names": [] if settings.pattern else list(settings.topics),
                "subscribed_topic_regex": settings.pattern or no_pattern,
                "server_assignor": settings.server_assignor,
                "rebalance_timeout_ms": settings.rebalance_s * 1000,
                "topic_partitions": [
                    ConsumerGroupHeartbeatRequest.TopicPartitions(topic_id=self._assigned_ids[name], partitions=indexes)
                    for name, indexes in by_topic(self.positions).items()
                ],
            }
        self._is_full_due = False
        self._send(self._send_heartbeat(self.epoch, **fields), self._on_heartbeat)

    def _send_heartbeat(self, epoch, **fields):
        request = ConsumerGroupHeartbeatRequest(
            group_id=GROUP, member_id=self.name, member_epoch=epoch, instance_id=self.settings.instance_id, **fields
        )
        return self.bench.coordinator.consumer.heartbeat(ClientInfo(self.name, HOST, 1), request, lambda _: frozenset())

    def _on_heartbeat(self, response):
        error = response.error_code
        self._is_full_due |= bool(error)
        if error in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH):
            self.deployment.on_removed(self)
            self.positions, self.epoch = {}, 0
        elif error and error not in RETRIABLE:
            self.deployment.on_fatal_error(self, ErrorCode(error))
        if error:
            return
        self._heartbeat_due_s = self.deployment.now_s + self.interval_s
        self.may_be_removed = False
        if self.epoch != response.member_epoch:
            self.deployment.note_rebalance()
        self.epoch = response.member_epoch
        if response.assignment is not None:
            names = self.bench.topic_names
            assigned = {
                (names[each.topic_id], n) for each in response.assignment.topic_partitions for n in each.partitions
            }
            assigned = {each for each in assigned if each[0] in self.topics}
            ids = {names[each.topic_id]: each.topic_id for each in response.assignment.topic_partitions}
            kept = {each for each in self.positions if each in assigned and ids[each[0]] == self._assigned_ids[each[0]]}
            self._is_full_due |= not assigned == kept == self.positions.keys()  # It acknowledges the change.
            self._take(kept)
            self._assigned_ids = ids
            self._take(assigned)


CONSUMERS = {"classic": ClassicProtocolConsumer, "consumer": ConsumerProtocolConsumer, "assign": AssigningConsumer}
