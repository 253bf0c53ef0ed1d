"""The table of APIs: the node serves an API if and only if it is listed here.

Each row gives:

- the handler module (`broker.api.handlers.<name>`, imported on the first request);
- the listeners that serve the API;
- the ACLs required on each listener.

Several APIs may share a handler module. The APIs that the active controller handles use the module `forwarded` on
brokers, and `controller_request` on controllers. Version ranges come from `protocol.apis`, up to the highest stable
version. The ApiVersions response is derived from this table, so it advertises only supported versions.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

from broker.security.required_acls import LEFT_TO_CONTROLLER, NOTHING, RequiredAcl, RequiredAcls, of_cluster, requires
from protocol import apis
from protocol.acls import Operation, ResourceType
from protocol.apis import APIS, PRODUCE_LOWEST_ADVERTISED_VERSION


class ListenerKind(Enum):
    BROKER = "broker"
    CONTROLLER = "controller"


class ListenerAcls(NamedTuple):
    """The ACLs that an API requires on each kind of listener.

    None means that this kind of listener does not serve the API.
    """

    broker: RequiredAcls | None = None
    controller: RequiredAcls | None = None

    def at(self, kind: ListenerKind) -> RequiredAcls | None:
        return self.broker if kind is ListenerKind.BROKER else self.controller


def at_brokers(required: RequiredAcls) -> ListenerAcls:
    return ListenerAcls(broker=required)


def at_controllers(required: RequiredAcls) -> ListenerAcls:
    return ListenerAcls(controller=required)


def at_both(broker: RequiredAcls, controller: RequiredAcls) -> ListenerAcls:
    return ListenerAcls(broker, controller)


@dataclass(frozen=True, slots=True)
class Api:
    key: int
    served: ListenerAcls
    """The kinds of listener that serve the API, with the ACLs required on each. This field is mandatory, so that no API
    is served without declaring its ACLs.
    """
    on_broker: str | None = None
    """The handler module on broker listeners, if it differs from `name`."""
    on_controller: str | None = None
    """The handler module on controller listeners, if it differs from `name`."""
    lowest_advertised: int | None = None
    """The minimum version to advertise in ApiVersions, if it differs from the lowest supported version. Some clients
    work only if an older version is advertised."""
    cancel_on_disconnect: bool = False
    """Whether a waiting request is cancelled when its client disconnects. This is set only for read-only APIs."""

    @property
    def name(self) -> str:
        """The API's name in snake_case. It is also the name of the default handler module."""
        return APIS[self.key].module

    def module(self, kind: ListenerKind) -> str:
        other = self.on_broker if kind is ListenerKind.BROKER else self.on_controller
        return f"broker.api.handlers.{other or self.name}"

    def required_acls(self, kind: ListenerKind) -> RequiredAcls:
        required = self.served.at(kind)
        assert required is not None, f"{self.name} is not supported on listeners of a {kind.value}"
        return required

    def dispatcher_acls(self, kind: ListenerKind) -> tuple[RequiredAcl, ...]:
        """Returns the ACLs that the dispatcher must check on this kind of listener before the handler runs."""
        is_checked_later = kind is ListenerKind.CONTROLLER and self.on_controller in BY_CONTROLLER
        return () if is_checked_later else self.required_acls(kind).whole

    @property
    def lowest_version(self) -> int:
        return APIS[self.key].lowest

    @property
    def highest_version(self) -> int:
        """The highest stable version."""
        return APIS[self.key].highest_stable

    @property
    def advertised(self) -> tuple[int, int, int]:
        lowest = self.lowest_version if self.lowest_advertised is None else self.lowest_advertised
        return self.key, lowest, self.highest_version


FORWARDED: Final = "forwarded"
RAFT: Final = "quorum_request"
CONTROL: Final = "controller_request"
HEARTBEAT: Final = "broker_heartbeat"
ACLS: Final = "acl_changes"
TOKENS: Final = "delegation_token_changes"
SHARE_STATE: Final = "share_state"

