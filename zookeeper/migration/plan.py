"""Plans a migration from the old cluster's znodes and its brokers' property files. This module does no I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from broker.metadata.image import ConfigResourceType
from common.listing import some_of
from config.listeners import SECURITY_PROTOCOLS, Voter
from protocol.ids import OffsetAndEpoch
from zookeeper.migration.bundle import metadata_file, properties_file, snapshot_of
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.old_cluster import OldCluster, read_cluster
from zookeeper.migration.properties import (
    OldBroker,
    Quorum,
    free_listener_name,
    free_ports,
    mechanism_of,
    new_properties,
)
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.cluster import read_controller_epoch
from zookeeper.migration.znodes.topics import DELETED_TOPICS

CONTROLLERS: Final = 3
"""The default number of controllers: the smallest quorum that tolerates one failure.

Additional controllers only slow the quorum down.
"""


class MigrationOptions(NamedTuple):
    """The options of `barnabas migrate zookeeper`, apart from the brokers' property files."""

    controllers: Sequence[str] = ()
    """The brokers that become controllers, each as ID or ID@HOST:PORT."""
    protocol: str | None = None
    """The security protocol of the controllers' listener. None means the inter-broker listener's protocol."""
    absent: frozenset[int] = frozenset()
    """The ids of brokers that are gone for good, and are not migrated."""
    insecure_ignore: frozenset[str] = frozenset()
    """The unsupported settings that the new nodes may ignore, although they affect security or durability
    (`--insecure-ignore`)."""


class Plan(NamedTuple):
    cluster: OldCluster
    voters: Sequence[Voter]
    protocol: str
    snapshot_id: OffsetAndEpoch
    properties: Mapping[int, str]
    notes: Sequence[str]


def make_plan(tree: Tree, brokers: Sequence[OldBroker], options: MigrationOptions) -> Plan:
    """Plans a migration from the old cluster's znodes and the brokers' files.

    Raises MigrationError if information is missing or contradictory.
    """
    _check_brokers(brokers)
    cluster = read_cluster(tree, brokers)
    _check_all_there(cluster, brokers, options.absent)
    protocol = _protocol(brokers, options.protocol)
    voters = _voters(brokers, options.controllers)
    snapshot_id = snapshot_of(cluster.image, read_controller_epoch(tree))
    quorum = Quorum(cluster.id, voters, free_listener_name(brokers), protocol, metadata_file(snapshot_id))
    properties = {broker.id: new_properties(broker, quorum) for broker in brokers}
    return Plan(cluster, voters, protocol, snapshot_id, properties, list(_notes(tree, cluster, brokers, options)))


def _check_brokers(brokers: Sequence[OldBroker]) -> None:
    by_id: dict[int, OldBroker] = {}
    for broker in brokers:
        other = by_id.setdefault(broker.id, broker)
        if other is not broker:
            raise MigrationError(f"{other.file} and {broker.file} both belong to broker {broker.id}")


def _check_all_there(cluster: OldCluster, brokers: Sequence[OldBroker], absent: frozenset[int]) -> None:
    known = {broker.id for broker in brokers} | absent
    replicas = {each for _, _, partition in cluster.image.topics.partitions() for each in partition.replicas}
    missing = sorted(replicas - known)
    if missing:
        listed = ", ".join(map(str, missing))
        raise MigrationError(
            f"partitions have replicas on {listed}, whose property files are missing: give the files of all brokers "
            f"with --config. If these brokers are permanently gone, add --absent {listed.replace(' ', '')}"
        )


def _protocol(brokers: Sequence[OldBroker], wished: str | None) -> str:
    if wished is not None:
        if wished.upper() not in SECURITY_PROTOCOLS:
            raise MigrationError(f"--controller-protocol {wished}: it must be one of {', '.join(SECURITY_PROTOCOLS)}")
        protocol = wished.upper()
    else:
        protocol = brokers[0].inter_broker_protocol
    mechanism = mechanism_of(brokers[0])
    if protocol.startswith("SASL_") and mechanism.startswith("SCRAM"):
        raise MigrationError(
            f"brokers log in to each other with {mechanism}, which controllers cannot use: SCRAM users are stored in "
            "the metadata, which is unavailable until the controllers have connected. Use --controller-protocol SSL "
            "(with certificates), or PLAINTEXT if only the nodes can reach the controllers' ports"
        )
    return protocol


