"""`kafka-topics`: list, create, describe, alter and delete topics. Counterpart: TopicCommand."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from client.client import Client
from client.configs import DEFAULT, TOPIC, Entry, Resource, describe_configs
from client.errors import ClientError, RefusedError
from client.reassignments import Reassignment, reassignments_if_available
from client.topics import (
    CLUSTER_DEFAULT,
    PAGE_PARTITIONS,
    NewTopic,
    Partition,
    Topic,
    add_partitions,
    create_topic,
    delete_topics,
    describe_topics,
    topic_names,
)
from commands.connecting.connection import open_client
from commands.kafka.options import (
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    Option,
    Options,
    ParsedOptions,
    UsageError,
    ValueMode,
)
from commands.kafka.topic_filter import topic_pattern
from common.escaping import escape
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID, TopicPartition, uuid_to_string
from protocol.internal_topics import COORDINATOR_TOPICS
from protocol.java_order import hash_order

ACTIONS: Final = ("list", "describe", "create", "alter", "delete")
REPLICATION_FACTOR_MAX: Final = 32767

_REPORTS: Final = (
    "under-replicated-partitions",
    "unavailable-partitions",
    "under-min-isr-partitions",
    "at-min-isr-partitions",
)

OPTIONS: Final = Options(
    "kafka-topics",
    "This tool helps to create, delete, describe, or change a topic.",
    (
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Option("list", "list topics"),
        Option("describe", "show the partitions, replicas and settings of topics"),
        Option("create", "create a topic"),
        Option("alter", "give a topic more partitions"),
        Option("delete", "delete topics"),
        Option("topic", "a topic name; except with --create, it may be a regular expression", ValueMode.TEXT, "TOPIC"),
        Option("partitions", "the number of partitions", ValueMode.NUMBER, "N"),
        Option("replication-factor", "the replication factor", ValueMode.NUMBER, "N"),
        Option("replica-assignment", "brokers of each partition, as 1:2,2:3", ValueMode.TEXT, "ID:ID,..."),
        Option("config", "a setting of the new topic (repeatable)", ValueMode.TEXT, "KEY=VALUE"),
        Option("if-not-exists", "with --create: succeed if the topic exists"),
        Option("if-exists", "succeed if the topic is missing"),
        Option("exclude-internal", "exclude internal topics"),
        Option("under-replicated-partitions", "describe only under-replicated partitions"),
        Option("unavailable-partitions", "describe only partitions without a leader"),
        Option("under-min-isr-partitions", "describe only partitions whose ISR is smaller than min.insync.replicas"),
        Option("at-min-isr-partitions", "describe only partitions whose ISR size equals min.insync.replicas"),
        Option("topics-with-overrides", "describe only topics with config overrides"),
        Option("partition-size-limit-per-response", "the maximum partitions per response", ValueMode.NUMBER, "N"),
        Option("delete-config", "ignored, as in Apache Kafka since 4.0", ValueMode.TEXT, "KEY"),
    ),
    later="topic-id",
)


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    action = _checked_action(options)
    with open_client(options.needed("bootstrap-server"), options.value("command-config")) as client:
        try:
            _ACTIONS[action](client, options)
        except (ClientError, ValueError) as error:
            print(f"Error while executing topic command : {escape(str(error))}")
            return 1
    return 0


def _checked_action(options: ParsedOptions) -> str:
    actions = [action for action in ACTIONS if options.has(action)]
    if len(actions) != 1:
        raise OPTIONS.usage(
            "Command must include exactly one action: --list, --describe, --create, --alter or --delete"
        )
    if not options.has("bootstrap-server"):
        raise UsageError("--bootstrap-server must be specified")
    (action,) = actions
    if action in ("create", "alter", "delete"):
        options.needed("topic")
    if action == "alter":
        if options.has("config"):
            raise UsageError(
                'Option "[config]" can\'t be used with option "[alter]" '
                "(To alter topic configurations, the kafka-configs tool can be used.)"
            )
        options.needed("partitions")
    for option, fitting in _FITTING.items():
        if options.has(option) and action not in fitting:
            raise UsageError(f'Option "[{option}]" can\'t be used with option "[{action}]"')
    if action == "create" and options.has("replica-assignment"):
        for option in ("partitions", "replication-factor"):
            if options.has(option):
                raise UsageError(f'Option "[replica-assignment]" can\'t be used with option "[{option}]"')
    if options.has("topics-with-overrides"):
        for option in _REPORTS:
            if options.has(option):
                raise UsageError(f'Option "[topics-with-overrides]" can\'t be used with option "[{option}]"')
    return action


_FITTING: Final = {
    "config": ("create",),
    "partitions": ("create", "alter"),
    "replication-factor": ("create",),
    "replica-assignment": ("create", "alter"),
    "if-not-exists": ("create",),
    "if-exists": ("alter", "delete", "describe"),
    "exclude-internal": ("list", "describe"),
    "topics-with-overrides": ("describe",),
    **dict.fromkeys(_REPORTS, ("describe",)),
}


def _list(client: Client, options: ParsedOptions) -> None:
    print("\n".join(map(escape, _match_topics(client, options))))


def _create(client: Client, options: ParsedOptions) -> None:
    from admin.setting_guards import choose_new_settings  # which listing topics does not need

    name = options.needed("topic")
    partitions, replicas = options.number("partitions"), options.number("replication-factor")
    topic = NewTopic(
        name,
        CLUSTER_DEFAULT if partitions is None else partitions,
        CLUSTER_DEFAULT if replicas is None else replicas,
        _assignment(options),
        dict(map(_config, options.values("config"))),
    )
    if "." in name or "_" in name:
        print(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could "
            "collide. To avoid issues it is best to use either, but not both."
        )
    if replicas is not None and not 1 <= replicas <= REPLICATION_FACTOR_MAX:
        raise ValueError(f"The replication factor must be between 1 and {REPLICATION_FACTOR_MAX} inclusive")
    if partitions is not None and partitions < 1:
        raise ValueError("The partitions must be greater than 0")
    configs = choose_new_settings(name, topic.configs, how_to_force="use `barnabas topic create` with --force")
    try:
        create_topic(client, topic._replace(configs=configs))
    except RefusedError as error:
        if error.code == ErrorCode.TOPIC_ALREADY_EXISTS and options.has("if-not-exists"):
            return
        raise
    print(f"Created topic {escape(name)}.")


def _alter(client: Client, options: ParsedOptions) -> None:
    names = _require_topics(client, options)
    if not names:
        return
    total = options.number("partitions")
    assert total is not None
    assignment = _assignment(options)
    new = None
    if assignment:
        (topic, *_) = describe_topics(client, names)
        new = assignment[len(topic.partitions) :]
    add_partitions(client, dict.fromkeys(names, total), new)


def _delete(client: Client, options: ParsedOptions) -> None:
    names = _require_topics(client, options)
    if names:
        delete_topics(client, names)


def _describe(client: Client, options: ParsedOptions) -> None:
    names = _require_topics(client, options)
    limit = options.number("partition-size-limit-per-response")
    topics = describe_topics(client, names, PAGE_PARTITIONS if limit is None else limit)
    configs = describe_configs(client, [Resource(TOPIC, topic.name) for topic in topics])
    moving = reassignments_if_available(client) if topics else {}
    alive = frozenset(client.view().nodes) if options.has("unavailable-partitions") else frozenset()
    is_chosen = _partition_filter(options, alive)
    for topic in hash_order(topics, lambda topic: topic.name, len(topics)):
        entries = hash_order(configs.get(Resource(TOPIC, topic.name), ()), lambda entry: entry.name)
        own = [entry for entry in entries if entry.config_source != DEFAULT]
        if is_chosen is None and (own or not options.has("topics-with-overrides")):
            print(_topic_line(topic, own, moving))
        if options.has("topics-with-overrides"):
            continue
        needed = next((int(entry.value or 1) for entry in entries if entry.name == "min.insync.replicas"), 1)
        for partition in topic.partitions:
            move = moving.get(TopicPartition(topic.name, partition.number))
            if is_chosen is None or is_chosen(partition, needed, move):
                print(_partition_line(topic.name, partition, move))


_ACTIONS: Final[dict[str, Callable[[Client, ParsedOptions], None]]] = {
    "list": _list,
    "create": _create,
    "alter": _alter,
    "delete": _delete,
    "describe": _describe,
}


def _partition_filter(
    options: ParsedOptions, alive: frozenset[int]
) -> Callable[[Partition, int, Reassignment | None], bool] | None:
    """Returns the partition filter for options such as --under-replicated-partitions, or None without such options.

    A partition passes if it matches any of the given options.
    """
    reports = [name for name in _REPORTS if options.has(name)]
    if not reports:
        return None

    def is_chosen(partition: Partition, needed: int, move: Reassignment | None) -> bool:
        in_sync = len(partition.isr)
        needed = min(needed, len(partition.replicas))  # Brokers never require more replicas than there are.
        found = {
            "under-replicated-partitions": _replication_factor(partition, move) > in_sync,
            "unavailable-partitions": partition.leader is None or partition.leader not in alive,
            "under-min-isr-partitions": partition.leader is None or in_sync < needed,
            "at-min-isr-partitions": in_sync == needed,
        }
        return any(found[name] for name in reports)

    return is_chosen


def _topic_line(topic: Topic, own: Iterable[Entry], moving: dict[TopicPartition, Reassignment]) -> str:
    first = topic.partitions[0]
    factor = _replication_factor(first, moving.get(TopicPartition(topic.name, first.number)))
    parts = [
        f"Topic: {escape(topic.name)}",
        *([f"TopicId: {uuid_to_string(topic.id)}"] if topic.id != ZERO_UUID else []),
        f"PartitionCount: {len(topic.partitions)}",
        f"ReplicationFactor: {factor}",
        f"Configs: {','.join(f'{entry.name}={escape(entry.value or str())}' for entry in own)}",
    ]
    return "\t".join(parts)


def _partition_line(topic: str, partition: Partition, move: Reassignment | None) -> str:
    parts = [
        f"\tTopic: {escape(topic)}",
        f"Partition: {partition.number}",
        f"Leader: {'none' if partition.leader is None else partition.leader}",
        f"Replicas: {_ids(partition.replicas)}",
        f"Isr: {_ids(partition.isr)}",
    ]
    if move is not None:
        parts += [f"Adding Replicas: {_ids(move.adding)}", f"Removing Replicas: {_ids(move.removing)}"]
    parts += [f"Elr: {_ids(partition.elr)}", f"LastKnownElr: {_ids(partition.last_known_elr)}"]
    return "\t".join(parts)


def _ids(brokers: Iterable[int] | None) -> str:
    return "N/A" if brokers is None else ",".join(map(str, brokers))


def _replication_factor(partition: Partition, move: Reassignment | None) -> int:
    """Returns the replication factor, without the replicas that a reassignment is adding."""
    if move is not None and not {*move.adding, *move.removing}.isdisjoint(partition.replicas):
        return len(move.replicas) - len(move.adding)
    return len(partition.replicas)


def _require_topics(client: Client, options: ParsedOptions) -> list[str]:
    """Returns the topics that match --topic.

    Raises ValueError if --topic matches nothing, unless --if-exists is given.
    """
    names = _match_topics(client, options)
    topic = options.value("topic")
    if topic and not names and not options.has("if-exists"):
        raise ValueError(f"Topic '{topic}' does not exist as expected")
    return names


def _match_topics(client: Client, options: ParsedOptions) -> list[str]:
    names = topic_names(client)
    if options.has("exclude-internal"):
        names = [name for name in names if name not in COORDINATOR_TOPICS]
    topic = options.value("topic")
    if topic is None:
        return names
    wanted = topic_pattern(topic)
    return [name for name in names if wanted.fullmatch(name)]


def _assignment(options: ParsedOptions) -> list[list[int]]:
    text = options.value("replica-assignment")
    if not text:
        return []
    try:
        assignment = [[int(broker) for broker in partition.split(":")] for partition in text.split(",")]
    except ValueError:
        raise ValueError(f"--replica-assignment {text}: expected broker ids, such as 1:2,2:3") from None
    for number, replicas in enumerate(assignment):
        if len(set(replicas)) < len(replicas):
            raise ValueError(f"Partition replica lists may not contain duplicate entries: {_ids(replicas)}")
        if len(replicas) != len(assignment[0]):
            raise ValueError(f"Partition {number} has different replication factor: {replicas}")
    return assignment


def _config(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    if not equals or not key.strip():
        raise ValueError(
            'requirement failed: Invalid topic config: all configs to be added must be in the format "key=val".'
        )
    return key.strip(), value.strip()