BY_CONTROLLER: Final = frozenset({RAFT, CONTROL, HEARTBEAT, ACLS})
"""The handler modules that pass requests to `ControllerRequests`. That class checks the ACLs itself, because it also
receives forwarded requests, which carry the original client's principal.
"""

_ACT: Final = requires(of_cluster(Operation.CLUSTER_ACTION))
"""The ACL requirement for requests between nodes: ClusterAction on the cluster."""
_ALTER: Final = requires(of_cluster(Operation.ALTER))
_DESCRIBE: Final = requires(of_cluster(Operation.DESCRIBE))
_CREATE_TOKENS: Final = requires(each=[RequiredAcl(Operation.CREATE_TOKENS, ResourceType.USER)])
"""The ACL requirement of CreateDelegationToken. The ACL is needed only if the sender requests a token for
another user.
"""


def _group(operation: Operation) -> RequiredAcl:
    return RequiredAcl(operation, ResourceType.GROUP, "group_id")


def _topics(*operations: Operation) -> tuple[RequiredAcl, ...]:
    return tuple(RequiredAcl(operation, ResourceType.TOPIC) for operation in operations)


def _of_configs(operation: Operation) -> RequiredAcls:
    resources = ResourceType.CLUSTER, ResourceType.TOPIC, ResourceType.GROUP
    return requires(each=[RequiredAcl(operation, resource) for resource in resources])


_READ_GROUP: Final = _group(Operation.READ)
_WRITE_TRANSACTION: Final = RequiredAcl(Operation.WRITE, ResourceType.TRANSACTIONAL_ID, "transactional_id")
_DESCRIBE_GROUP: Final = RequiredAcl(Operation.DESCRIBE, ResourceType.GROUP)
_DESCRIBE_TRANSACTION: Final = RequiredAcl(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID)
_DESCRIBE_TOPIC: Final = _topics(Operation.DESCRIBE)
_READ_TOPIC: Final = _topics(Operation.READ)
_WRITE_TOPIC: Final = _topics(Operation.WRITE)