_CONTROLLER: Final = re.compile(r"(?P<id>[0-9]{1,10})(?:@(?P<host>\[[^\]]+\]|[^:\[\]]+)(?::(?P<port>[0-9]{1,5}))?)?")


def _voters(brokers: Sequence[OldBroker], wished: Sequence[str]) -> list[Voter]:
    by_id = {broker.id: broker for broker in brokers}
    first = sorted(by_id)[: CONTROLLERS if len(by_id) >= CONTROLLERS else 1]
    hosts: dict[int, str] = {}
    ports: dict[int, int] = {}
    for text in wished or map(str, first):
        match = _CONTROLLER.fullmatch(text.strip())
        if match is None:
            raise MigrationError(f"--controllers {text}: expected ID or ID@HOST:PORT")
        controller = int(match["id"])
        if controller not in by_id:
            raise MigrationError(f"--controllers {text}: there is no property file for broker {controller}")
        host = (match["host"] or "").strip("[]") or by_id[controller].host
        if host is None:
            raise MigrationError(
                f"{by_id[controller].file} has no advertised host name for broker {controller}: set "
                f"advertised.listeners there, or use --controllers {controller}@HOST,... for all controllers"
            )
        hosts[controller] = host
        if match["port"]:
            ports[controller] = int(match["port"])
    free = free_ports(brokers, {controller: host for controller, host in hosts.items() if controller not in ports})
    return [Voter(controller, host, {**free, **ports}[controller]) for controller, host in hosts.items()]


def _notes(tree: Tree, cluster: OldCluster, brokers: Sequence[OldBroker], options: MigrationOptions) -> Iterator[str]:
    deleted = tree.children(DELETED_TOPICS)
    if deleted:
        yield (
            f"topics that are being deleted are not migrated: {some_of(deleted)}. The nodes will move their folders "
            "aside"
        )
    if cluster.ignored_topic_settings:
        yield f"obsolete topic settings are ignored: {', '.join(cluster.ignored_topic_settings)}"
    if len(brokers) == 2:
        yield "with two brokers there is one controller: the cluster does not work while that node is down"
    if options.absent:
        yield (
            f"without broker {', '.join(map(str, sorted(options.absent)))}: reassign the partitions with replicas there"
        )
    for broker in brokers:
        defaults = [name for name in ("quota.producer.default", "quota.consumer.default") if name in broker.settings]
        if defaults:
            yield (
                f"{broker.file}: {', '.join(defaults)} are no longer supported; set quotas for <default> clients "
                "instead"
            )


def describe(plan: Plan) -> Iterator[str]:
    """Yields the lines that describe a migration plan to the user."""
    image = plan.cluster.image
    partitions = sum(len(topic.partitions) for topic in image.topics.by_id.values())
    settings = [each for each in image.configs.resources if each.type == ConfigResourceType.TOPIC]
    yield f"cluster      {plan.cluster.id}"
    yield f"nodes        {', '.join(map(str, plan.properties))}"
    yield f"controllers  {', '.join(map(str, plan.voters))} ({plan.protocol})"
    yield f"topics       {len(image.topics.by_id)} with {partitions} partitions, {len(settings)} with settings"
    yield (
        f"users        {len({name for _, name in image.scram.credentials})} with SCRAM, {len(image.acls.acls)} ACLs, "
        f"{len(image.client_quotas.entities)} quotas, {len(image.delegation_tokens.tokens)} delegation tokens"
    )
    yield f"rollback     to brokers of Kafka {plan.cluster.release} or later, until --finalize"
    for note in plan.notes:
        yield f"note: {note}"


def file_names(plan: Plan) -> list[str]:
    return [*(properties_file(node_id) for node_id in plan.properties), metadata_file(plan.snapshot_id)]
