"""Plans the changes that a cluster file requires: to topics, and to the settings of topics, groups and the cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import Final

from msgspec.structs import replace

from admin.effects.partitions import predict_moved_keys
from admin.settings import SOURCES, config_error_hints, key_table, without_listener
from admin.topic_changes import check_added_partitions
from client.client import ANYONE, Client
from client.configs import BROKER, GROUP, TOPIC, Entry, Resource, alter_configs, describe_configs
from client.errors import ClientError, RefusedError
from client.reassignments import reassignments_if_available
from client.topics import CLUSTER_DEFAULT, NewTopic, Topic, add_partitions, all_topics, create_topics
from commands.cluster_file.changes import Change, Plan
from commands.cluster_file.declarations import Declarations, Settings
from common.listing import some_of
from config.definition import ConfigError, parse_type
from config.dynamic import TOPIC_SYNONYMS
from config.retention import DELETING_KEYS, LIMITS, POLICY, RETENTION_KEYS, UNCLEAN_ELECTION, is_reduction, parse_limit
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS

CLUSTER: Final = Resource(BROKER, "")
DELETES: Final = "deletes records"
MAY_DELETE: Final = "may delete records"
"""The warning for a change whose effect is uncertain: whether it deletes records depends on the default settings of a
broker that is unreachable.
"""
_TOPIC_KEY_OF: Final = {each.name: key for key in DELETING_KEYS for each in TOPIC_SYNONYMS.get(key, ())[:1]}
_RELATED_KEYS: Final = (
    *(POLICY, "min.compaction.lag.ms", "max.compaction.lag.ms"),
    *(f"{stem}.{unit}" for stem in ("retention", "local.retention", "remote.copy.lag") for unit in ("ms", "bytes")),
)
"""The topic settings whose values must be consistent with each other, such as retention.ms and local.retention.ms.

