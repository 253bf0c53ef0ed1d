"""THE table of what this node answers: an API stands here if and only if it is served.

The table's rows name a handler module (`broker.api.handlers.<name>`, imported when its first request comes) and say on
which listeners the API is answered, and what its sender needs there. Several rows may share a module: what the active
controller decides, every broker forwards to it in one way (`forwarded`), and every controller takes in one way
(`controller_request`).
Version ranges are those of the protocol's own table (`protocol.apis`) up to the highest stable one, unless a row
narrows them. What ApiVersions advertises is derived from here, so it cannot promise more.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

from broker.security.needs import LEFT_TO_CONTROLLER, NOTHING, Need, Needs, needs, of_cluster
from protocol.acls import Operation, ResourceType
from protocol.apis import APIS, PRODUCE_LOWEST_ADVERTISED_VERSION


class ListenerKind(Enum):
    BROKER = "broker"
    CONTROLLER = "controller"


class Served(NamedTuple):
    """The listeners on which an API is answered, each with what the sender needs there."""

    broker: Needs | None = None
    controller: Needs | None = None

    def at(self, kind: ListenerKind) -> Needs | None:
        return self.broker if kind is ListenerKind.BROKER else self.controller


def at_brokers(needed: Needs) -> Served:
    return Served(broker=needed)


def at_controllers(needed: Needs) -> Served:
    return Served(controller=needed)


def at_both(broker: Needs, controller: Needs) -> Served:
    return Served(broker, controller)


@dataclass(frozen=True, slots=True)
class Api:
    key: int
    name: str
    """In snake_case; the handler's module is called so too, unless the row names another."""
    served: Served
    """Where it is answered, and to whom. So no API is answered without a word on that."""
    on_broker: str | None = None
    """The handler's module on listeners of brokers, if it is another."""
    on_controller: str | None = None
    """The handler's module on listeners of controllers, if it is another."""
    lowest_advertised: int | None = None
    """The lowest version that ApiVersions names, where that must be lower than what is served."""
    cancel_when_gone: bool = False
    """Whether a request that waits is given up when its client disconnects. That is for reads, which hold no
    promise."""

    def module(self, kind: ListenerKind) -> str:
        other = self.on_broker if kind is ListenerKind.BROKER else self.on_controller
        return f"broker.api.handlers.{other or self.name}"

    def needs(self, kind: ListenerKind) -> Needs:
        needed = self.served.at(kind)
        assert needed is not None, f"{self.name} is not served on listeners of a {kind.value}"
        return needed

    def needs_of_dispatcher(self, kind: ListenerKind) -> tuple[Need, ...]:
        """Returns what has to be checked before the handler gets a request."""
        is_checked_later = kind is ListenerKind.CONTROLLER and self.on_controller in BY_CONTROLLER
        return () if is_checked_later else self.needs(kind).whole

    @property
    def lowest_version(self) -> int:
        return APIS[self.key].lowest

    @property
    def highest_version(self) -> int:
        """The highest version that is served, which is none that may still change."""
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
"""Handlers that give requests to `ControllerRequests`. That is where the needs are checked, since requests come there
from brokers as well, with who sent them at first."""

_ACT: Final = needs(of_cluster(Operation.CLUSTER_ACTION))
"""Only brokers and controllers may ask."""
_ALTER: Final = needs(of_cluster(Operation.ALTER))
_DESCRIBE: Final = needs(of_cluster(Operation.DESCRIBE))
_CREATE_TOKENS: Final = needs(each=[Need(Operation.CREATE_TOKENS, ResourceType.USER)])
"""For others; everybody may make their own."""


def _group(operation: Operation) -> Need:
    return Need(operation, ResourceType.GROUP, "group_id")


def _topics(*operations: Operation) -> tuple[Need, ...]:
    return tuple(Need(operation, ResourceType.TOPIC) for operation in operations)


def _of_configs(operation: Operation) -> Needs:
    resources = ResourceType.CLUSTER, ResourceType.TOPIC, ResourceType.GROUP
    return needs(each=[Need(operation, resource) for resource in resources])


