"""A model of a source cluster, with logs that a real one would take weeks to get.

It answers the command's requests from memory. Between two requests it may write, compact, expire records, or fail.
"""

from dataclasses import dataclass, field
from types import SimpleNamespace

from client.addresses import Address
from client.client import Client
from client.configs import GROUP
from client.errors import UnreachableError, UnsupportedApiError
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.records.builder import build_batch, build_end_transaction_marker
from protocol.records.control import EndTransactionMarker
from protocol.records.record import Record

HOST = "source.invalid"
BROKERS = (1, 2)


@dataclass
class Batch:
    base: int
    end: int
    records: list
    options: dict
    is_commit: bool | None = None
    """Set for a marker."""
    is_aborted: bool = False

    def encode(self):
        if self.is_commit is not None:
            marker = EndTransactionMarker(self.is_commit, 3)
            return build_end_transaction_marker(marker, base_offset=self.base, **self.options)
        options = self.options if self.records else {**self.options, "max_timestamp": 1}
        return build_batch(self.records, base_offset=self.base, last_offset=self.end - 1, **options)


@dataclass
class Log:
    rng: object
    start: int = 0
    batches: list = field(default_factory=list)
    open: dict = field(default_factory=dict)
    """The batches of each producer's open transaction."""
    aborted: list = field(default_factory=list)
    epoch: int = 0
    leader: int = 1
    history: dict = field(default_factory=dict)
    """Every record that was ever committed."""
    stable_ms: dict = field(default_factory=dict)

    @property
    def end(self):
        return self.batches[-1].end if self.batches else self.start

    @property
    def stable_end(self):
        return min((each[0].base for each in self.open.values()), default=self.end)

    def committed(self):
        kept = (each for each in self.batches if not each.is_aborted and each.base < self.stable_end)
        return [record for each in kept for record in each.records if record.offset >= self.start]

    def write(self, now_ms, producer=None, pairs=None):
        rng = self.rng
        pairs = pairs or [
            (b"k%d" % rng.randrange(12), None if rng.random() < 0.15 else rng.randbytes(rng.choice((0, 9, 400))))
            for _ in range(rng.choice((1, 1, 3, 20)))
        ]
        is_appended = rng.random() < 0.2
        records = [
            Record(self.end + n, now_ms - (0 if is_appended else rng.randrange(999)), *pair, [("h", None)] * (n % 3))
            for n, pair in enumerate(pairs)
        ]
        options = {"compression": rng.randrange(5), "partition_leader_epoch": self.epoch}
        if is_appended:
            options["log_append_time"] = now_ms
        elif rng.random() < 0.1:
            options["max_timestamp"] = -1
        if producer is not None or rng.random() < 0.5:
            options |= {"producer_id": producer or 0, "producer_epoch": 0, "base_sequence": 0}
        batch = Batch(self.end, self.end + len(records), records, options | {"is_transactional": producer is not None})
        self.batches.append(batch)
        if producer is None:
            self.history |= {each.offset: each for each in records}
        else:
            self.open.setdefault(producer, []).append(batch)

    def end_transaction(self, producer, is_commit, now_ms):
        written = self.open.pop(producer)
        for each in written:
            each.is_aborted = not is_commit
            self.history |= {record.offset: record for record in each.records if is_commit}
        if not is_commit:
            self.aborted.append((producer, written[0].base, self.end))
        options = {"timestamp": now_ms, "producer_id": producer, "producer_epoch": 0}
        self.batches.append(
            Batch(self.end, self.end + 1, [], options | {"partition_leader_epoch": self.epoch}, is_commit)
        )

    def compact(self, tombstones_before_ms):
        latest = {each.key: each.offset for each in self.committed()}
        stable_end = self.stable_end
        cleaned = [each for each in self.batches if each.end < stable_end and each.is_commit is None]
        for batch in cleaned:
            batch.records = [
                each
                for each in batch.records
                if latest.get(each.key) == each.offset
                and (each.value is not None or each.timestamp + 1000 >= tombstones_before_ms)
            ]
            if not batch.records and self.rng.random() < 0.8:
                self.batches.remove(batch)

    def expire(self, offset):
        self.start = max(self.start, min(offset, self.stable_end))
        self.batches = [each for each in self.batches if each.end > self.start]

    def truncate(self, offset):
        self.batches = [each for each in self.batches if each.end <= offset]
        self.epoch += 1


@dataclass
class Topic:
    id: bytes
    settings: dict | None
    logs: list
    has_gaps: bool = False


