"""All that `barnabas doctor` knows of a cluster at a moment, as JSON can keep it.

What could not be asked is absent, with the reason in `unknown`. Times are milliseconds since 1970 by the clock of the
machine that asked, unless a field says otherwise.
"""

from __future__ import annotations

from enum import Enum
from typing import Final

import msgspec

FORMAT: Final = 1


class Struct(msgspec.Struct, kw_only=True, omit_defaults=True):
    """A part of a snapshot."""


class Outcome(Enum):
    """What became of an attempt to speak to an address as a client does."""

    ANSWERS = "answers"
    UNKNOWN_NAME = "unknown-name"
    REFUSED = "refused"
    NO_ROUTE = "no-route"
    TIMEOUT = "timeout"
    SILENT = "silent"
    """It accepts connections, and says nothing."""
    WANTS_TLS = "wants-tls"
    NO_TLS = "no-tls"
    TLS_FAILS = "tls-fails"
    """Both sides speak TLS, and one does not accept the other."""
    WANTS_LOGIN = "wants-login"
    NO_LOGIN = "no-login"
    LOGIN_FAILS = "login-fails"
    CONTROLLER = "controller"
    """It is a controller's listener, which is not for clients."""
    HTTP = "http"
    NOT_KAFKA = "not-kafka"


class Probe(Struct):
    host: str
    port: int
    outcome: Outcome
    said: str = ""
    """What the other side said, or the system, in words."""
    ips: list[str] = []
    """The addresses that the name stands for, from here."""
    certificate_ends_ms: int | None = None
    """When the certificate of its listener expires."""


class LogDir(Struct):
    path: str
    error: str = ""
    """Why it is offline; empty where it is not."""
    total_bytes: int = -1
    usable_bytes: int = -1


class Descriptors(Struct):
    """The file descriptors of a node's process."""

    of: str
    used: int
    limit: int


class UnusableLog(Struct):
    """A partition that clients cannot read or write, because its leader cannot open its log."""

    leader: int
    partition: str


class Uncleanable(Struct):
    """A log that a node has tried to compact, and could not."""

    of: str
    partition: str
    why: str


class Broker(Struct):
    id: int
    host: str
    port: int
    rack: str | None = None
    is_fenced: bool = False
    probe: Probe | None = None
    supported: dict[str, int] = {}
    """The highest level of each feature that it supports."""
    configs: dict[str, str] = {}
    """Its settings, as far as findings look at them."""
    log_dirs: list[LogDir] = []


class Partition(Struct):
    number: int
    leader: int | None
    replicas: list[int]
    isr: list[int]
    heirs: list[int] = []
    """Who may lead without a loss of records, where it has no leader and nobody is in sync."""


class Topic(Struct):
    name: str
    partitions: list[Partition]
    min_isr: int | None = None
    """min.insync.replicas, where it was looked up: for internal topics, and for those that lack replicas."""


class Voter(Struct):
    id: int
    log_end_offset: int
    last_fetch_ms: int = -1
    """By the clock of the active controller, and so is the next."""
    caught_up_ms: int = -1


class Quorum(Struct):
    leader: int
    voters: list[Voter]
    observers: list[Voter] = []


class Clock(Struct):
    """How far another clock is ahead of the one here; negative where it is behind."""

    of: str
    ahead_ms: int
    precision_ms: int = 0
    """The truth is no farther off than this."""
    is_least: bool = False
    """Whether it may be farther ahead: this is what records say that were written by it."""


class OpenTransaction(Struct):
    """A transaction that holds back the last stable offset of a partition, and what its coordinator knows of it."""

    topic: str
    partition: int
    producer_id: int
    start_offset: int
    last_write_ms: int
    transactional_id: str | None = None
    """None where no coordinator knows the producer."""
    state: str = ""
    started_ms: int = -1
    timeout_ms: int = -1
    is_part: bool = False
    """Whether its coordinator knows that this partition is a part of it, and will end it there."""
    is_confirmed: bool = False
    """Whether it was still open once the coordinator had answered."""


class Group(Struct):
    """A group that has rebalanced lately, or was rebalancing when it was looked at."""

    id: str
    generations: int = 0
    """How many generations it has begun in `minutes`, which are the last ones."""
    minutes: float = 0.0
    states: list[str] = []
    """Its states in looks over `seconds`."""
    seconds: float = 0.0
    why: str = ""
    """What its coordinator says of the last rebalance, where it tells."""
    not_ready: str = ""
    """Why a streams group was still not ready at the last look."""


class Snapshot(Struct):
    taken_ms: int
    format: int = FORMAT
    cluster_id: str | None = None
    security_protocol: str = "PLAINTEXT"
    bootstrap: list[Probe] = []
    brokers: list[Broker] = []
    topics: list[Topic] = []
    finalized: dict[str, int] = {}
    quorum: Quorum | None = None
    no_quorum: str = ""
    """Why nobody could tell of the quorum, where that is because it has no leader."""
    clocks: list[Clock] = []
    descriptors: list[Descriptors] = []
    unusable_logs: list[UnusableLog] = []
    uncleanable: list[Uncleanable] = []
    transactions: list[OpenTransaction] = []
    groups: list[Group] = []
    has_share_groups: bool = False
    unknown: dict[str, str] = {}
    """Why a part could not be looked at, by its name."""


def to_json(snapshot: Snapshot) -> bytes:
    return msgspec.json.format(msgspec.json.encode(snapshot), indent=1)


def from_json(text: bytes) -> Snapshot:
    """Raises msgspec.ValidationError."""
    return msgspec.json.decode(text, type=Snapshot)