A topic may inherit some of these values. A new cluster-wide default can therefore make a topic's settings invalid.
"""

Config = dict[str, Entry]
Steps = list[Callable[[], object]]


class BrokerUnavailableError(ClientError):
    """Raised when a node cannot forward a request to another broker."""


def _deletes_records(key: str, new: str, config: Config, new_policy: str) -> bool:
    return is_reduction(key, {name: each.value for name, each in config.items()}, {POLICY: new_policy, key: new})


def _raises_limit(key: str, new: str, config: Config) -> bool:
    return key in LIMITS and parse_limit(new) > parse_limit(config[key].value or "-1")


def retention_part(client: Client, wanted: Declarations) -> Declarations:
    """Returns the part of the declarations `wanted` that concerns retention.

    That part has the cluster-wide retention settings, and the retention settings of the topics that already exist.
    """
    existing = {each.name for each in all_topics(client)}
    cluster = {key: value for key, value in wanted.cluster.values.items() if _TOPIC_KEY_OF.get(key) in RETENTION_KEYS}
    part = Declarations(Settings(wanted.cluster.place, cluster))
    for name in existing & wanted.topics.keys():
        config = {key: value for key, value in wanted.topics[name].config.items() if key in RETENTION_KEYS}
        part.topics[name] = wanted.topics[name]._replace(partitions=None, replicas=None, config=config)
    return part


def _configs_that_keep_most(config: Config) -> Iterator[Config]:
    """Yields worst-case guesses at the settings that a topic has on an unreachable broker.

    A topic can inherit settings from a broker's own defaults, and an unreachable broker cannot report them. These
    defaults can decide whether a change deletes records. For example, setting retention.ms=1000 deletes records if the
    broker's default is unlimited retention.

    Each guess is a copy of `config` that assumes the riskiest broker defaults, such as unlimited retention.
    """
    own = {key for key, entry in config.items() if SOURCES.get(entry.config_source) not in ("topic", "cluster")}
    for policy in ("", "compact,delete"):
        values = {POLICY: policy, **dict.fromkeys(LIMITS, "-1"), UNCLEAN_ELECTION: "false"}
        yield config | {key: replace(config[key], value=values[key]) for key in own & values.keys()}


def replica_counts(client: Client, topics: Iterable[Topic]) -> dict[str, set[int]]:
    """Returns, by topic name, the set of replication factors that the topic's partitions have.

    For a partition that is being reassigned, its target replicas are counted.
    """
    leaving = {key: len(each.removing) for key, each in reassignments_if_available(client).items()}
    return {
        topic.name: {
            len(each.replicas) - leaving.get(TopicPartition(topic.name, each.number), 0) for each in topic.partitions
        }
        for topic in topics
    }


class TopicPlanner:
    """Plans the changes to topics, topic settings, group settings and cluster settings.

    The number of sequential round trips to the cluster stays the same, however many topics and changes there are.
    """

    def __init__(
        self, client: Client, wanted: Declarations, plan: Plan, *, running_brokers: Sequence[int] | None
    ) -> None:
        self._client, self._wanted, self._plan = client, wanted, plan
        self._running_brokers = running_brokers
        self._existing = {each.name: each for each in all_topics(client)}
        self._own_values: dict[str, Mapping[str, str]] = {}
        """The new setting values that the plan will set directly on existing topics, by topic name."""
        self._configs: dict[str, Config] = {}

    def plan(self) -> None:
        wanted = self._wanted
        affects_all = any(key in _TOPIC_KEY_OF for key in wanted.cluster.values)
        declared = {name: topic for name, topic in wanted.topics.items() if name in self._existing}
        keys = {*DELETING_KEYS, *_RELATED_KEYS, *(key for topic in declared.values() for key in topic.config)}
        names = self._existing if affects_all else [name for name, topic in declared.items() if topic.config]
        self._configs = self._describe(TOPIC, names, sorted(keys))
        for name, topic in declared.items():
            if topic.config:
                risk = partial(self._topic_risk, name)
                self._own_values[name] = self._compare("topic", name, topic.config, self._configs[name], risk)
        present = self._describe(BROKER, [""])[""] if wanted.cluster.values else {}
        cluster = self._compare("cluster", CLUSTER.name, wanted.cluster.values, present, self._cluster_risk)
        defaults = {key: cluster[each] for key in _RELATED_KEYS if (each := TOPIC_SYNONYMS[key][0].name) in cluster}
        # Topics come before the cluster, so that a topic's own retention protects it from a shorter default.
        changed = [name for name, values in self._own_values.items() if values]
        planned = list(self._client.map(lambda name: self._change_topic(name, defaults), changed))
        self._plan.steps += self._together(step for early, _ in planned for step in early)
        later = self._together(step for _, late in planned for step in late)
        later += self._create_topics([name for name in wanted.topics if name not in declared], defaults)
        self._plan.steps += self._alter("cluster", CLUSTER, wanted.cluster.place, cluster) + later
        self._change_sizes(list(declared))
        with self._plan.checking(next((each.place for each in wanted.groups.values()), ""), "groups"):
            with config_error_hints("group", {}):
                configs = self._describe(GROUP, [name for name, each in wanted.groups.items() if each.values])
            altered = self._client.map(lambda name: self._change_group(name, configs[name]), configs)
            self._plan.steps += self._together(step for steps in altered for step in steps)

    def _change_group(self, name: str, config: Config) -> Steps:
        wanted = self._wanted.groups[name]
        values = self._compare("group", name, wanted.values, config, lambda _: None)
        return self._alter("group", Resource(GROUP, name), wanted.place, values)

    def _together(self, independent: Iterable[Callable[[], object]]) -> Steps:
        steps = list(independent)
        return [partial(self._client.gather, *steps)] if steps else []

    def _describe(
        self, kind: int, names: Iterable[str], keys: Sequence[str] | None = None, to: int = ANYONE
    ) -> dict[str, Config]:
        found = describe_configs(self._client, [Resource(kind, name) for name in names], keys=keys, to=to)
        return {resource.name: {each.name: each for each in entries} for resource, entries in found.items()}

    @cached_property
    def _configs_of_brokers(self) -> dict[int, dict[str, Config]]:
        """The topics' settings according to each reachable broker, by broker id and then by topic name.

        Each broker has its own defaults, so a topic can keep its records longer on one broker than on another.
        """
        brokers = self._running_brokers or self._client.retry(self._client.view).nodes
        if len(brokers) == 1:
            return dict.fromkeys(brokers, self._configs)

        def describe(broker: int) -> dict[str, Config] | None:
            with suppress(BrokerUnavailableError, RefusedError):  # Its defaults then count as unknown.
                return self._describe(TOPIC, self._configs, DELETING_KEYS, broker)
            return None

        return {broker: each for broker, each in self._client.map_by_key(describe, brokers).items() if each is not None}

    def _risk(self, name: str, key: str, new: str, new_policy: str) -> str | None:
        if key not in DELETING_KEYS:
            return None
        known = self._configs_of_brokers
        configs = [self._configs[name], *(each[name] for each in known.values())]
        if any(_deletes_records(key, new, each, new_policy) for each in configs):
            return DELETES
        # A node cannot ask a person, and while it waited for a stopped replica, a running one would go on deleting.
        asked_all_running = self._running_brokers is not None and known.keys() >= set(self._running_brokers)
        enough = any if asked_all_running and all(_raises_limit(key, new, each) for each in configs) else all
        is_known = all(enough(broker in known for broker in each.replicas) for each in self._existing[name].partitions)
        unknown = () if is_known else _configs_that_keep_most(self._configs[name])
        return MAY_DELETE if any(_deletes_records(key, new, each, new_policy) for each in unknown) else None

    def _topic_risk(self, name: str, key: str) -> str | None:
        values = self._wanted.topics[name].config
        return self._risk(name, key, values[key], values.get(POLICY, ""))

    def _cluster_risk(self, cluster_key: str) -> str | None:
        values, key = self._wanted.cluster.values, _TOPIC_KEY_OF.get(cluster_key, "")
        affected = {
            name: risk
            for name, config in self._configs.items()
            if (name not in INTERNAL_TOPICS or key == "retention.bytes")  # Their own settings do not override this one.
            and key not in (own := self._own_values.get(name, {}))
            and not (key in config and SOURCES.get(config[key].config_source) == "topic")
            and (risk := self._risk(name, key, values[cluster_key], own.get(POLICY, values.get(f"log.{POLICY}", ""))))
        }
        if not affected:
            return None
        return f"{DELETES if DELETES in affected.values() else MAY_DELETE} of {some_of(list(affected))}"

    def _compare(
        self, kind: str, name: str, wanted: Mapping[str, str], config: Config, risk: Callable[[str], str | None]
    ) -> dict[str, str]:
        """Compares the declared settings (`wanted`) with a resource's current settings (`config`), and adds each
        difference to the plan.

        Returns the values to set, by key. `risk` takes a key, and returns why changing it needs confirmation, or None.
        """
        values = {}
        for key, new in wanted.items():
            entry = config.get(key)
            old = None if entry is None else entry.value
            is_own = entry is not None and SOURCES.get(entry.config_source) == kind
            if not (is_own and old is not None and _is_same_value(kind, key, old, new)):
                shown = old if is_own or old is None else f"{old} (inherited)"
                if self._plan.add(Change(kind, name, key, shown, new, risk(key))):
                    values[key] = new
        return values

    def _alter(
        self,
        kind: str,
        resource: Resource,
        place: str,
        values: Mapping[str, str],
        given: Mapping[str, str] | None = None,
    ) -> Steps:
        """Plans to change the settings of a resource to `values`, and asks the cluster to validate the change in a dry
        run.

        Returns a list with the step that makes the change, or an empty list if `values` is empty.

        `given` has the resource's other settings that earlier steps of the plan will change. The dry run validates
        `given` together with `values`, but the returned step sets only `values`.
        """
        if not values:
            return []
        with self._plan.checking(place, f"{kind} {resource.name}".rstrip()), config_error_hints(kind, values):
            alter_configs(self._client, resource, {**(given or {}), **values}, validate_only=True)
        return [partial(alter_configs, self._client, resource, values)]

    def _change_topic(self, name: str, defaults: Mapping[str, str]) -> tuple[Steps, Steps]:
        """Plans the changes to an existing topic's settings.

        Returns two lists: the steps to run before the new cluster `defaults` are set, and the steps to run afterwards.
        """
        resource, place, values = Resource(TOPIC, name), self._wanted.topics[name].place, self._own_values[name]
        own = {key for key, each in self._configs[name].items() if SOURCES.get(each.config_source) == "topic"}
        inherited = {key: value for key, value in defaults.items() if key not in own and key not in values}
        early = values
        if values and inherited and not self._is_valid(resource, values):
            # Only those that protect records from a new default must not wait for it.
            early = {key: value for key, value in values.items() if key in _TOPIC_KEY_OF.values()}
        before = self._alter("topic", resource, place, early)
        late = {key: value for key, value in values.items() if key not in early}
        return before, self._alter("topic", resource, place, late, {**inherited, **early})

    def _is_valid(self, resource: Resource, values: Mapping[str, str]) -> bool:
        try:
            alter_configs(self._client, resource, values, validate_only=True)
        except RefusedError as error:
            return error.code != ErrorCode.INVALID_CONFIG
        return True

    def _create_topics(self, names: Sequence[str], defaults: Mapping[str, str]) -> Steps:
        """Plans to create the topics in `names`. `defaults` has the new cluster-wide topic defaults.

        Most topics are created after the new defaults are set. The returned list has the step that creates these
        topics, and the caller must schedule it accordingly.

        A topic that is valid only under the old defaults must be created earlier. For such topics, this method appends
        a separate step directly to the plan.
        """
        new = []
        for name in names:
            _, partitions, replicas, config = self._wanted.topics[name]
            new.append(NewTopic(name, partitions or CLUSTER_DEFAULT, replicas or CLUSTER_DEFAULT, configs=config))
            values = {"partitions": partitions, "replicas": replicas, **config}
            shown = ", ".join(f"{key}={value}" for key, value in values.items() if value is not None)
            self._plan.add(Change("topic", name, "create", new=shown or None))
        inheriting = [each._replace(configs={**defaults, **each.configs}) for each in new]
        refused, early = _refusals(self._client, inheriting, validate_only=True), []
        if defaults and (doubtful := [each for each in new if each.name in refused]):
            always = _refusals(self._client, doubtful, validate_only=True)
            early = [each for each in doubtful if each.name not in always]
            refused = {name: error for name, error in refused.items() if name in always}
            self._plan.steps.append(partial(_create_missing, self._client, early))
        for name, error in refused.items():
            topic = self._wanted.topics[name]
            self._plan.lacks_brokers |= error.code == ErrorCode.INVALID_REPLICATION_FACTOR
            with self._plan.checking(topic.place, f"topic {name}"), config_error_hints("topic", topic.config):
                raise error
        first = {each.name for each in early}
        return [partial(_create_missing, self._client, [each for each in new if each.name not in first])]

    def _change_sizes(self, names: Sequence[str]) -> None:
        replicas = replica_counts(self._client, self._existing.values()) if names else {}
        differing = [name for name in names if not self._has_size(name, replicas[name])]
        steps: Steps = []
        added: dict[str, range] = {}
        for name, outcome in self._client.map_outcomes(
            lambda each: self._change_size(each, replicas[each]), differing
        ).items():
            with self._plan.checking(self._wanted.topics[name].place, f"topic {name}"):
                if isinstance(outcome, ClientError):
                    raise outcome
                steps += outcome
                if outcome:
                    added[name] = range(len(self._existing[name].partitions), self._wanted.topics[name].partitions or 0)
        self._plan.steps += self._together(steps)
        moved = {each.topic: list(each.describe()) for each in predict_moved_keys(self._client, added)}
        for name, warnings in check_added_partitions(self._client, added).items():
            place = self._wanted.topics[name].place
            self._plan.warnings += [f"{place}: topic {name}: {each}" for each in (*moved.get(name, ()), *warnings)]

    def _has_size(self, name: str, replicas: set[int]) -> bool:
        topic, count = self._wanted.topics[name], len(self._existing[name].partitions)
        return topic.partitions in (None, count) and (topic.replicas is None or replicas == {topic.replicas})

    def _change_size(self, name: str, replicas: set[int]) -> Steps:
        topic, count = self._wanted.topics[name], len(self._existing[name].partitions)
        if topic.replicas is not None and replicas != {topic.replicas}:
            raise ClientError(
                f"it has {' or '.join(map(str, sorted(replicas)))} replicas, not {topic.replicas}; "
                f"`barnabas cluster reassign` with --replicas changes that"
            )
        assert topic.partitions is not None
        if topic.partitions < count:
            raise ClientError(f"it has {count} partitions, which cannot be reduced to {topic.partitions}")
        if not self._plan.add(Change("topic", name, "partitions", str(count), str(topic.partitions), "moves keys")):
            return []
        add_partitions(self._client, {name: topic.partitions}, validate_only=True)
        return [partial(_grow, self._client, name, topic.partitions)]


def _is_same_value(kind: str, name: str, old: str, new: str) -> bool:
    """Whether two texts mean the same value of a setting. For example, a cluster returns 0.10 as 0.1."""
    key = key_table(kind)[without_listener(name)]
    try:
        return old == new or parse_type(key, old) == parse_type(key, new)
    except ConfigError:
        return False


# Another run may be faster than this one. The comparison after the last step shows whether it wanted the same.


def _refusals(client: Client, topics: Sequence[NewTopic], *, validate_only: bool) -> dict[str, RefusedError]:
    refused = create_topics(client, topics, validate_only=validate_only)
    return {name: error for name, error in refused.items() if error.code != ErrorCode.TOPIC_ALREADY_EXISTS}


def _create_missing(client: Client, topics: Sequence[NewTopic]) -> None:
    if refused := _refusals(client, topics, validate_only=False):
        name, error = next(iter(refused.items()))
        raise RefusedError(error.code, f"topic {name}: {error}")


def _grow(client: Client, name: str, count: int) -> None:
    try:
        add_partitions(client, {name: count})
    except RefusedError as error:
        if error.code != ErrorCode.INVALID_PARTITIONS:
            raise
