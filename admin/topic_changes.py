"""Warns about topic changes that are allowed but can make applications miss records or stop."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from admin.stream_topics import KAFKA_STREAMS, classify, find_for_group
from admin.streams_partitions import describe_other_inputs, describe_risk, guess_limits, read_limits
from client.advice import command
from client.any_group import find_group
from client.client import Client
from client.configs import TOPIC, Resource, describe_broker_configs, describe_configs
from client.errors import ClientError, RefusedError
from client.groups import CLASSIC, SHARE, Group, Topology, committed, list_all_groups
from client.topics import all_topics
from common.listing import some_of
from config.retention import COMPACT, parse_policies

TIMEOUT_S: Final = 5.0
COMMIT_KEY: Final = "barnabas.new.partitions.commit.enable"
POLICY_KEY: Final = "cleanup.policy"
COMPACTION_WARNING: Final = (
    "compaction removes all existing records without a key, and producers can no longer write such records"
)
STREAMS_ASSIGNOR: Final = "stream"
_MAY_SKIP: Final = "may skip the first records of the new partitions, unless auto.offset.reset is earliest"


def check_compaction(client: Client, topics: Collection[str], settings: Mapping[str, str]) -> dict[str, str]:
    """Returns a warning for each topic in which `settings` would turn compaction on. Call this before applying them."""
    if COMPACT not in parse_policies(settings.get(POLICY_KEY)):
        return {}
    found = {}
    with suppress(ClientError), client.timeout(TIMEOUT_S):  # A policy that cannot be read may change.
        found = describe_configs(
            client, [Resource(TOPIC, each) for each in topics], keys=[POLICY_KEY], skips_denied=True
        )
    policies = {topic.name: each.value for topic, entries in found.items() for each in entries}
    return {
        each: f"{each}: {COMPACTION_WARNING}" for each in topics if COMPACT not in parse_policies(policies.get(each))
    }


class _Reader(NamedTuple):
    """A group, with the topics that it reads."""

    id: str
    has_members: bool
    committed: set[str]
    subscribed: set[str]
    refusal: str | None = None
    """Why the group could not be described, in which case its topics are unknown."""
    topology: Topology | None = None
    may_be_classic_streams: bool = False
    hides_topics: bool = False
    has_streams_assignor: bool = False

    @property
    def topics(self) -> set[str]:
        return self.subscribed if self.has_members else self.committed


def check_added_partitions(client: Client, added: Mapping[str, range | None]) -> dict[str, list[str]]:
    """Returns warnings, by topic, about groups that may skip the first records of new partitions, and about Kafka
    Streams applications that would stop.

    Call this before adding the partitions. `added` has each topic's new partition numbers, or None if they are not
    chosen yet.

    A group with `auto.offset.reset=latest` skips the records that reach a new partition before the group starts reading
    there. A Barnabas coordinator can protect the group by committing the new partition's start offset. But the
    coordinator protects only groups that subscribe to the topic and already have committed offsets in it. The warnings
    name the groups that may be unprotected.
    """
    if not added:
        return {}
    try:
        with client.timeout(TIMEOUT_S):
            readers = _find_readers(client)
            stopping = _find_stopping(client, added, readers)
    except ClientError as error:
        text = (
            f"a group that is stopped or uses assign() {_MAY_SKIP}, and a Kafka Streams application with state may "
            f"stop. The groups could not be checked: {error}"
        )
        return {topic: [text] for topic in added}
    lacking, error_text = [], None
    try:
        with client.timeout(TIMEOUT_S):
            lacking = _find_brokers_without_commits(client)
    except ClientError as error:  # An application's user may not read the brokers' settings.
        error_text = str(error)
    return {
        topic: [*stopping[topic], *_describe_uncovered(topic, new, readers, lacking, error_text)]
        for topic, new in added.items()
    }


def _find_stopping(
    client: Client, added: Mapping[str, range | None], readers: Collection[_Reader]
) -> dict[str, list[str]]:
    """Returns warnings, by topic, about the Kafka Streams applications whose topics would no longer fit together."""
    classic = [each for each in readers if each.may_be_classic_streams and added.keys() & each.topics]
    counts = {each.name: len(each.partitions) for each in all_topics(client)} if classic else {}
    ids = [each.id for each in readers]
    new_counts = {topic: None if new is None else new.stop for topic, new in added.items()}

    def describe_inputs(group: str, topic: str, inputs: Collection[str], sizes: Mapping[str, int]) -> str | None:
        others = [name for name in inputs if name != topic and name in sizes and classify(name) is None]
        return describe_other_inputs(
            group, {name: new_counts.get(name) or sizes[name] for name in others}, new_counts[topic]
        )

    def describe(topic: str) -> Iterator[str | None]:
        count = new_counts[topic]
        for each in readers:
            if each.topology is not None:
                yield describe_risk(each.id, list(read_limits(each.topology, topic)), count)
                if topic in each.topology.sources:
                    yield describe_inputs(each.id, topic, each.topology.sources, each.topology.partitions)
            elif each.may_be_classic_streams and topic in each.topics:
                yield describe_risk(each.id, list(guess_limits(each.id, ids, counts, topic)), count)
                internal = find_for_group(counts, each.id, ids).values()
                if each.has_streams_assignor or any(kind.library == KAFKA_STREAMS for kind in internal):
                    yield describe_inputs(each.id, topic, each.topics, counts)

    return {topic: list(filter(None, describe(topic))) for topic in added}


def _find_brokers_without_commits(client: Client) -> list[int]:
    configs = describe_broker_configs(client, sorted(client.retry(client.view).nodes), keys=[COMMIT_KEY])
    values = {broker: {each.name: each.value for each in entries} for broker, entries in configs.items()}
    return [broker for broker in sorted(values) if values[broker].get(COMMIT_KEY) != "true"]


def _find_readers(client: Client) -> list[_Reader]:
    def describe(group_id: str) -> _Reader:
        try:
            group, topics = find_group(client, group_id), {each.topic for each in committed(client, group_id)}
        except RefusedError as error:
            return _Reader(group_id, False, set(), set(), str(error))
        if group is None:
            return _Reader(group_id, False, topics, set())
        # A classic group hides its subscriptions during a rebalance, and mostly keeps them.
        is_hidden = group.type == CLASSIC and group.state != "Stable"
        subscribed = set() if not group.members else topics if is_hidden else _list_subscribed(group)
        has_streams_assignor = group.type == CLASSIC and group.assignor == STREAMS_ASSIGNOR
        return _Reader(
            group_id,
            bool(group.members),
            topics,
            subscribed,
            topology=group.topology,
            may_be_classic_streams=is_hidden or has_streams_assignor,
            hides_topics=group.hides_topics,
            has_streams_assignor=has_streams_assignor,
        )

    # The coordinator of a share group sets the start of new partitions itself.
    ids = [each.id for each in list_all_groups(client) if each.reads_topics and each.type != SHARE]
    return list(client.map(describe, ids))


def _list_subscribed(group: Group) -> set[str]:
    if group.topology is not None:
        return {topic for topics in group.topology.inputs.values() for topic in topics}
    return {
        topic for member in group.members for topic in (*member.subscribed, *(each.topic for each in member.assignment))
    }


def _describe_uncovered(
    topic: str, new: range | None, readers: Collection[_Reader], lacking: list[int], brokers_error: str | None
) -> Iterator[str]:
    running = [each for each in readers if topic in each.subscribed]
    others = [each for each in readers if topic in each.committed - each.subscribed]
    if lacking and running:
        yield (
            f"{_name(running)} {_MAY_SKIP}: broker {some_of(lacking)} does not commit their start, which needs "
            f"Barnabas with {COMMIT_KEY}=true"
        )
    elif uncommitted := [each for each in running if topic not in each.committed]:
        yield f"{_name(uncommitted)} (no committed offsets in this topic) {_MAY_SKIP}"
    if brokers_error is not None and (covered := [each for each in running if topic in each.committed]):
        yield (
            f"{_name(covered)} will read the new partitions from their beginning if the brokers have the defaults of "
            f"Barnabas, which was not checked ({brokers_error}). To confirm it, look for committed offsets in "
            f"those partitions: {command('group', 'describe', names=[covered[0].id])}"
        )
    if undecided := [each for each in readers if each.hides_topics and topic not in each.committed]:
        yield f"{_name(undecided)} (rebalancing, so perhaps subscribed without committed offsets) {_MAY_SKIP}"
    if unsubscribed := [each for each in others if each.has_members]:
        yield f"{_name(unsubscribed)} (not subscribed to this topic now) {_MAY_SKIP}"
    if stopped := [each for each in others if not each.has_members]:
        remedy = (
            "An application that chooses its own start offsets needs nothing. Otherwise, once the partitions exist, "
            "set the offsets there to the start"
        )
        if new is not None:
            partitions = f"--topic={topic}:{','.join(map(str, new))}"
            remedy += " for each group: " if len(stopped) > 1 else ": "
            remedy += command("group", "seek", partitions, "--to=start", names=[stopped[0].id])
        yield f"{_name(stopped)} (stopped, or using assign()) {_MAY_SKIP}. {remedy}"
    if refused := [each for each in readers if each.refusal is not None]:
        yield f"{_name(refused)} {'were' if len(refused) > 1 else 'was'} not checked: {refused[0].refusal}"


def _name(readers: Collection[_Reader]) -> str:
    noun = "groups" if len(readers) > 1 else "group"
    return f"the {noun} {some_of([each.id for each in readers])}"
