"""Declares the statuses that a broker can report. A status is a value that DescribeConfigs returns under a
Barnabas-specific key.

The request handler (`broker/api/handlers/node_status.py`) and `doctor` both use these declarations. `make docs` also
lists them in this package's README.md. `broker/node/status_sources.py` says where each value comes from. A status of
type `str` is sent unchanged. A status of any other type is sent as JSON.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from enum import Enum
from typing import Any, Final

from msgspec.structs import asdict, replace

from protocol.extensions.apply_status import APPLY_STATUS_KEY, ApplyStatus
from protocol.extensions.backup_status import BACKUP_STATUS_PREFIX, SHARED_DISK_KEY
from protocol.extensions.client_access import CLIENT_ACCESS_KEY, ClientAccess
from protocol.extensions.controllers_status import CONTROLLERS_KEY
from protocol.extensions.dead_letter_rules import DEAD_LETTER_RULES_KEY
from protocol.extensions.forecast_status import FORECAST_STATUS_KEY, ForecastStatus
from protocol.extensions.gateway_status import GATEWAY_ERROR_KEY, NORMALIZED_KEYS_KEY
from protocol.extensions.hosts_status import HOSTS_KEY
from protocol.extensions.log_recovery import RECOVERY_STATUS_KEY, RecoveryStatus
from protocol.extensions.migration_call import COPIES_STATUS_KEY
from protocol.extensions.node_health import HEALTH_STATUS_KEY, HealthStatus
from protocol.extensions.protection import PROTECTED_TOPICS_PREFIX
from protocol.extensions.refusals import REFUSALS_KEY, Refusal
from protocol.extensions.replica_differences import DIFFERENCES_KEY, ReplicaDifference
from protocol.extensions.safeguards import SAFEGUARDS_KEY, Safeguard
from protocol.extensions.saturation_status import SATURATION_STATUS_KEY, SaturationStatus
from protocol.extensions.scrub_status import SCRUB_START_KEY, SCRUB_STATUS_KEY, ScrubStatus
from protocol.extensions.settings_status import SETTINGS_STATUS_KEY
from protocol.extensions.tiering_status import (
    PARTITIONS_KEY,
    STORE_ERROR_KEY,
    VERIFY_KEY,
    TieredPartition,
    VerifiedPart,
)


class Selection(Enum):
    """Which DescribeConfigs requests get a status in their response.

    - LISTED: the request names the status's key, or names no keys at all.
    - NAMED: the request names the status's key.
    - ALONE: the request names the status's key, and no other key.

    The values of this enum appear verbatim in the manual, like those of `Access` and `Overflow`.
    """

    LISTED = "also without keys"
    NAMED = "if named"
    ALONE = "as the only key"


class Access(Enum):
    """The permissions on the cluster that a caller needs in order to read a broker's status entry with
    DescribeConfigs.
    """

    ANYONE = "none"
    DESCRIBE = "DescribeConfigs, or Describe as the only key"
    DESCRIBE_CONFIGS = "DescribeConfigs"
    ALTER = "DescribeConfigs and Alter"


class Overflow(Enum):
    """What a broker does if a status is too long to send. DescribeConfigs returns each status as one string, and
    Kafka's protocol limits the length of strings.
    """

    CUT_TEXT = "is cut"
    DROP_LAST_ROWS = "loses its last rows"
    REFUSE = "is refused"


@dataclass(frozen=True)
class Details[T]:
    """The restricted part of a broker's status. A DescribeConfigs caller needs an additional permission to see it."""

    description: str
    access: Access
    remove: Callable[[T], T] | None
    """A function that removes the restricted part from a status.

    Callers without the additional permission get the function's result. If there is no such function, these callers get
    `null` instead of the status.
    """