class RandomSource:
    def __init__(self, rng, now_ms):
        self.rng, self.now_ms = rng, now_ms
        self.topics = {}
        self.groups = {}
        self.members = set()
        self.group_settings = {}
        """None stands for settings that the login may not read."""
        self.denied_groups = set()
        self.visible_prefix = ""
        self.metadata = "note"
        self.lists_idle_groups = True
        self.is_served = lambda batch: True
        self.serves_fetch = lambda wanted: True
        self.throttle_ms = 0
        self.batches_per_fetch = (1, 5, 1000)
        self.is_busy = False
        self.failure_rate = 0.0
        self.on_request = lambda request: None

    def add(self, name, partitions=1, *, start=0, has_gaps=False, **settings):
        values = {"cleanup.policy": "delete", "retention.ms": "-1", "delete.retention.ms": "20000"}
        values |= {key.replace("_", "."): str(value) for key, value in settings.items()}
        logs = [Log(self.rng, start, leader=self.rng.choice(BROKERS)) for _ in range(partitions)]
        self.topics[name] = Topic(self.rng.randbytes(16), values, logs, has_gaps)
        return logs

    def change(self):
        rng, now_ms = self.rng, self.now_ms()
        topic = rng.choice(list(self.topics.values()))
        log, policy, choice = rng.choice(topic.logs), topic.settings["cleanup.policy"], rng.random()
        if choice < 0.4:
            log.write(now_ms)
        elif choice < 0.6:
            log.write(now_ms, rng.choice((1, 2, 3)))
        elif choice < 0.85 and log.open:
            log.end_transaction(rng.choice(list(log.open)), rng.random() < 0.6, now_ms)
        elif choice < 0.93 and ("compact" in policy or topic.has_gaps):
            # A tombstone's time begins when it becomes stable, which is at the latest now.
            for each in log.committed():
                log.stable_ms.setdefault(each.offset, now_ms)
            young = [each.timestamp for each in log.committed() if log.stable_ms[each.offset] > now_ms - 20_000]
            log.compact(min(young, default=now_ms))
        elif choice < 0.96 and "delete" in policy:
            log.expire(log.start + rng.randrange(60))
        elif choice > 0.98:
            log.epoch, log.leader = log.epoch + 1, rng.choice(BROKERS)

    def stop(self):
        self.is_busy = False
        for topic in self.topics.values():
            for log in topic.logs:
                for producer in list(log.open):
                    log.end_transaction(producer, self.rng.random() < 0.5, self.now_ms())

    def new_client(self, *_, **__):
        return _SourceClient(self)

    # Responses.

    def respond(self, broker, request, kind):
        self.on_request(request)
        while self.is_busy and self.rng.random() < 0.5:
            self.change()
        if self.rng.random() < self.failure_rate:
            raise UnreachableError("the source has closed the connection")
        handler = getattr(self, f"_{type(request).__name__.removesuffix('Request')}", None)
        if handler is None:
            raise UnsupportedApiError(type(request).__name__)
        return handler(broker, request, kind)

    def _Metadata(self, broker, request, kind):
        def describe(name):
            if name not in self.topics:  # Like kfake, it has groups without the topic __consumer_offsets.
                return kind.MetadataResponseTopic(name=name, error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            partitions = [
                kind.MetadataResponsePartition(partition_index=n, leader_id=log.leader, replica_nodes=[log.leader])
                for n, log in enumerate(self.topics[name].logs)
            ]
            return kind.MetadataResponseTopic(name=name, topic_id=self.topics[name].id, partitions=partitions)

        names = self.topics if request.topics is None else [each.name for each in request.topics]
        brokers = [kind.MetadataResponseBroker(node_id=each, host=HOST, port=each) for each in BROKERS]
        return kind(brokers=brokers, cluster_id="source", controller_id=1, topics=[*map(describe, names)])

    def _DescribeConfigs(self, broker, request, kind):
        def describe(resource_type, name):
            is_group = resource_type == GROUP
            settings = self.group_settings.get(name, {}) if is_group else self.topics[name].settings
            make = kind.DescribeConfigsResourceResult
            entries = [
                make(name=key, value=value, config_source=8 if is_group else 1 if "confluent" in key else 4)
                for key, value in (settings or {}).items()
            ]
            code = ErrorCode.GROUP_AUTHORIZATION_FAILED if is_group else ErrorCode.TOPIC_AUTHORIZATION_FAILED
            return kind.DescribeConfigsResult(
                error_code=code * (settings is None), resource_type=resource_type, resource_name=name, configs=entries
            )

        return kind(results=[describe(each.resource_type, each.resource_name) for each in request.resources])

    def _DescribeLogDirs(self, broker, request, kind):
        def describe(name):
            sizes = [sum(len(each.encode()) for each in log.batches) for log in self.topics[name].logs]
            make = kind.DescribeLogDirsPartition
            partitions = [make(partition_index=number, partition_size=size) for number, size in enumerate(sizes)]
            return kind.DescribeLogDirsTopic(name=name, partitions=partitions)

        return kind(results=[kind.DescribeLogDirsResult(topics=[describe(each.topic) for each in request.topics])])

    def _ListOffsets(self, broker, request, kind):
        def look_up(name, wanted):
            found = kind.ListOffsetsPartitionResponse(partition_index=wanted.partition_index)
            log = self.topics[name].logs[wanted.partition_index] if name in self.topics else None
            if not name.startswith(self.visible_prefix):
                found.error_code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
            elif log is None or log.leader != broker:
                found.error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER
            elif wanted.timestamp >= 0:
                found.offset = next((each.offset for each in log.committed() if each.timestamp >= wanted.timestamp), -1)
            else:
                found.offset = {-2: log.start, -1: log.stable_end if request.isolation_level else log.end}[
                    wanted.timestamp
                ]
            return found

        make = kind.ListOffsetsTopicResponse
        return kind(
            topics=[make(name=t.name, partitions=[look_up(t.name, p) for p in t.partitions]) for t in request.topics]
        )

    def _Fetch(self, broker, request, kind):
        assert request.isolation_level == 1
        is_throttled = self.rng.random() < self.failure_rate
        has_records = False

        def read(name, wanted):
            nonlocal has_records
            found = kind.PartitionData(partition_index=wanted.partition, records=b"")
            if name not in self.topics:
                found.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                return found
            log, offset = self.topics[name].logs[wanted.partition], wanted.fetch_offset
            found.last_stable_offset = log.stable_end
            if log.leader != broker:
                found.error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER
            elif not log.start <= offset <= log.end:
                found.error_code = ErrorCode.OFFSET_OUT_OF_RANGE
            elif not is_throttled and self.serves_fetch(wanted):
                batches = [each for each in log.batches if offset < each.end <= log.stable_end and self.is_served(each)]
                encoded = [each.encode() for each in batches[: self.rng.choice(self.batches_per_fetch)]]
                size = self.rng.choice((200, 5000, wanted.partition_max_bytes))
                found.records = b"".join(encoded)[: max(size, 0 if has_records or not encoded else len(encoded[0]))]
                has_records |= bool(encoded)
                found.aborted_transactions = [
                    kind.AbortedTransaction(producer_id=producer, first_offset=first)
                    for producer, first, last in log.aborted
                    if last >= offset
                ]
            return found

        make = kind.FetchableTopicResponse
        return kind(
            responses=[
                make(topic=t.topic, partitions=[read(t.topic, p) for p in t.partitions]) for t in request.topics
            ],
            throttle_time_ms=self.throttle_ms,
        )

    def _ListGroups(self, broker, request, kind):
        listed = [name for name in self.groups if self.lists_idle_groups or name in self.members]
        return kind(groups=[kind.ListedGroup(group_id=name, protocol_type="consumer") for name in listed])

    def _FindCoordinator(self, broker, request, kind):
        return kind(node_id=1, host=HOST, port=1)

    def _DescribeGroups(self, broker, request, kind):
        (name,) = request.groups
        members = [kind.DescribedGroupMember(client_id="app", client_host="/10.1.1.1")] * (name in self.members)
        return kind(groups=[kind.DescribedGroup(group_id=name, group_state="Stable", members=members)])

    def _OffsetFetch(self, broker, request, kind):
        def describe(partition: TopicPartition, offset):
            entry = kind.OffsetFetchResponsePartition(
                partition_index=partition.partition,
                committed_offset=offset,
                committed_leader_epoch=77,
                metadata=self.metadata,
            )
            return kind.OffsetFetchResponseTopic(name=partition.topic, partitions=[entry])

        if request.group_id in self.denied_groups:
            return kind(error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED)
        if request.group_id not in self.groups:
            return kind(error_code=ErrorCode.GROUP_ID_NOT_FOUND)
        return kind(topics=[describe(*each) for each in self.groups[request.group_id].items()])


class _SourceClient(Client):
    def __init__(self, source):
        super().__init__([Address(HOST, 1)])
        self._source = source

    def ask_at(self, address, request, response_type, newest=None, oldest=0):
        self.pause(0.02)
        self._has_answer = True
        return self._source.respond(address.port, request, response_type)

    def connection(self, address):
        return SimpleNamespace(knows=lambda key: False, newest_version=lambda key: 7)
