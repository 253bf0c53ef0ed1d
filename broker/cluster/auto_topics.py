"""Automatically creates two kinds of topics: missing topics that clients ask about, and the internal topics that
coordinators and streams groups need.

If several clients ask for the same missing topic, only one request goes to the controller. The broker delays its
responses to these clients until the topic exists. That is faster than letting them retry: creation takes milliseconds,
and a retry takes up to a second.

Internal topics always get the settings that their coordinators rely on, and topics declared in the cluster file get the
declared settings.

Counterpart: AutoTopicCreationManager, which does not wait.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final, NamedTuple

from broker.cluster.channel import ForwardingChannel
from broker.cluster.cluster_file_state import ClusterFileState
from broker.environment.change_notifier import ChangeNotifier
from broker.environment.environment import Clock
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage, TopicsImage
from broker.metadata.publishers import LoaderManifest
from broker.security.origin import Origin
from common.log_throttle import LogThrottle
from config.node_config import NodeConfig
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.internal_topics import COORDINATOR_TOPICS, INTERNAL_TOPICS
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse

logger = logging.getLogger(__name__)

BROKER_DEFAULT: Final = -1
FAILURES_MAX: Final = 10_000
WARNING_INTERVAL_S: Final = 300.0
WAIT_MAX_S: Final = 1.0
"""The longest time that a response is delayed while a topic is auto-created. The delay also holds up later responses on
the same connection."""

_IS_THERE: Final = frozenset({ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS})

REPLICATION_KEYS: Final = {name: INTERNAL_TOPICS[name].replication_key for name in COORDINATOR_TOPICS}
_MIN_ISR_KEYS: Final = {
    TRANSACTION_STATE_TOPIC: "transaction.state.log.min.isr",
    SHARE_STATE_TOPIC: "share.coordinator.state.topic.min.isr",
}
_MIN_ISR: Final = "min.insync.replicas"


class InternalTopic(NamedTuple):
    partitions: int
    replication_factor: int
    settings: dict[str, str]


def plan_internal_topic(name: str, config: NodeConfig, registered_brokers: int | None) -> InternalTopic:
    """Returns the settings with which an internal topic is created.

    By default, Kafka's internal topics need three brokers. Operators of smaller clusters lower
    `offsets.topic.replication.factor`, but often forget the other internal topics. On Kafka, transactions or share
    groups then wait forever. On Barnabas, an internal topic gets the replication factor of the offsets topic if two
    things are true: its own replication is not configured, and there are too few brokers for its default.

    `registered_brokers` is the number of brokers, or None while it is unknown. It includes fenced brokers, so that an
    outage never lowers a replication factor.
    """
    topic = _configured_topic(name, config)
    if name == GROUP_METADATA_TOPIC or registered_brokers is None:
        return topic
    offsets_factor = config.offsets_topic_replication_factor
    is_configured = REPLICATION_KEYS[name] in config.original or _MIN_ISR_KEYS[name] in config.original
    if is_configured or max(offsets_factor, registered_brokers) >= topic.replication_factor:
        return topic
    # The offsets topic has no minimum of its own: it uses the cluster's.
    settings = {key: value for key, value in topic.settings.items() if key != _MIN_ISR}
    return InternalTopic(topic.partitions, offsets_factor, settings)


def _configured_topic(name: str, config: NodeConfig) -> InternalTopic:
    if name == GROUP_METADATA_TOPIC:
        settings = {
            "cleanup.policy": "compact",
            "compression.type": "producer",
            "segment.bytes": str(config.offsets_topic_segment_bytes),
        }
        return InternalTopic(config.offsets_topic_num_partitions, config.offsets_topic_replication_factor, settings)
    if name == TRANSACTION_STATE_TOPIC:
        settings = {
            "cleanup.policy": "compact",
            "compression.type": "uncompressed",
            _MIN_ISR: str(config.transaction_state_log_min_isr),
            "segment.bytes": str(config.transaction_state_log_segment_bytes),
            "unclean.leader.election.enable": "false",
        }
        return InternalTopic(
            config.transaction_state_log_num_partitions, config.transaction_state_log_replication_factor, settings
        )
    settings = {
        "cleanup.policy": "delete",
        "compression.type": "producer",
        _MIN_ISR: str(config.share_coordinator_state_topic_min_isr),
        "retention.ms": "-1",
        "segment.bytes": str(config.share_coordinator_state_topic_segment_bytes),
    }
    return InternalTopic(
        config.share_coordinator_state_topic_num_partitions,
        config.share_coordinator_state_topic_replication_factor,
        settings,
    )


class AutoTopics:
    def __init__(
        self,
        config: Callable[[], NodeConfig],
        controller: ForwardingChannel,
        clock: Clock,
        cluster_file: ClusterFileState | None = None,
    ) -> None:
        """Sets up automatic topic creation. CreateTopics requests are sent over the channel `controller`. `config`
        returns the node's current configuration."""
        self._config = config
        self._controller = controller
        self._clock = clock
        self._cluster_file = cluster_file or ClusterFileState(clock)
        self._log_throttle = LogThrottle(WARNING_INTERVAL_S)
        self._in_flight: set[str] = set()
        self._made: dict[str, float] = {}
        """The time at which the controller confirmed each recent topic creation, by topic name. Such a topic may not be
        in this broker's metadata yet."""
        self._failures: dict[str, tuple[float, str]] = {}
        """For each topic whose creation failed: the time from which it may be retried, and the reason for the
        failure."""
        self._internal_failures: dict[str, str] = {}
        """The reason why the last attempt to create each internal topic failed, by topic name."""
        self._registered_brokers: int | None = None
        self._topics: TopicsImage | None = None
        """The topics that this broker currently serves."""
        self._notifier = ChangeNotifier()
        self._tasks: set[asyncio.Task[None]] = set()

    def create(self, names: Iterable[str], origin: Origin | None = None) -> None:
        """Asks the controller to create topics, skipping any whose creation is in flight. The names must be valid.

        `origin` is the client whose quota is charged. If `origin` is None, the broker sends the request in its own
        name. The broker's own principal must then have the Create permission.
        """
        config = self._config()
        self._begin([topic_to_create(name, config, self._registered_brokers) for name in dict.fromkeys(names)], origin)

    def create_as_given(
        self, topics: Sequence[CreateTopicsRequest.CreatableTopic], origin: Origin, pause_s: float
    ) -> dict[str, str]:
        """Starts creating `topics` with exactly the settings that they specify, and does not wait for the result.

        If a creation fails, later calls skip that topic for `pause_s` seconds. Returns the topics that this call has
        skipped, each with the reason for its earlier failure.
        """
        now_s = self._clock.monotonic()
        self._failures = {name: failure for name, failure in self._failures.items() if failure[0] > now_s}
        failed = {topic.name: self._failures[topic.name][1] for topic in topics if topic.name in self._failures}
        new = [topic for topic in topics if topic.name not in failed and not self._is_being_created(topic.name)]
        self._begin(new, origin, pause_s)
        return failed

    def _begin(
        self, topics: list[CreateTopicsRequest.CreatableTopic], origin: Origin | None, pause_s: float = 0.0
    ) -> None:
        if self._cluster_file.defers_auto_creation:
            topics = [topic for topic in topics if topic.name in COORDINATOR_TOPICS]  # Clients ask again.
        topics = [topic for topic in topics if topic.name not in self._cluster_file.unknown_topics]
        declared = self._cluster_file.topics
        new = [declared.get(topic.name, topic) for topic in topics if topic.name not in self._in_flight]
        if not new:
            return
        self._in_flight.update(topic.name for topic in new)
        task = asyncio.get_running_loop().create_task(self._create(new, origin, pause_s))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def list_failures(self, names: Iterable[str]) -> dict[str, str]:
        """Returns why `create_as_given` last failed to create each topic in `names`, by topic name. Topics without a
        failure are left out."""
        return {name: self._failures[name][1] for name in names if name in self._failures}

    def serves(self, name: str) -> bool:
        """Whether the topic exists and all components of this broker know it."""
        return self._topics is not None and name in self._topics.by_name

    def why_missing(self, internal_topic: str) -> str | None:
        """Returns why an internal topic could not be created, as a message for the clients that wait for it.

        Returns None if no failure is known.
        """
        return None if self.serves(internal_topic) else self._internal_failures.get(internal_topic)

    async def until_served(self, names: Collection[str], *, is_known_elsewhere: bool = False) -> None:
        """Waits until this broker can serve the named topics, but no longer than `WAIT_MAX_S`.

        By default, it waits only for the topics whose creation this broker has requested. With `is_known_elsewhere`, it
        waits for all topics in `names`. Set that flag if the client has learned of the topics from a broker with newer
        metadata.
        """
        until_s = self._clock.monotonic() + WAIT_MAX_S
        while (left_s := until_s - self._clock.monotonic()) > 0:
            if not any(
                not self.serves(name) and (is_known_elsewhere or self._is_being_created(name)) for name in names
            ):
                return
            await self._notifier.wait(left_s)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        """Remembers which topics exist. This metadata publisher runs after the publishers that make new topics usable.
        So the broker can already serve every topic that is remembered here.
        """
        self._topics = image.topics
        self._registered_brokers = len(image.cluster.brokers)
        self._notifier.notify()

    def _is_being_created(self, name: str) -> bool:
        made_s = self._made.get(name)
        return name in self._in_flight or (made_s is not None and self._clock.monotonic() - made_s < WAIT_MAX_S)

    async def _create(
        self, topics: list[CreateTopicsRequest.CreatableTopic], origin: Origin | None, pause_s: float
    ) -> None:
        names = [topic.name for topic in topics]
        request = CreateTopicsRequest(topics=topics, timeout_ms=self._config().request_timeout_ms)
        try:
            if origin is None:
                response = await self._controller.send(request)
            else:
                response = await self._controller.forward(request, request.SPEC.versions.highest, origin)
        except Exception as error:
            self._report_failure(names, f"topics {', '.join(names)} could not be created: {error}")
            self._pause(names, pause_s, str(error))
            return
        finally:
            self._in_flight.difference_update(names)
            self._notifier.notify()
        assert isinstance(response, CreateTopicsResponse)
        now_s = self._clock.monotonic()
        self._made = {name: at_s for name, at_s in self._made.items() if now_s - at_s < WAIT_MAX_S}
        self._made.update({topic.name: now_s for topic in response.topics if topic.error_code in _IS_THERE})
        requested = {topic.name: topic for topic in topics}
        for topic in response.topics:
            if topic.error_code not in _IS_THERE:
                self._on_refusal(topic, pause_s)
            elif topic.name in REPLICATION_KEYS:
                self._internal_failures.pop(topic.name, None)
                if topic.error_code == ErrorCode.NONE:
                    self._log_lower_factor(requested[topic.name])

    def _on_refusal(self, topic: CreateTopicsResponse.CreatableTopicResult, pause_s: float) -> None:
        error_name = ErrorCode(topic.error_code).name
        self._pause([topic.name], pause_s, topic.error_message or error_name)
        remedy = ""
        if topic.error_code == ErrorCode.INVALID_REPLICATION_FACTOR:
            key = REPLICATION_KEYS.get(topic.name, "default.replication.factor")
            if pause_s:
                key = "the application's replication.factor"
            remedy = f"; start more brokers, or set {key}"
        self._report_failure(
            [topic.name], f"topic {topic.name} could not be created: {topic.error_message} ({error_name}){remedy}"
        )

    def _log_lower_factor(self, topic: CreateTopicsRequest.CreatableTopic) -> None:
        default = plan_internal_topic(topic.name, self._config(), None).replication_factor
        if topic.replication_factor < default:
            logger.warning(
                "topic %s was created with replication factor %d and the cluster's min.insync.replicas, like %s: "
                "%s is not set, and fewer than %d brokers are registered. After adding brokers, give it more replicas "
                "with `barnabas cluster reassign`",
                topic.name,
                topic.replication_factor,
                GROUP_METADATA_TOPIC,
                REPLICATION_KEYS[topic.name],
                default,
            )

    def _pause(self, names: list[str], pause_s: float, reason: str) -> None:
        if pause_s and len(self._failures) < FAILURES_MAX:
            self._failures.update(dict.fromkeys(names, (self._clock.monotonic() + pause_s, reason)))

    def _report_failure(self, names: list[str], text: str) -> None:
        """Remembers and logs a failure to create topics. The warnings are rate-limited, because waiting clients ask for
        the topics every second.
        """
        self._internal_failures.update({name: text for name in names if name in REPLICATION_KEYS})
        if self._log_throttle.is_due(text, self._clock.monotonic()):
            logger.warning("%s", text)


def topic_to_create(
    name: str, config: NodeConfig, registered_brokers: int | None = None
) -> CreateTopicsRequest.CreatableTopic:
    """Returns the CreateTopics entry for auto-creating a topic. A partition count or replication factor of -1 selects
    the controller's default."""
    settings: dict[str, str] = {}
    if name in REPLICATION_KEYS:
        partitions, replication, settings = plan_internal_topic(name, config, registered_brokers)
    else:
        written = config.original
        partitions = config.num_partitions if "num.partitions" in written else BROKER_DEFAULT
        is_written = "default.replication.factor" in written
        replication = config.default_replication_factor if is_written else BROKER_DEFAULT
    if config.barnabas_cluster_id and registered_brokers is not None and registered_brokers < replication:
        # `barnabas join` writes the factors for three nodes. Until the third has joined, the first node's default
        # holds.
        replication = BROKER_DEFAULT
    return CreateTopicsRequest.CreatableTopic(
        name=name,
        num_partitions=partitions,
        replication_factor=replication,
        configs=[CreateTopicsRequest.CreatableTopicConfig(name=key, value=settings[key]) for key in settings],
    )