@dataclass(frozen=True, eq=False)
class Status[T]:
    key: str
    """The DescribeConfigs key of the status. A key that ends with a dot is a prefix shared by several keys."""
    type: type[T]
    purpose: str
    _: KW_ONLY
    access: Access
    overflow: Overflow
    selection: Selection = Selection.NAMED
    details: Details[T] | None = None
    is_for_doctor: bool = True
    is_by_topic: bool = False
    """Whether each key is the prefix and a topic's name. A caller gets only the topics that it may describe."""

    @property
    def is_prefix(self) -> bool:
        return self.key.endswith(".")

    def matches(self, key: str) -> bool:
        return key.startswith(self.key) if self.is_prefix else key == self.key


def _remove_users(status: SaturationStatus) -> SaturationStatus:
    return SaturationStatus(**{name: each and replace(each, users={}) for name, each in asdict(status).items()})


BACKUP: Final = Status(
    BACKUP_STATUS_PREFIX,
    dict[str, str],
    "the state of the [backup](../run/backup.md), as a text for each key",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.CUT_TEXT,
    selection=Selection.LISTED,
)
SHARED_DISK: Final = Status(
    SHARED_DISK_KEY,
    str,
    "a log directory on the backup's disk",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.CUT_TEXT,
    selection=Selection.LISTED,
)
STORE_ERROR: Final = Status(
    STORE_ERROR_KEY,
    str,
    "why the tiered store is unusable, or empty",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.CUT_TEXT,
    selection=Selection.LISTED,
)
SAFEGUARDS: Final = Status(
    SAFEGUARDS_KEY,
    list[Safeguard],
    "the active [safeguards](../fix/safeguards.md)",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.DROP_LAST_ROWS,
    selection=Selection.LISTED,
)
RECOVERY: Final = Status(
    RECOVERY_STATUS_KEY,
    RecoveryStatus,
    "adjustments after a loss, and the ends of leaderless logs",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
    selection=Selection.LISTED,
)
GATEWAY_ERROR: Final = Status(
    GATEWAY_ERROR_KEY,
    str,
    "why an HTTP service is not served",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.CUT_TEXT,
    selection=Selection.LISTED,
)
HEALTH: Final = Status(
    HEALTH_STATUS_KEY,
    HealthStatus,
    "evidence about disks and listeners",
    access=Access.DESCRIBE,  # `can-stop` needs no more for DescribeLogDirs.
    overflow=Overflow.REFUSE,
)
SCRUB: Final = Status(
    SCRUB_STATUS_KEY,
    ScrubStatus,
    "the scrubber's progress and repairs",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
)
DIFFERENCES: Final = Status(
    DIFFERENCES_KEY,
    list[ReplicaDifference],
    "the offsets at which replicas have different records",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.DROP_LAST_ROWS,
)
FORECAST: Final = Status(
    FORECAST_STATUS_KEY,
    ForecastStatus,
    "when certificates expire and disks fill",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
)
SATURATION: Final = Status(
    SATURATION_STATUS_KEY,
    SaturationStatus,
    "lasting shortages of CPU time or memory",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
    details=Details("the users' names", Access.ALTER, _remove_users),
)
REFUSALS: Final = Status(
    REFUSALS_KEY,
    list[Refusal],
    "recent [refusals](../fix/refusals.md), with the problems first",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.DROP_LAST_ROWS,
    details=Details("anything but `null`", Access.ALTER, None),
)
CONTROLLERS: Final = Status(
    CONTROLLERS_KEY,
    list[int],
    "the ids of the registered controllers",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
)
HOSTS: Final = Status(
    HOSTS_KEY,
    dict[int, str],
    "the [machine](../internals/failover.md#nodes-that-share-a-machine) of each registered broker",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
)
CLUSTER_FILE: Final = Status(
    APPLY_STATUS_KEY,
    ApplyStatus,
    "the state of the cluster file",
    access=Access.ANYONE,  # `cluster health` waits for it, and the metrics page shows it too.
    overflow=Overflow.REFUSE,
    selection=Selection.ALONE,
    details=Details("the path and the reason", Access.DESCRIBE_CONFIGS, lambda each: replace(each, file="", reason="")),
)
CLIENT_ACCESS: Final = Status(
    CLIENT_ACCESS_KEY,
    ClientAccess,
    "how applications reach the listener and the registry",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
    is_for_doctor=False,  # `AccessChecker` asks for it, and only on a generated cluster.
)
SETTINGS: Final = Status(
    SETTINGS_STATUS_KEY,
    dict[str, str | None],
    "the settings that `join` takes over",
    access=Access.ALTER,
    overflow=Overflow.REFUSE,
    is_for_doctor=False,
)
UNFINISHED_COPIES: Final = Status(
    COPIES_STATUS_KEY,
    list[str],
    "the topics that are [unfinished copies](../start/migrate-topics.md)",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.DROP_LAST_ROWS,
)
NORMALIZED_KEYS: Final = Status(
    NORMALIZED_KEYS_KEY,
    str,  # Not JSON: a node that does not know the stored key lists it without a value.
    "whether REST proxies [normalize JSON keys](../develop/rest.md#equal-keys), if the cluster has stored that choice",
    access=Access.ANYONE,  # A proxy has only the permissions of its users.
    overflow=Overflow.REFUSE,
    selection=Selection.ALONE,
    is_for_doctor=False,
)
PROTECTED_TOPICS: Final = Status(
    PROTECTED_TOPICS_PREFIX,
    dict[str, bool],
    "an entry for each [protected topic](../run/protect.md) that the caller may describe",
    access=Access.ANYONE,
    overflow=Overflow.REFUSE,
    selection=Selection.ALONE,
    is_for_doctor=False,
    is_by_topic=True,
)
STATUSES: Final[tuple[Status[Any], ...]] = (
    BACKUP,
    SHARED_DISK,
    STORE_ERROR,
    SAFEGUARDS,
    RECOVERY,
    GATEWAY_ERROR,
    HEALTH,
    SCRUB,
    DIFFERENCES,
    FORECAST,
    SATURATION,
    REFUSALS,
    CONTROLLERS,
    HOSTS,
    CLUSTER_FILE,
    CLIENT_ACCESS,
    SETTINGS,
    UNFINISHED_COPIES,
    NORMALIZED_KEYS,
    PROTECTED_TOPICS,
)