_READ_GROUP: Final = _group(Operation.READ)
_WRITE_TRANSACTION: Final = Need(Operation.WRITE, ResourceType.TRANSACTIONAL_ID, "transactional_id")
_DESCRIBE_GROUP: Final = Need(Operation.DESCRIBE, ResourceType.GROUP)
_DESCRIBE_TRANSACTION: Final = Need(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID)
_DESCRIBE_TOPIC: Final = _topics(Operation.DESCRIBE)
_READ_TOPIC: Final = _topics(Operation.READ)
_WRITE_TOPIC: Final = _topics(Operation.WRITE)

TABLE: Final = (
    Api(
        0,
        "produce",
        at_brokers(needs(each=[_WRITE_TRANSACTION, *_WRITE_TOPIC])),
        lowest_advertised=PRODUCE_LOWEST_ADVERTISED_VERSION,
    ),
    Api(
        1,
        "fetch",
        at_both(needs(each=[of_cluster(Operation.CLUSTER_ACTION), *_READ_TOPIC]), _ACT),
        on_controller=RAFT,
        cancel_when_gone=True,
    ),
    Api(2, "list_offsets", at_brokers(needs(each=_DESCRIBE_TOPIC))),
    Api(
        3,
        "metadata",
        at_brokers(
            needs(
                each=[
                    *_topics(Operation.DESCRIBE, Operation.CREATE),
                    of_cluster(Operation.CREATE),
                    of_cluster(Operation.DESCRIBE),
                ]
            )
        ),
    ),
    Api(8, "offset_commit", at_brokers(needs(_READ_GROUP, each=_READ_TOPIC))),
    Api(9, "offset_fetch", at_brokers(needs(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(
        10,
        "find_coordinator",
        at_brokers(needs(each=[_DESCRIBE_GROUP, _DESCRIBE_TRANSACTION, of_cluster(Operation.CLUSTER_ACTION)])),
    ),
    Api(11, "join_group", at_brokers(needs(_READ_GROUP))),
    Api(12, "heartbeat", at_brokers(needs(_READ_GROUP))),
    Api(13, "leave_group", at_brokers(needs(_READ_GROUP))),
    Api(14, "sync_group", at_brokers(needs(each=[_READ_GROUP]))),
    Api(15, "describe_groups", at_brokers(needs(each=[_DESCRIBE_GROUP]))),
    Api(16, "list_groups", at_brokers(needs(each=[of_cluster(Operation.DESCRIBE), _DESCRIBE_GROUP]))),
    Api(17, "sasl_handshake", at_both(NOTHING, NOTHING)),
    Api(18, "api_versions", at_both(NOTHING, NOTHING)),
    Api(
        19,
        "create_topics",
        at_both(
            LEFT_TO_CONTROLLER,
            needs(each=[of_cluster(Operation.CREATE), *_topics(Operation.CREATE, Operation.DESCRIBE_CONFIGS)]),
        ),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(
        20,
        "delete_topics",
        at_both(
            LEFT_TO_CONTROLLER,
            needs(each=[of_cluster(Operation.DELETE), *_topics(Operation.DELETE, Operation.DESCRIBE)]),
        ),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(21, "delete_records", at_brokers(needs(each=_topics(Operation.DELETE)))),
    Api(
        22,
        "init_producer_id",
        at_brokers(needs(each=[_WRITE_TRANSACTION, of_cluster(Operation.IDEMPOTENT_WRITE), *_WRITE_TOPIC])),
    ),
    Api(
        23,
        "offset_for_leader_epoch",
        at_brokers(needs(each=[of_cluster(Operation.CLUSTER_ACTION), *_DESCRIBE_TOPIC])),
    ),
    Api(
        24,
        "add_partitions_to_txn",
        at_brokers(needs(each=[of_cluster(Operation.CLUSTER_ACTION), _WRITE_TRANSACTION, *_WRITE_TOPIC])),
    ),
    Api(25, "add_offsets_to_txn", at_brokers(needs(_WRITE_TRANSACTION, _READ_GROUP))),
    Api(26, "end_txn", at_brokers(needs(_WRITE_TRANSACTION))),
    Api(27, "write_txn_markers", at_brokers(needs(of_cluster(Operation.CLUSTER_ACTION, instead=Operation.ALTER)))),
    Api(28, "txn_offset_commit", at_brokers(needs(_WRITE_TRANSACTION, _READ_GROUP, each=_READ_TOPIC))),
    Api(29, "describe_acls", at_both(_DESCRIBE, _DESCRIBE)),
    Api(30, "create_acls", at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=ACLS, on_controller=ACLS),
    Api(31, "delete_acls", at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=ACLS, on_controller=ACLS),
    Api(
        32,
        "describe_configs",
        at_both(_of_configs(Operation.DESCRIBE_CONFIGS), _of_configs(Operation.DESCRIBE_CONFIGS)),
    ),
    Api(33, "alter_configs", at_both(LEFT_TO_CONTROLLER, _of_configs(Operation.ALTER_CONFIGS)), on_controller=CONTROL),
    Api(34, "alter_replica_log_dirs", at_brokers(_ALTER)),
    Api(35, "describe_log_dirs", at_brokers(_DESCRIBE)),
    Api(36, "sasl_authenticate", at_both(NOTHING, NOTHING)),
    Api(
        37,
        "create_partitions",
        at_both(LEFT_TO_CONTROLLER, needs(each=_topics(Operation.ALTER))),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(38, "create_delegation_token", at_both(_CREATE_TOKENS, _CREATE_TOKENS), on_broker=TOKENS, on_controller=TOKENS),
    Api(39, "renew_delegation_token", at_both(NOTHING, NOTHING), on_broker=TOKENS, on_controller=TOKENS),
    Api(40, "expire_delegation_token", at_both(NOTHING, NOTHING), on_broker=TOKENS, on_controller=TOKENS),
    Api(
        41,
        "describe_delegation_token",
        at_brokers(
            needs(
                each=[
                    Need(Operation.DESCRIBE, ResourceType.DELEGATION_TOKEN),
                    Need(Operation.DESCRIBE_TOKENS, ResourceType.USER),
                ]
            )
        ),
    ),
    Api(42, "delete_groups", at_brokers(needs(each=[Need(Operation.DELETE, ResourceType.GROUP)]))),
    Api(43, "elect_leaders", at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=CONTROL),
    Api(
        44,
        "incremental_alter_configs",
        at_both(_of_configs(Operation.ALTER_CONFIGS), _of_configs(Operation.ALTER_CONFIGS)),
        on_controller=CONTROL,
    ),
    Api(
        45,
        "alter_partition_reassignments",
        at_both(LEFT_TO_CONTROLLER, _ALTER),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(
        46,
        "list_partition_reassignments",
        at_both(LEFT_TO_CONTROLLER, _DESCRIBE),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(47, "offset_delete", at_brokers(needs(_group(Operation.DELETE), each=_READ_TOPIC))),
    Api(48, "describe_client_quotas", at_brokers(needs(of_cluster(Operation.DESCRIBE_CONFIGS)))),
    Api(
        49,
        "alter_client_quotas",
        at_both(LEFT_TO_CONTROLLER, needs(of_cluster(Operation.ALTER_CONFIGS))),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(50, "describe_user_scram_credentials", at_brokers(_DESCRIBE)),
    Api(
        51,
        "alter_user_scram_credentials",
        at_both(LEFT_TO_CONTROLLER, _ALTER),
        on_broker=FORWARDED,
        on_controller=CONTROL,
    ),
    Api(52, "vote", at_controllers(_ACT), on_controller=RAFT),
    Api(53, "begin_quorum_epoch", at_controllers(_ACT), on_controller=RAFT),
    Api(54, "end_quorum_epoch", at_controllers(_ACT), on_controller=RAFT),
    Api(55, "describe_quorum", at_both(LEFT_TO_CONTROLLER, _DESCRIBE), on_broker=FORWARDED, on_controller=RAFT),
    Api(56, "alter_partition", at_controllers(_ACT), on_controller=CONTROL),
    Api(57, "update_features", at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=CONTROL),
    Api(58, "envelope", at_controllers(_ACT)),
    Api(59, "fetch_snapshot", at_controllers(_ACT), on_controller=RAFT),
    Api(60, "describe_cluster", at_both(needs(each=[of_cluster(Operation.DESCRIBE)]), _ALTER)),
    Api(61, "describe_producers", at_brokers(needs(each=_READ_TOPIC))),
    Api(62, "broker_registration", at_controllers(_ACT), on_controller=CONTROL),
    Api(63, "broker_heartbeat", at_controllers(_ACT), on_controller=HEARTBEAT),
    Api(64, "unregister_broker", at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=CONTROL),
    Api(65, "describe_transactions", at_brokers(needs(each=[_DESCRIBE_TRANSACTION, *_DESCRIBE_TOPIC]))),
    Api(66, "list_transactions", at_brokers(needs(each=[_DESCRIBE_TRANSACTION]))),
    Api(67, "allocate_producer_ids", at_controllers(_ACT), on_controller=CONTROL),
    Api(68, "consumer_group_heartbeat", at_brokers(needs(each=[_READ_GROUP, *_DESCRIBE_TOPIC]))),
    Api(69, "consumer_group_describe", at_brokers(needs(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(70, "controller_registration", at_controllers(_ACT), on_controller=CONTROL),
    Api(71, "get_telemetry_subscriptions", at_brokers(NOTHING)),
    Api(72, "push_telemetry", at_brokers(NOTHING)),
    Api(73, "assign_replicas_to_dirs", at_controllers(_ACT), on_controller=CONTROL),
    Api(74, "list_config_resources", at_brokers(needs(of_cluster(Operation.DESCRIBE_CONFIGS)))),
    Api(75, "describe_topic_partitions", at_brokers(needs(each=_DESCRIBE_TOPIC))),
    Api(76, "share_group_heartbeat", at_brokers(needs(each=[_READ_GROUP, *_DESCRIBE_TOPIC]))),
    Api(77, "share_group_describe", at_brokers(needs(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(78, "share_fetch", at_brokers(needs(each=[_READ_GROUP, *_READ_TOPIC])), cancel_when_gone=True),
    Api(79, "share_acknowledge", at_brokers(needs(each=[_READ_GROUP, *_READ_TOPIC]))),
    Api(80, "add_raft_voter", at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=RAFT),
    Api(81, "remove_raft_voter", at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=RAFT),
    Api(82, "update_raft_voter", at_controllers(_ACT), on_controller=RAFT),
    Api(83, "initialize_share_group_state", at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(84, "read_share_group_state", at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(85, "write_share_group_state", at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(86, "delete_share_group_state", at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(87, "read_share_group_state_summary", at_brokers(_ACT), on_broker=SHARE_STATE),
    Api(
        88,
        "streams_group_heartbeat",
        at_brokers(
            needs(each=[_READ_GROUP, *_topics(Operation.DESCRIBE, Operation.CREATE), of_cluster(Operation.CREATE)])
        ),
    ),
    Api(89, "streams_group_describe", at_brokers(needs(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(90, "describe_share_group_offsets", at_brokers(needs(each=[_DESCRIBE_GROUP, *_DESCRIBE_TOPIC]))),
    Api(91, "alter_share_group_offsets", at_brokers(needs(each=[_READ_GROUP, *_READ_TOPIC]))),
    Api(92, "delete_share_group_offsets", at_brokers(needs(each=[_group(Operation.DELETE), *_READ_TOPIC]))),
    Api(93, "streams_group_topology_description_update", at_brokers(needs(each=[_READ_GROUP]))),
    Api(94, "unregister_controller", at_both(LEFT_TO_CONTROLLER, _ALTER), on_broker=FORWARDED, on_controller=CONTROL),
)


def served_on(kind: ListenerKind) -> dict[int, Api]:
    """Returns the APIs that are answered on listeners of a kind, by key and in the order of keys."""
    return {api.key: api for api in sorted(TABLE, key=lambda api: api.key) if api.served.at(kind) is not None}
