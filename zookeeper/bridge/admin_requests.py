"""Executes the admin requests that tools have made through ZooKeeper."""

from __future__ import annotations

from typing import Final

from client.client import Client
from client.configs import BROKER, TOPIC, Resource, alter_configs
from client.elections import elect_leaders
from client.errors import ClientError, RefusedError
from client.listing import some_of
from client.quotas import alter_quotas
from client.reassignments import reassign
from client.topics import NewTopic, add_partitions, create_topic, delete_topic_with_id
from config.broker_changes import find_broker_key
from protocol.errors import ErrorCode
from protocol.sasl.scram import MECHANISMS
from zookeeper.bridge.configs import QUOTA_TYPES, quota_entity
from zookeeper.bridge.plan import AddPartitions, Alter, CreateTopic, DeleteTopic, Elect, Operation, Reassign
from zookeeper.migration.znodes.configs import BROKER_CONFIGS, TOPIC_CONFIGS
from zookeeper.migration.znodes.content import DEFAULT

_PASSWORDS: Final = (
    "the nodes in ZooKeeper do not hold enough of a password to set it; use kafka-configs --bootstrap-server"
)


class InvalidRequestError(ClientError):
    """No cluster could execute the request. The message says why."""


def execute(request: Operation, client: Client) -> list[str]:
    """Executes a request. Returns descriptions of its rejected parts; raises ClientError if it failed as a whole."""
    match request:
        case CreateTopic():
            if not request.assignment:
                raise InvalidRequestError("its node does not give replicas to partitions from 0 on")
            try:
                create_topic(client, NewTopic(request.name, assignment=request.assignment, configs=request.config))
            except RefusedError as error:
                # Then it was created before the bridge could record that.
                if error.code != ErrorCode.TOPIC_ALREADY_EXISTS:
                    raise
        case AddPartitions():
            add_partitions(client, {request.name: request.total}, request.assignment)
        case DeleteTopic():
            try:
                delete_topic_with_id(client, request.id)
            except RefusedError as error:
                if error.code != ErrorCode.UNKNOWN_TOPIC_ID:
                    raise
        case Reassign():
            return [f"{partition}: {error}" for partition, error in reassign(client, request.replicas).items()]
        case Elect():
            refused = elect_leaders(client, request.partitions)[1]
            return [f"{partition}: {error}" for partition, error in refused.items()]
        case Alter():
            return _alter(request, client)
    return []


def _alter(request: Alter, client: Client) -> list[str]:
    folder, _, name = request.path.rpartition("/")
    if request.path.removeprefix("/config/").partition("/")[0] in QUOTA_TYPES:
        return _alter_quotas(request, client)
    if folder == BROKER_CONFIGS:
        for key in request.changes:
            found = find_broker_key(key)
            if found is not None and found.is_sensitive:
                raise InvalidRequestError(
                    f"{key} is encrypted there for brokers of Apache Kafka: set it with kafka-configs here"
                )
    type_ = TOPIC if folder == TOPIC_CONFIGS else BROKER
    alter_configs(client, Resource(type_, "" if name == DEFAULT else name), request.changes, request.deletions)
    return []


def _alter_quotas(request: Alter, client: Client) -> list[str]:
    refused = [f"{key}: {_PASSWORDS}" for key in (*request.changes, *request.deletions) if key in MECHANISMS]
    changes = {}
    for key, text in request.changes.items():
        if key not in MECHANISMS:
            try:
                changes[key] = float(text)
            except ValueError:
                raise InvalidRequestError(f"{key}={text} is not a number") from None
    deletions = [key for key in request.deletions if key not in MECHANISMS]
    if not changes and not deletions:
        raise InvalidRequestError(refused[0])
    alter_quotas(client, quota_entity(request.path), changes, deletions)
    return refused


def describe_request(request: Operation) -> str:
    """Returns a readable description of a request."""
    match request:
        case CreateTopic():
            return f"create topic {request.name} (partitions: {len(request.assignment)})"
        case AddPartitions():
            return f"add partitions to topic {request.name} (now: {request.total})"
        case DeleteTopic():
            return f"delete topic {request.name}"
        case Reassign():
            return f"reassign {some_of(request.replicas)}"
        case Elect():
            return f"elect the preferred leaders of {some_of(request.partitions)}"
        case Alter():
            changes = [
                *(f"{key}=..." if key in MECHANISMS else f"{key}={value}" for key, value in request.changes.items())
            ]
            return f"set {', '.join([*changes, *(f'no {key}' for key in request.deletions)])} for {request.path[8:]}"