TABLE: Final = (
    Api(
        apis.PRODUCE,
        at_brokers(requires(each=[_WRITE_TRANSACTION, *_WRITE_TOPIC])),
        lowest_advertised=PRODUCE_LOWEST_ADVERTISED_VERSION,
    ),
    Api(
        apis.FETCH,
        at_both(requires(each=[of_cluster(Operation.CLUSTER_ACTION), *_READ_TOPIC]), _ACT),
        on_controller=RAFT,
        cancel_on_disconnect=True,
    ),
    Api(
        apis.LIST_OFFSETS,
        at_brokers(
            requires(each=[*_DESCRIBE_TOPIC, of_cluster(Operation.CLUSTER_ACTION), of_cluster(Operation.DESCRIBE)])
        ),
    ),
    Api(
        apis.METADATA,
        at_brokers(
            requires(
                each=[
                    *_topics(Operation.DESCRIBE, Operation.CREATE),
                    of_cluster(Operation.CREATE),
                    of_cluster(Operation.DESCRIBE),
                ]
            )
        ),
    ),
    Api(apis.OFFSET_COMMIT, at_brokers(requires(_READ_GROUP, each=_READ_TOPIC))),
    Api(apis.OFFSET_FETCH, at_brokers(requires(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(
        apis.FIND_COORDINATOR,
        at_brokers(requires(each=[_DESCRIBE_GROUP, _DESCRIBE_TRANSACTION, of_cluster(Operation.CLUSTER_ACTION)])),
    ),
    Api(apis.JOIN_GROUP, at_brokers(requires(_READ_GROUP))),
    Api(apis.HEARTBEAT, at_brokers(requires(_READ_GROUP))),
    Api(apis.LEAVE_GROUP, at_brokers(requires(_READ_GROUP))),
    Api(apis.SYNC_GROUP, at_brokers(requires(each=[_READ_GROUP]))),
    Api(apis.DESCRIBE_GROUPS, at_brokers(requires(each=[_DESCRIBE_GROUP]))),
    Api(apis.LIST_GROUPS, at_brokers(requires(each=[of_cluster(Operation.DESCRIBE), _DESCRIBE_GROUP]))),
    Api(apis.SASL_HANDSHAKE, at_both(NOTHING, NOTHING)),
    Api(apis.API_VERSIONS, at_both(NOTHING, NOTHING)),
    Api(
        apis.CREATE_TOPICS,
        at_both(
            LEFT_TO_CONTROLLER,
            requires(each=[of_cluster(Operation.CREATE), *_topics(Operation.CREATE, Operation.DESCRIBE_CONFIGS)]),
        ),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(
        apis.DELETE_TOPICS,
        at_both(
            LEFT_TO_CONTROLLER,
            requires(each=[of_cluster(Operation.DELETE), *_topics(Operation.DELETE, Operation.DESCRIBE)]),
        ),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(apis.DELETE_RECORDS, at_brokers(requires(each=_topics(Operation.DELETE)))),
    Api(
        apis.INIT_PRODUCER_ID,
        at_brokers(requires(each=[_WRITE_TRANSACTION, of_cluster(Operation.IDEMPOTENT_WRITE), *_WRITE_TOPIC])),
    ),
    Api(
        apis.OFFSET_FOR_LEADER_EPOCH,
        at_brokers(requires(each=[of_cluster(Operation.CLUSTER_ACTION), *_DESCRIBE_TOPIC])),
    ),
    Api(
        apis.ADD_PARTITIONS_TO_TXN,
        at_brokers(requires(each=[of_cluster(Operation.CLUSTER_ACTION), _WRITE_TRANSACTION, *_WRITE_TOPIC])),
    ),
    Api(apis.ADD_OFFSETS_TO_TXN, at_brokers(requires(_WRITE_TRANSACTION, _READ_GROUP))),
    Api(apis.END_TXN, at_brokers(requires(_WRITE_TRANSACTION))),
    Api(apis.WRITE_TXN_MARKERS, at_brokers(requires(of_cluster(Operation.CLUSTER_ACTION, instead=Operation.ALTER)))),
    Api(apis.TXN_OFFSET_COMMIT, at_brokers(requires(_WRITE_TRANSACTION, _READ_GROUP, each=_READ_TOPIC))),
    Api(apis.DESCRIBE_ACLS, at_both(_DESCRIBE, _DESCRIBE)),
    Api(apis.CREATE_ACLS, at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=ACLS, on_controller=ACLS),
    Api(apis.DELETE_ACLS, at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=ACLS, on_controller=ACLS),
    Api(
        apis.DESCRIBE_CONFIGS,
        at_both(_of_configs(Operation.DESCRIBE_CONFIGS), _of_configs(Operation.DESCRIBE_CONFIGS)),
    ),
    Api(apis.ALTER_CONFIGS, at_both(LEFT_TO_CONTROLLER, _of_configs(Operation.ALTER_CONFIGS)), on_controller=CONTROL),
    Api(apis.ALTER_REPLICA_LOG_DIRS, at_brokers(_ALTER)),
    Api(apis.DESCRIBE_LOG_DIRS, at_brokers(_DESCRIBE)),
    Api(apis.SASL_AUTHENTICATE, at_both(NOTHING, NOTHING)),
    Api(
        apis.CREATE_PARTITIONS,
        at_both(LEFT_TO_CONTROLLER, requires(each=_topics(Operation.ALTER))),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(apis.CREATE_DELEGATION_TOKEN, at_both(_CREATE_TOKENS, _CREATE_TOKENS), on_broker=TOKENS, on_controller=TOKENS),
    Api(apis.RENEW_DELEGATION_TOKEN, at_both(NOTHING, NOTHING), on_broker=TOKENS, on_controller=TOKENS),
    Api(apis.EXPIRE_DELEGATION_TOKEN, at_both(NOTHING, NOTHING), on_broker=TOKENS, on_controller=TOKENS),
    Api(
        apis.DESCRIBE_DELEGATION_TOKEN,
        at_brokers(
            requires(
                each=[
                    RequiredAcl(Operation.DESCRIBE, ResourceType.DELEGATION_TOKEN),
                    RequiredAcl(Operation.DESCRIBE_TOKENS, ResourceType.USER),
                ]
            )
        ),
    ),
    Api(apis.DELETE_GROUPS, at_brokers(requires(each=[RequiredAcl(Operation.DELETE, ResourceType.GROUP)]))),
    Api(apis.ELECT_LEADERS, at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=CONTROL),
    Api(
        apis.INCREMENTAL_ALTER_CONFIGS,
        at_both(_of_configs(Operation.ALTER_CONFIGS), _of_configs(Operation.ALTER_CONFIGS)),
        on_controller=CONTROL,
    ),
    Api(
        apis.ALTER_PARTITION_REASSIGNMENTS,
        at_both(LEFT_TO_CONTROLLER, _ALTER),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(
        apis.LIST_PARTITION_REASSIGNMENTS,
        at_both(LEFT_TO_CONTROLLER, _DESCRIBE),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(apis.OFFSET_DELETE, at_brokers(requires(_group(Operation.DELETE), each=_READ_TOPIC))),
    Api(apis.DESCRIBE_CLIENT_QUOTAS, at_brokers(requires(of_cluster(Operation.DESCRIBE_CONFIGS)))),
    Api(
        apis.ALTER_CLIENT_QUOTAS,
        at_both(LEFT_TO_CONTROLLER, requires(of_cluster(Operation.ALTER_CONFIGS))),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(apis.DESCRIBE_USER_SCRAM_CREDENTIALS, at_brokers(_DESCRIBE)),
    Api(
        apis.ALTER_USER_SCRAM_CREDENTIALS,
        at_both(LEFT_TO_CONTROLLER, _ALTER),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(apis.VOTE, at_controllers(_ACT), on_controller=RAFT),
    Api(apis.BEGIN_QUORUM_EPOCH, at_controllers(_ACT), on_controller=RAFT),
    Api(apis.END_QUORUM_EPOCH, at_controllers(_ACT), on_controller=RAFT),
    Api(apis.DESCRIBE_QUORUM, at_both(LEFT_TO_CONTROLLER, _DESCRIBE), on_broker=FORWARDED, on_controller=RAFT),
    Api(apis.ALTER_PARTITION, at_controllers(_ACT), on_controller=CONTROL),
    Api(apis.UPDATE_FEATURES, at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=CONTROL),
    Api(apis.ENVELOPE, at_controllers(_ACT)),
    Api(apis.FETCH_SNAPSHOT, at_controllers(_ACT), on_controller=RAFT),
    Api(apis.DESCRIBE_CLUSTER, at_both(requires(each=[of_cluster(Operation.DESCRIBE)]), _ALTER)),
    Api(apis.DESCRIBE_PRODUCERS, at_brokers(requires(each=_READ_TOPIC))),
    Api(apis.BROKER_REGISTRATION, at_controllers(_ACT), on_controller=CONTROL),
    Api(apis.BROKER_HEARTBEAT, at_controllers(_ACT), on_controller=HEARTBEAT),
    Api(apis.UNREGISTER_BROKER, at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=CONTROL),
    Api(apis.DESCRIBE_TRANSACTIONS, at_brokers(requires(each=[_DESCRIBE_TRANSACTION, *_DESCRIBE_TOPIC]))),
    Api(apis.LIST_TRANSACTIONS, at_brokers(requires(each=[_DESCRIBE_TRANSACTION]))),
    Api(apis.ALLOCATE_PRODUCER_IDS, at_controllers(_ACT), on_controller=CONTROL),
    Api(apis.CONSUMER_GROUP_HEARTBEAT, at_brokers(requires(each=[_READ_GROUP, *_DESCRIBE_TOPIC]))),
    Api(apis.CONSUMER_GROUP_DESCRIBE, at_brokers(requires(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(apis.CONTROLLER_REGISTRATION, at_controllers(_ACT), on_controller=CONTROL),
    Api(apis.GET_TELEMETRY_SUBSCRIPTIONS, at_brokers(NOTHING)),
    Api(apis.PUSH_TELEMETRY, at_brokers(NOTHING)),
    Api(apis.ASSIGN_REPLICAS_TO_DIRS, at_controllers(_ACT), on_controller=CONTROL),
    Api(apis.LIST_CONFIG_RESOURCES, at_brokers(requires(of_cluster(Operation.DESCRIBE_CONFIGS)))),
    Api(apis.DESCRIBE_TOPIC_PARTITIONS, at_brokers(requires(each=_DESCRIBE_TOPIC))),
    Api(apis.SHARE_GROUP_HEARTBEAT, at_brokers(requires(each=[_READ_GROUP, *_DESCRIBE_TOPIC]))),
    Api(apis.SHARE_GROUP_DESCRIBE, at_brokers(requires(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(apis.SHARE_FETCH, at_brokers(requires(each=[_READ_GROUP, *_READ_TOPIC])), cancel_on_disconnect=True),
    Api(apis.SHARE_ACKNOWLEDGE, at_brokers(requires(each=[_READ_GROUP, *_READ_TOPIC]))),
    Api(apis.ADD_RAFT_VOTER, at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=RAFT),
    Api(apis.REMOVE_RAFT_VOTER, at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=RAFT),
    Api(apis.UPDATE_RAFT_VOTER, at_controllers(_ACT), on_controller=RAFT),
    Api(apis.INITIALIZE_SHARE_GROUP_STATE, at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(apis.READ_SHARE_GROUP_STATE, at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(apis.WRITE_SHARE_GROUP_STATE, at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(apis.DELETE_SHARE_GROUP_STATE, at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(apis.READ_SHARE_GROUP_STATE_SUMMARY, at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(
        apis.STREAMS_GROUP_HEARTBEAT,
        at_brokers(
            requires(each=[_READ_GROUP, *_topics(Operation.DESCRIBE, Operation.CREATE), of_cluster(Operation.CREATE)])
        ),
    ),
    Api(apis.STREAMS_GROUP_DESCRIBE, at_brokers(requires(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(apis.DESCRIBE_SHARE_GROUP_OFFSETS, at_brokers(requires(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(apis.ALTER_SHARE_GROUP_OFFSETS, at_brokers(requires(each=[_READ_GROUP, *_READ_TOPIC]))),
    Api(apis.DELETE_SHARE_GROUP_OFFSETS, at_brokers(requires(each=[_group(Operation.DELETE), *_READ_TOPIC]))),
    Api(apis.STREAMS_GROUP_TOPOLOGY_DESCRIPTION_UPDATE, at_brokers(requires(each=[_READ_GROUP]))),
    Api(apis.UNREGISTER_CONTROLLER, at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=CONTROL),
)

PRIVATE_API: Final = Api(
    apis.PRIVATE_CALL, at_both(NOTHING, _ACT), on_broker="private_call", on_controller="exchange_generations"
)
"""The private API. It is not in `TABLE`, so that ApiVersions does not advertise it. On a broker, the
handler checks the ACLs for each call.
"""


def served_on(kind: ListenerKind) -> dict[int, Api]:
    """Returns the APIs that one kind of listener serves, by API key, in ascending order."""
    return {api.key: api for api in sorted(TABLE, key=lambda api: api.key) if api.served.at(kind) is not None}
