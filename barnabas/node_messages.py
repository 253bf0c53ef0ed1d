"""The messages between tests and their node: length-prefixed MessagePack over socket pairs.

The node replies to each request with `Response` or `Failure`. Both ends belong to one installation, so the messages are
not versioned.
"""

from __future__ import annotations

from typing import Final

import msgspec

LENGTH_BYTES: Final = 4
TOKEN: Final = b"\0"
"""Sent to the node with a socket's descriptor, and echoed once the descriptor has arrived."""


class Record(msgspec.Struct, frozen=True, gc=False):
    """A stored record. `timestamp` is in milliseconds."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


class Start(msgspec.Struct, tag=True):
    """Starts the node; sent once, as the first message. The response lists its client endpoints."""

    settings: dict[str, str]
    cluster_id: str
    directory: str
    """The node's folder, which it removes when the tests are gone."""
    parent: int
    """The id of the test process. The node exits when that process ends."""
    peers: dict[int, list[int]] = {}
    """The ports of the other nodes of its cluster, by node."""


class Stop(msgspec.Struct, tag=True):
    """Stops the node gracefully, and keeps its data."""


class Reset(msgspec.Struct, tag=True):
    """Removes everything that clients have created since the start, and all faults."""


class CreateTopic(msgspec.Struct, tag=True):
    topic: str
    partitions: int
    replication_factor: int
    settings: dict[str, str]


class Topics(msgspec.Struct, tag=True):
    """Requests the names of the topics that clients have created."""


class Leaders(msgspec.Struct, tag=True):
    """Requests the leader epoch and leader (-1 for none) of each partition of a topic. A missing topic has no
    partitions, or is created with `creates`."""

    topic: str
    creates: bool = False


class Produce(msgspec.Struct, tag=True):
    """Appends a record. The response is its offset, or None if the node is not the leader."""

    topic: str
    partition: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


class Read(msgspec.Struct, tag=True):
    """Requests the records of partitions from the given offsets. The response is None unless the node leads them
    all."""

    topic: str
    offsets: dict[int, int]
    uncommitted: bool = False
    """Whether to return records of transactions that are open or were aborted, too."""


class Decode(msgspec.Struct, tag=True):
    """Asks for the JSON of a key or a value that has a schema's id."""

    registry_url: str
    data: bytes


class Encode(msgspec.Struct, tag=True):
    """Asks for the bytes of a JSON value: under `schema`, which is registered, or under the subject's latest."""

    registry_url: str
    json: bytes
    subject: str
    schema: str | None
    message: str | None


class Committed(msgspec.Struct, tag=True):
    """Requests a group's committed offsets as (topic, partition, offset). The response is None if this node does not
    know them."""

    group: str


class Shares(msgspec.Struct, tag=True):
    """Requests the partitions of a share group whose state this node coordinates, as a list of `Share`."""

    group: str


class Share(msgspec.Struct):
    topic: str
    partition: int
    start_offset: int
    """The first offset that is neither accepted nor archived."""
    done: list[tuple[int, int]]
    """The first and last offset of each later range that is accepted or archived."""


class ConfigureGroup(msgspec.Struct, tag=True):
    group: str
    settings: dict[str, str]


class Groups(msgspec.Struct, tag=True):
    """Asks for the groups that the node coordinates."""


class ActiveController(msgspec.Struct, tag=True):
    """Requests the leader of the metadata quorum, as far as the node knows."""


class Fault(msgspec.Struct, tag=True):
    """Injects a fault into `times` client requests; with None, until it is cleared."""

    api: str
    """The name or the number of an API."""
    error: str = ""
    """The name or the number of the error code to return."""
    delay_s: float = 0.0
    disconnects: bool = False
    is_late: bool = False
    """Whether the request takes effect before the connection is closed without a response."""
    times: int | None = None
    client_id: str | None = None


class ClearFaults(msgspec.Struct, tag=True):
    pass


class Cut(msgspec.Struct, tag=True):
    """Replaces the set of peers that the node cannot reach."""

    nodes: list[int]
    clients: bool


Request = (
    Start
    | Stop
    | Reset
    | CreateTopic
    | Topics
    | Leaders
    | Produce
    | Read
    | Decode
    | Encode
    | Committed
    | Shares
    | ConfigureGroup
    | Groups
    | ActiveController
    | Fault
    | ClearFaults
    | Cut
)


class Response(msgspec.Struct, tag=True):
    result: msgspec.Raw


class Failure(msgspec.Struct, tag=True):
    message: str


def framed(message: object) -> bytes:
    data = msgspec.msgpack.encode(message)
    return len(data).to_bytes(LENGTH_BYTES, "big") + data