DEAD_LETTER_RULES: Final = Status(
    DEAD_LETTER_RULES_KEY,
    str,
    "returns the two broker settings for dead letter topics",
    access=Access.ANYONE,
    overflow=Overflow.REFUSE,
    selection=Selection.ALONE,
)
TIERED_PARTITIONS: Final = Status(
    PARTITIONS_KEY,
    TieredPartition,
    "returns an entry for each tiered partition that the broker leads",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
    selection=Selection.ALONE,
)
VERIFY_TIERED: Final = Status(
    VERIFY_KEY,
    VerifiedPart,
    "checks remote segments from `TOPIC:PARTITION:OFFSET` on",
    access=Access.DESCRIBE_CONFIGS,
    overflow=Overflow.REFUSE,
    selection=Selection.ALONE,
)
START_SCRUB: Final = Status(
    SCRUB_START_KEY,
    ScrubStatus,
    "starts a scrub with that many bytes per second",
    access=Access.ALTER,
    overflow=Overflow.REFUSE,
)
REMOTE_CALLS: Final[tuple[Status[Any], ...]] = (DEAD_LETTER_RULES, TIERED_PARTITIONS, VERIFY_TIERED, START_SCRUB)
"""The DescribeConfigs keys that make the broker run an operation (a remote call), rather than just return a status.

The handler has separate code for each key. These keys remain for compatibility with release 0.10.0; a new remote call
belongs in the private API (`private_api.py`).
"""


def find_status(key: str) -> Status[Any] | None:
    matching = (each for each in (*STATUSES, *REMOTE_CALLS) if each.matches(key))
    return max(matching, key=lambda each: len(each.key), default=None)
